package decode

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"
)

// misfit says why a handler would not get what was written. It quotes no value.
type misfit struct {
	path   []string
	reason string
}

func (m *misfit) Error() string {
	if len(m.path) == 0 {
		return m.reason
	}
	return fmt.Sprintf("field %q: %s", strings.Join(m.path, "."), m.reason)
}

// fieldError says where a type's own UnmarshalJSON or UnmarshalText has failed. encoding/json does not, and the method's error
// may quote the value.
type fieldError struct {
	path []string
	into reflect.Type
}

func (e *fieldError) Error() string {
	text := fmt.Sprintf("cannot decode the value into %s", e.into)
	if e.into == reflect.TypeFor[time.Time]() {
		text = "expected an RFC 3339 time with a zone, such as 2006-01-02T15:04:05Z"
	}
	if len(e.path) == 0 {
		return text
	}
	return fmt.Sprintf("field %q: %s", strings.Join(e.path, "."), text)
}

// unmarshal is json.Unmarshal, with a *fieldError in place of an error that names no place.
func unmarshal(value []byte, into any) error {
	err := json.Unmarshal(value, into)
	if err == nil || errors.As(err, new(*json.SyntaxError)) || errors.As(err, new(*json.UnmarshalTypeError)) {
		return err
	}
	if located := locate(reflect.TypeOf(into), value, maxFieldDepth); located != nil {
		return located
	}
	return err
}

// locate returns the innermost part of a value that does not fit its type, or nil. The keys of maps are data, so the path has
// only the names of struct fields.
func locate(t reflect.Type, value []byte, depth int) *fieldError {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if json.Unmarshal(value, reflect.New(t).Interface()) == nil {
		return nil
	}
	if depth > 0 && !shapeOf(t).isCustom {
		for _, part := range partsOf(t, value) {
			if inner := locate(part.t, part.value, depth-1); inner != nil {
				inner.path = append(part.path, inner.path...)
				return inner
			}
		}
	}
	return &fieldError{into: t}
}

// valuePart is a member or an element of a JSON value, with the type that it is decoded into.
type valuePart struct {
	path  []string
	t     reflect.Type
	value []byte
}

func partsOf(t reflect.Type, value []byte) (parts []valuePart) {
	var members map[string]json.RawMessage
	var elements []json.RawMessage
	if json.Unmarshal(value, &members) != nil && json.Unmarshal(value, &elements) != nil {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(members)) {
		if t.Kind() != reflect.Struct {
			elements = append(elements, members[name])
			continue
		}
		if s := shapeOf(t); s.reads(name) {
			f := s.layout.Fields[s.field([]byte(name), 0)]
			parts = append(parts, valuePart{[]string{f.JSON}, f.Type, members[name]})
		}
	}
	if kind := t.Kind(); kind == reflect.Map || kind == reflect.Slice || kind == reflect.Array {
		for _, element := range elements {
			parts = append(parts, valuePart{nil, t.Elem(), element})
		}
	}
	return parts
}

// sanitise keeps the payload's own text out of the error.
func sanitise(err error) string {
	if errors.Is(err, errBinary) || errors.Is(err, errAmbiguous) {
		return err.Error()
	}
	switch e := err.(type) { //nolint:errorlint // json.Unmarshal returns these unwrapped
	case *fieldError, *misfit:
		return e.Error()
	case *json.SyntaxError:
		return fmt.Sprintf("not JSON (at byte %d)", e.Offset)
	case *json.UnmarshalTypeError:
		kind, _, _ := strings.Cut(e.Value, " ") // "number 1.5" holds the value
		return fmt.Sprintf("field %q: cannot decode a JSON %s into %s", e.Field, kind, e.Type)
	}
	return "cannot decode the payload into the handler's type"
}
