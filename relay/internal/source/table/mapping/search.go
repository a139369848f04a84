package mapping

import "strings"

// Clue says where a field's value shows in a row.
type Clue struct {
	Column string
	Text   string
	// Part means that the column contains Text or, because JSON can escape any character, a backslash.
	// Otherwise it equals Text.
	Part bool
}

// Clues lets SQL narrow a search: a row in which the field has this value fits at least one of the clues.
// If ok is false, any row may have the value.
func (m *Mapping) Clues(f Field, value string) (clues []Clue, ok bool) {
	if !m.Has(f) {
		return nil, true
	}
	if f == EventID {
		value = strings.TrimPrefix(value, m.Table.EventIDPrefix)
	}
	var search func(s *source, text string, part bool) bool
	search = func(s *source, text string, part bool) bool {
		switch s.op {
		case opConstant:
			return !strings.Contains(s.text, text)
		case opColumn:
			if s.input >= 0 {
				clues = append(clues, Clue{m.Inputs[s.input], text, part || s.path != nil})
			}
			return text != "" // a missing value is empty too
		case opJoin:
			first, _, _ := strings.Cut(text, ":")
			return !part && !strings.Contains(first, `\`) && search(s.args[0], first, false)
		case opCoalesce, opText, opLastSegment:
			for _, arg := range s.args {
				if !search(arg, text, part || s.op == opLastSegment) {
					return false
				}
			}
			return true
		}
		return false
	}
	ok = search(m.sources[f], value, false)
	return clues, ok
}
