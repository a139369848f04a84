package mapping

// WholePayloadColumns returns the columns whose value can become the payload as it is, without a JSON path or a conversion.
func (m *Mapping) WholePayloadColumns() []string { return m.wholeColumns(m.sources[Payload]) }

func (m *Mapping) wholeColumns(s *source) (columns []string) {
	switch {
	case s == nil:
	case s.plain() && s.input >= 0:
		return []string{m.Inputs[s.input]}
	case s.op == opCoalesce:
		for _, arg := range s.args {
			columns = append(columns, m.wholeColumns(arg)...)
		}
	}
	return columns
}
