package jsonpath

import "iter"

// Member returns an object's member, or nil.
func (v Value) Member(name string) Value { return v.child(Step{Name: name}) }

// Members yields an object's members in order. Other values have none.
func (v Value) Members() iter.Seq2[string, Value] {
	return func(yield func(string, Value) bool) {
		if len(v) == 0 || v[0] != '{' {
			return
		}
		for rest := skipSeparators(v[1:]); len(rest) > 1; {
			var name, member Value
			name, rest = cutValue(rest)
			member, rest = cutValue(rest)
			if !yield(string(name.Text()), member) {
				return
			}
		}
	}
}
