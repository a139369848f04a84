package jsonpath

import "iter"

// Member returns an object's member, or nil.
func (v Value) Member(name string) Value { return v.child(Step{Name: name}) }

// Children yields the names and values of an object's members, or nil and the items of an array, in order. Other
// values have none.
func (v Value) Children() iter.Seq2[[]byte, Value] {
	return func(yield func([]byte, Value) bool) {
		if len(v) == 0 || v[0] != '{' && v[0] != '[' {
			return
		}
		for rest := SkipSeparators(v[1:]); len(rest) > 1; {
			var name, child Value
			if v[0] == '{' {
				name, rest = cutValue(rest)
			}
			if child, rest = cutValue(rest); !yield(name.Text(), child) {
				return
			}
		}
	}
}
