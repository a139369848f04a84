package mapping

import (
	"fmt"
	"slices"

	"github.com/postrider/postrider/relay"
)

// IDWarnings reports event ids that other outboxes may repeat or that retries change, and an order that the application controls.
// generated reports whether the database assigns a column's values in ascending order.
func (m *Mapping) IDWarnings(integer, generated func(column string) bool) (warnings []string) {
	inputs := m.InputsOf(EventID)
	if i := slices.IndexFunc(inputs, func(i int) bool { return integer(m.Inputs[i]) }); i >= 0 && !m.GlobalIDs() {
		warnings = NumericIDWarning(m.Table, m.Inputs[inputs[i]])
	}
	if len(m.OrderBy) == 0 && !m.Unordered && len(m.ID) == 1 && integer(m.ID[0]) && !generated(m.ID[0]) {
		warnings = append(warnings, AssignedIDWarning(m.ID[0]))
	}
	return append(warnings, m.retryIDWarning()...)
}

// GlobalIDs reports whether the event ids are CAP's message ids, which its consumers rely on as unique across services.
func (m *Mapping) GlobalIDs() bool {
	c, preset := m.Table.Columns, Presets["cap"].Columns
	return c.EventID == preset.EventID && c.Status == preset.Status && c.Headers == preset.Headers
}

// NumericIDWarning is for event ids that come from an integer column. It is empty if they have a prefix.
func NumericIDWarning(t relay.Table, column string) []string {
	if t.EventIDPrefix != "" {
		return nil
	}
	return []string{fmt.Sprintf("event ids are the numbers in column %q, so a consumer of several outboxes may discard events as duplicates; "+
		"set outbox.event_id_prefix to a name that no other outbox uses (events that are sent again then have new ids)", column)}
}

// AssignedIDWarning is for rows ordered by an id that the database does not generate one at a time.
func AssignedIDWarning(column string) string {
	return fmt.Sprintf("events are ordered by column %q, whose values are not generated one at a time by the database, so ids assigned in blocks would reorder events; "+
		"set outbox.order_by to the column that records the order", column)
}
