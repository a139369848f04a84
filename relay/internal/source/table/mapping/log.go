package mapping

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/state"
)

// Log maps the rows that a log reader sees, for one version of the table.
type Log struct {
	*Mapping
	// Read lists the columns that Event takes. It starts with Inputs.
	Read []string
	// UpdatedAt is that column, if it is there and the table's rule for schedules needs it.
	UpdatedAt string
	// IgnoresCase, if set, reports whether the database compares a column's values without case.
	IgnoresCase func(column string) bool

	id, where         []int // indexes into Read
	status, lastError int   // -1 if not mapped
}

// ResolveLog is Resolve without the columns that only marking needs, so that changes to them cannot stop a stream.
func ResolveLog(t event.Table, catalog Catalog) (*Log, error) {
	c, updatedAt := &t.Columns, t.Columns.UpdatedAt
	c.RetryCount, c.UpdatedAt, c.KafkaTopic, c.KafkaPartition, c.KafkaOffset, t.OnSent = "", "", "", "", "", nil
	MakeOptional(&c.LastError, &c.SentAt, &c.NextRetryAt)
	m, err := Resolve(t, catalog)
	if err != nil {
		return nil, err
	}
	l := &Log{Mapping: m, Read: slices.Clone(m.Inputs)}
	if catalog.Hidden = nil; updatedAt != "" && !t.Own {
		l.UpdatedAt = catalog.Column(updatedAt)
	}
	for _, column := range m.ID {
		l.id = append(l.id, include(&l.Read, column))
	}
	for _, condition := range m.Where {
		l.where = append(l.where, include(&l.Read, condition.Column))
	}
	l.status, l.lastError = include(&l.Read, m.Columns.Status), include(&l.Read, m.Columns.LastError)
	return l, nil
}

// Identifies is Mapping.Identifies for an index into Read.
func (l *Log) Identifies(i int) bool { return l.Mapping.Identifies(l.Read[i]) }

// MakeOptional lets the table lack the columns that are mapped.
func MakeOptional(specs ...*string) {
	for _, spec := range specs {
		if *spec != "" {
			*spec = strings.TrimSuffix(*spec, "?") + "?"
		}
	}
}

// Event sets all of e but its times, copying from values. It returns false for a row that is sent, discarded or
// excluded by Where. A row that polling would hold back gets StateDead or StateUnknown, so that it is parked as such.
func (l *Log) Event(e *event.Event, values [][]byte) bool {
	for i, condition := range l.Where {
		if !l.holds(values, l.where[i], condition.Values...) {
			return false
		}
	}
	is := func(state string) bool { return l.holds(values, l.status, Single(state)...) }
	result := event.StateNew
	switch states := &l.Table.States; {
	case l.status < 0 || l.holds(values, l.status, l.Pending...) || is(states.Sending):
	case is(states.Failed):
		result = event.StateFailed
	case is(states.Sent):
		return false
	case !is(states.Dead):
		result = event.StateUnknown
	case l.lastError >= 0 && state.HasDiscardNote(string(values[l.lastError])):
		return false
	default:
		result = event.StateDead
	}
	l.Fill(e, values)
	e.State, e.Payload, e.Row = result, bytes.Clone(e.Payload), event.RowID(values[l.id[0]])
	for _, i := range l.id[1:] {
		e.Row += event.RowID(":" + strconv.Quote(string(values[i])))
	}
	return true
}

// SentTime returns the column whose value shows that a row is sent, or "" if something else does.
func (l *Log) SentTime() string {
	if l.Marker != ByNullTime {
		return ""
	}
	return l.Columns.SentAt
}

// booleans holds the spellings of a flag that PostgreSQL accepts.
var booleans = map[string]bool{"true": true, "t": true, "yes": true, "y": true, "on": true, "1": true,
	"false": false, "f": false, "no": false, "n": false, "off": false, "0": false}

func (l *Log) holds(values [][]byte, i int, wanted ...Value) bool {
	return slices.ContainsFunc(wanted, func(want Value) bool {
		switch got := string(values[i]); {
		case want.Null || values[i] == nil:
			return want.Null && values[i] == nil
		case got == want.Text:
			return true
		case got == "true" || got == "false" || got == "1" || got == "0":
			flag, ok := booleans[strings.ToLower(want.Text)]
			return ok && flag == booleans[got]
		default:
			return strings.EqualFold(got, want.Text) && l.IgnoresCase != nil && l.IgnoresCase(l.Read[i])
		}
	})
}

// SnapshotOrder returns the columns that order a snapshot, and whether they leave no ties.
func (l *Log) SnapshotOrder(integer func(column string) bool) (columns []string, total bool) {
	columns = slices.Clone(l.OrderBy)
	if !slices.ContainsFunc(l.ID, func(column string) bool { return !integer(column) }) {
		return append(columns, l.ID...), true
	}
	if len(columns) == 0 {
		include(&columns, l.Columns.CreatedAt)
	}
	return columns, false
}
