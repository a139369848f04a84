package consumer

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"reflect"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/jsonpath"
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
	if unmarshalsItself(t) {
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
		if structType(t) != nil {
			l.addFields(l.body, unmarshalsItself(t), maxFieldDepth)
		}
	}()
	l.err = unmarshal(value, l.body.Addr().Interface())
	return l
}

// addFields collects the fields that encoding/json would set, or all of them.
func (l layer) addFields(v reflect.Value, all bool, depth int) {
	t := structType(v.Type())
	for v.Kind() == reflect.Pointer {
		v = v.Elem()
	}
	if !v.IsValid() {
		v = reflect.Zero(t)
	}
	for i := range t.NumField() {
		f := t.Field(i)
		tag := f.Tag.Get("json")
		switch name, _, _ := strings.Cut(tag, ","); {
		case f.Anonymous && name == "" && structType(f.Type) != nil && depth > 0:
			l.addFields(v.Field(i), all, depth-1)
		case tag != "-" && (f.IsExported() || f.Anonymous):
			l.fields[strings.ToLower(cmp.Or(name, f.Name))] = v.Field(i)
		case all:
			l.fields[strings.ToLower(f.Name)] = v.Field(i)
		}
	}
}

// readsPayload reports whether the type took anything from the member "payload".
func (l layer) readsPayload() bool {
	return slices.ContainsFunc(l.filled, func(name string) bool { return name == "payload" || !l.members[name] })
}

// covers reports whether l fills every field that other does.
func (l layer) covers(other layer) bool {
	return !slices.ContainsFunc(other.filled, func(name string) bool { return !slices.Contains(l.filled, name) })
}

// agreesWith reports whether l has every value that other was given.
func (l layer) agreesWith(other layer) bool {
	return !slices.ContainsFunc(other.filled, func(name string) bool { return !sameValue(l.fields[name], other.fields[name]) })
}

// structType returns the struct that t is or points to, or nil.
func structType(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct {
		return nil
	}
	return t
}

func unmarshalsItself(t reflect.Type) bool {
	return reflect.PointerTo(structType(t)).Implements(reflect.TypeFor[json.Unmarshaler]())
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
