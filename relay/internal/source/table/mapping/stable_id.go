package mapping

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// opPending reads the status column as it was while the row was pending. It cannot be configured.
const opPending = "pending"

// stabilizeID keeps marking from changing the event id, as it would in a table that is partitioned by its sent flag.
// It returns a column that would still change the id, or "".
func (m *Mapping) stabilizeID() (changed string) {
	id, c := m.sources[EventID], &m.Columns
	marks := m.Table.AfterSend == "" || m.Table.AfterSend == "mark"
	reads := func(s *source, column string) bool { return s.plain() && s.input >= 0 && m.Inputs[s.input] == column }
	// These columns have the same value in every pending row, so the id stays as unique as it was.
	for i := 0; id.op == opJoin && i < len(id.args); i++ {
		switch part := id.args[i]; {
		case reads(part, c.Status) && len(m.Pending) == 1 && !m.Pending[0].Null:
			id.args[i] = &source{op: opPending, text: m.Pending[0].Text, args: []*source{part}}
		case reads(part, c.SentAt) && marks && m.Marker == ByNullTime && len(id.args) > 1:
			id.args = slices.Delete(id.args, i, i+1)
		}
	}
	if !marks {
		return ""
	}
	written := []string{c.Status, c.SentAt, c.KafkaTopic, c.KafkaPartition, c.KafkaOffset}
	if !slices.Contains(m.OrderBy, c.UpdatedAt) {
		written = append(written, c.UpdatedAt)
	}
	for _, a := range m.OnSent {
		written = append(written, a.Column)
	}
	return m.idColumn(id, written)
}

// idColumn returns the first of the columns whose whole value s reads, or "". A member of a document does not count:
// clearing the payload of a sent row leaves no event to identify.
func (m *Mapping) idColumn(s *source, columns []string) string {
	if s.plain() && s.input >= 0 && slices.Contains(columns, m.Inputs[s.input]) {
		return m.Inputs[s.input]
	}
	for _, arg := range s.args {
		if column := m.idColumn(arg, columns); column != "" && s.op != opPending {
			return column
		}
	}
	return ""
}

// IDWarnings reports an event id that changes only after a failure, which is no reason to refuse the table.
func (m *Mapping) IDWarnings() []string {
	column := m.idColumn(m.sources[EventID], []string{m.Columns.RetryCount, m.Columns.NextRetryAt, m.Columns.LastError})
	if column == "" {
		return nil
	}
	return []string{fmt.Sprintf("the event id includes column %q, which changes when an event fails; "+
		"set outbox.columns.event_id to columns that never change", column)}
}

// pendingValue spells the configured value of a flag in the way that the column's current value is spelled.
func pendingValue(configured string, current []byte) []byte {
	flag, isFlag := booleans[strings.ToLower(configured)]
	switch got := string(current); {
	case isFlag && (got == "true" || got == "false"):
		return strconv.AppendBool(nil, flag)
	case isFlag && (got == "0" || got == "1") && flag:
		return []byte("1")
	case isFlag && (got == "0" || got == "1"):
		return []byte("0")
	}
	return []byte(configured)
}
