package decode

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/jsonpath"
	"github.com/postrider/postrider/internal/decode/wrapper"
)

// maxFieldDepth bounds walks through a handler's type, which may be recursive.
const maxFieldDepth = 8

// layer is a wrapper or a payload, decoded into a handler's type. Names are in lowercase, since encoding/json
// ignores case.
type layer struct {
	text    []byte
	body    reflect.Value
	err     error
	members map[string]bool          // of the JSON object
	fields  map[string]reflect.Value // of the struct, by JSON name
	filled  []string                 // the fields that the object has values for
}

func decodeLayer(t reflect.Type, value []byte) layer {
	l := unmarshalLayer(t, value)
	if len(l.fields) == 0 {
		return l
	}
	object, _ := jsonpath.Read(value)
	for name := range object.Children() {
		l.members[strings.ToLower(string(name))] = true
	}
	filled := func(name string) bool { return l.members[name] }
	if shapeOf(t).isCustom {
		// Names say nothing about such a type, so look at what changed. A copy of the input fits every layer alike.
		defaults := unmarshalLayer(t, []byte("{}"))
		filled = func(name string) bool {
			f := l.fields[name]
			return !f.IsZero() && !sameValue(f, defaults.fields[name]) && (len(l.fields) == 1 || !isCopy(f, object))
		}
	}
	for name := range l.fields {
		if filled(name) {
			l.filled = append(l.filled, name)
		}
	}
	return l
}

func unmarshalLayer(t reflect.Type, value []byte) (l layer) {
	l = layer{text: value, body: reflect.New(t).Elem(), members: map[string]bool{}, fields: map[string]reflect.Value{}}
	defer func() {
		if recover() != nil { // An UnmarshalJSON method need not expect the layers that it was not written for.
			l.err = errors.New("the type's UnmarshalJSON panicked")
		}
		s, body := shapeOf(t), l.body
		for body.Kind() == reflect.Pointer {
			body = body.Elem()
		}
		fields := s.layout.Fields
		if s.isCustom {
			fields = slices.Concat(fields, s.layout.Hidden)
		}
		for _, f := range fields {
			l.fields[strings.ToLower(f.JSON)] = reflect.Zero(f.Type)
			if !body.IsValid() {
				continue
			}
			if field, err := body.FieldByIndexErr(f.Index); err == nil {
				l.fields[strings.ToLower(f.JSON)] = field
			}
		}
	}()
	l.err = unmarshal(value, l.body.Addr().Interface())
	return l
}

// readsPayload reports whether the type took anything from the member "payload".
func (l layer) readsPayload() bool {
	return slices.ContainsFunc(l.filled, func(name string) bool { return name == "payload" || !l.members[name] })
}

// covers reports whether l fills every field that other does.
func (l layer) covers(other layer) bool {
	return !slices.ContainsFunc(other.filled, func(name string) bool { return !slices.Contains(l.filled, name) })
}

func sameValue(a, b reflect.Value) bool {
	if a.CanInterface() {
		return reflect.DeepEqual(a.Interface(), b.Interface())
	}
	return a.Comparable() && a.Equal(b)
}

func isCopy(v reflect.Value, text []byte) bool {
	if v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8 {
		return bytes.Equal(v.Bytes(), text)
	}
	return v.Kind() == reflect.String && v.String() == string(text)
}

// countValues counts the fields that are not zero, including those of nested structs.
func countValues(v reflect.Value, depth int) (n int) {
	switch v = reflect.Indirect(v); {
	case !v.IsValid() || v.IsZero():
		return 0
	case v.Kind() != reflect.Struct || depth == 0:
		return 1
	}
	for i := range v.NumField() {
		n += countValues(v.Field(i), depth-1)
	}
	return n
}

// bestLayer decodes the value and what it wraps, and returns the one that the type describes.
func bestLayer(t reflect.Type, value []byte, columns *bool, depth int) layer {
	outer := decodeLayer(t, value)
	kind, members := wrapper.Open(value)
	if kind == wrapper.None || depth == 0 {
		return outer
	}
	payload := []byte(members["payload"])
	if kind != wrapper.Envelope {
		payload = wrapper.Plain(payload)
	}
	if kind == wrapper.Fields && (columns == nil || !*columns) {
		s, isScalar := shapeOf(t), !bytes.ContainsAny(payload[:1], "{[n")
		if columns == nil && t.Kind() != reflect.Map && !s.reads("payload") && (!s.isStruct || len(outer.fields) > 0 && !isScalar) {
			outer.err = errColumns
		}
		return outer
	} else if kind != wrapper.Schema {
		columns = new(bool) // The relay adds them once, and around its envelope.
	}
	inner := bestLayer(t, payload, columns, depth-1)
	switch {
	case errors.Is(inner.err, errColumns) && !outer.readsPayload():
		return inner
	case len(outer.fields) == 0: // There are no names to go by.
		return pick(outer.err != nil || inner.err == nil, inner, outer)
	case len(outer.filled) == 0: // The error of a type's own UnmarshalJSON is never traded for an empty result.
		return pick(outer.err == nil || len(inner.filled) > 0, inner, outer)
	case outer.readsPayload():
		return pick(ownsPayloadField(outer, inner), inner, outer)
	case kind != wrapper.Fields:
		// The type shares names such as eventId with the wrapper. It keeps the wrapper if it reads nothing else.
		hasOtherFields := len(outer.filled) < len(outer.fields)
		return pick(inner.covers(outer) || hasOtherFields && (len(inner.filled) > 0 || inner.err != nil), inner, outer)
	case inner.covers(outer) || len(inner.filled) == 0:
		return pick(len(inner.filled) > 0, inner, outer)
	}
	outer.err = errAmbiguous
	return outer
}

// ownsPayloadField reports whether a type that can read a wrapper's payload member describes the payload nevertheless.
func ownsPayloadField(outer, inner layer) bool {
	switch {
	case !outer.covers(inner):
		return inner.covers(outer) || len(inner.filled) >= len(outer.filled)
	case inner.covers(outer):
		return outer.err != nil || inner.err == nil && countValues(inner.body, maxFieldDepth) > countValues(outer.body, maxFieldDepth)
	}
	return false
}

func pick(first bool, a, b layer) layer {
	if first {
		return a
	}
	return b
}
