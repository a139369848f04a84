package eventtype

import (
	"bytes"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"
)

// Marshal is json.Marshal, but fails with the field's name where that would drop or alter a value.
func Marshal(value any) ([]byte, error) {
	text, err := json.Marshal(value) // It comes first, because it refuses a cycle.
	if err != nil {
		return nil, nameUnsupported(value, err)
	}
	switch l := findLoss(reflect.ValueOf(value)); {
	case l == nil:
		return text, nil
	case len(l.path) == 0:
		return nil, fmt.Errorf("%s %s", l.in, l.reason)
	default:
		slices.Reverse(l.path)
		return nil, fmt.Errorf("field %s: %s %s", strings.Join(l.path, "."), l.in, l.reason)
	}
}

func nameUnsupported(value any, err error) error {
	var unsupported *json.UnsupportedTypeError
	for _, f := range writingOf(indirect(reflect.TypeOf(value))).Fields {
		if errors.As(err, &unsupported) && f.Type == unsupported.Type {
			return fmt.Errorf(`field %s of %T cannot be JSON; remove it, or tag it json:"-"`, f.Name, value)
		}
	}
	return err
}

// loss has its path from the inside out. The keys of maps are data, so they are no part of it.
type loss struct {
	path   []string
	in     reflect.Type
	reason string
}

// writing is what is known of a type before it has a value.
type writing struct {
	Layout
	byValue, byPointer bool  // It writes itself.
	embedded           []int // These fields write themselves, so the type may have inherited their method.
}

var writings sync.Map // from reflect.Type to *writing

func writingOf(t reflect.Type) *writing {
	known, _ := writings.Load(t)
	if w, ok := known.(*writing); ok {
		return w
	}
	w := &writing{byValue: Marshals(t), byPointer: Marshals(reflect.PointerTo(t))}
	if t.Kind() == reflect.Struct && !isLock(t) {
		w.Layout = LayoutOf(t)
		for i := range t.NumField() {
			if f := t.Field(i); f.Anonymous && (Marshals(f.Type) || Marshals(reflect.PointerTo(f.Type))) {
				w.embedded = append(w.embedded, i)
			}
		}
	}
	writings.Store(t, w)
	return w
}

// Marshals reports whether a type writes itself.
func Marshals(t reflect.Type) bool {
	return t.Implements(reflect.TypeFor[json.Marshaler]()) || t.Implements(reflect.TypeFor[encoding.TextMarshaler]())
}

// findLoss goes by the value, so it sees what an interface holds, and leaves nil pointers and empty lists alone.
func findLoss(v reflect.Value) *loss {
	for v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	if isScalar(v.Kind()) || v.Kind() == reflect.String && utf8.ValidString(v.String()) {
		return nil
	}
	w := writingOf(v.Type())
	if w.byValue || w.byPointer && v.CanAddr() {
		return w.findInherited(v)
	}
	switch v.Kind() {
	case reflect.String:
		return &loss{in: v.Type(), reason: "is not UTF-8, so its bytes would be replaced; use strings.ToValidUTF8, or a []byte"}
	case reflect.Struct:
		return w.findInFields(v)
	case reflect.Map:
		for key, item := range v.Seq2() {
			if key.Kind() == reflect.String && !utf8.ValidString(key.String()) {
				item = key
			}
			if l := findLoss(item); l != nil {
				return l
			}
		}
	case reflect.Slice, reflect.Array:
		for i := 0; i < v.Len() && !isScalar(v.Type().Elem().Kind()); i++ {
			if l := findLoss(v.Index(i)); l != nil {
				return l
			}
		}
	default:
	}
	return nil
}

// isScalar also holds for a nil pointer's value, whose kind is Invalid.
func isScalar(kind reflect.Kind) bool { return kind <= reflect.Complex128 }

func (w *writing) findInFields(v reflect.Value) *loss {
	switch isEmpty := len(w.Fields) == 0 && len(w.Hidden) > 0; {
	case w.byPointer && (isEmpty || skipsMethod(v)):
		return &loss{in: v.Type(), reason: "writes itself only through a pointer, so its method would be skipped; make it a pointer"}
	case w.Mistake != "":
		return &loss{in: v.Type(), reason: w.Mistake}
	case isEmpty:
		return &loss{in: v.Type(), reason: "has no exported fields, and would become {}; capitalize field " + w.Hidden[0].Name +
			`, add a MarshalJSON method, or tag it json:"-"`}
	}
	for _, f := range w.opaque {
		if field, err := v.FieldByIndexErr(f.Index); err == nil && reflect.Indirect(field).IsValid() {
			return &loss{in: v.Type(), reason: "embeds " + f.Type.String() + `, none of whose fields would be written; export them, or tag it json:"-"`}
		}
	}
	for i := range w.Fields {
		f := &w.Fields[i]
		field, err := v.FieldByIndexErr(f.Index)
		if err != nil || f.omitZero && field.IsZero() {
			continue
		}
		if l := findLoss(field); l != nil {
			l.path = append(l.path, f.Name)
			return l
		}
	}
	return nil
}

// skipsMethod reports whether a struct is written otherwise than a pointer to it, which may have a method that masks a field.
func skipsMethod(v reflect.Value) bool {
	if embedded := writingOf(v.Type()).embedded; len(embedded) > 0 || !v.CanInterface() {
		return slices.ContainsFunc(embedded, func(i int) bool { return v.Field(i).Kind() == reflect.Struct && skipsMethod(v.Field(i)) })
	}
	pointer := reflect.New(v.Type())
	pointer.Elem().Set(v)
	plain, _ := json.Marshal(v.Interface())
	own, _ := json.Marshal(pointer.Interface())
	return !bytes.Equal(plain, own) && !reflect.DeepEqual(parsed(plain), parsed(own)) // A generated method may order members otherwise.
}

// parsed keeps the digits of numbers.
func parsed(text []byte) (value any) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	_ = decoder.Decode(&value) // A failed Marshal has left no text.
	return value
}

// findInherited compares outputs, because reflection does not tell a type's own method from an embedded field's.
func (w *writing) findInherited(v reflect.Value) *loss {
	for _, i := range w.embedded {
		whole := reflect.New(v.Type())
		if !v.CanInterface() {
			return nil
		}
		whole.Elem().Set(v)
		field := whole.Elem().Field(i)
		all, _ := json.Marshal(whole.Interface())
		if part, err := marshalField(field); err != nil || !bytes.Equal(part, all) {
			continue
		}
		if other := slices.IndexFunc(w.Fields, func(f Field) bool { return f.Index[0] != i }); other >= 0 {
			return &loss{in: v.Type(), reason: fmt.Sprintf("would be written as only its embedded %s, without %s; give the embedded field a name",
				field.Type(), w.Fields[other].Name)}
		}
		return findLoss(field)
	}
	return nil
}

// marshalField also takes an unexported field, and survives a method that only the outer type can call safely.
func marshalField(field reflect.Value) (text []byte, err error) {
	defer func() {
		if recover() != nil {
			err = fmt.Errorf("%s cannot write itself", field.Type())
		}
	}()
	return json.Marshal(reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Interface())
}
