package mapping

import (
	"cmp"
	"slices"
)

// NumericIDColumn returns a column whose plain numbers can be event ids, which other outboxes would repeat, or "".
func (m *Mapping) NumericIDColumn(isNumber func(column string) bool) string {
	if !m.Has(EventID) || m.GlobalIDs() {
		return ""
	}
	return m.numericColumn(m.sources[EventID], isNumber)
}

func (m *Mapping) numericColumn(s *source, isNumber func(string) bool) string {
	if s.plain() && s.input >= 0 && isNumber(m.Inputs[s.input]) {
		return m.Inputs[s.input]
	}
	var columns []string
	for _, arg := range s.args {
		if arg.op != opPending { // The status in a key is the same in every event id.
			columns = append(columns, m.numericColumn(arg, isNumber))
		}
	}
	if s.op == opJoin && slices.Contains(columns, "") { // The other part, such as a UUID or a constant, sets the ids apart.
		return ""
	}
	return cmp.Or(columns...)
}

// IDColumn returns the column whose value is the whole event id, or "".
func (m *Mapping) IDColumn() string {
	if s := m.sources[EventID]; s != nil && s.plain() && s.input >= 0 {
		return m.Inputs[s.input]
	}
	return ""
}

// GlobalIDs reports whether the event ids are CAP's message ids, which its consumers rely on as unique across services.
func (m *Mapping) GlobalIDs() bool {
	c, preset := m.Table.Columns, Presets["cap"].Columns
	return c.EventID == preset.EventID && c.Status == preset.Status && c.Headers == preset.Headers
}
