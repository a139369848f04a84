package consumer

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/postrider/postrider/internal/eventtype"
)

// shape is what a handler's type reads at one place of a payload.
type shape struct {
	name     string
	fields   []shapeField
	items    *shape // of a slice or a map
	isStruct bool
	requires bool // It has a field that is not optional.
	isOpen   bool // It takes any JSON as it is.
	isRaw    bool
	isCustom bool // It has its own UnmarshalJSON, so its fields say nothing about what it reads.
}

type shapeField struct {
	name string
	*shape
}

var shapes sync.Map // from reflect.Type to *shape

func shapeOf(t reflect.Type) *shape {
	known, _ := shapes.Load(t)
	s, ok := known.(*shape)
	if !ok {
		s = newShape(t, map[reflect.Type]*shape{})
		shapes.Store(t, s)
	}
	return s
}

func newShape(t reflect.Type, begun map[reflect.Type]*shape) *shape {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if s := begun[t]; s != nil {
		return s
	}
	s := &shape{name: t.String(), isOpen: t.Kind() == reflect.Interface, isRaw: t == reflect.TypeFor[json.RawMessage](),
		isCustom: reflect.PointerTo(t).Implements(reflect.TypeFor[json.Unmarshaler]())}
	begun[t] = s
	switch t.Kind() {
	case reflect.Struct:
		layout := eventtype.LayoutOf(t)
		s.isStruct, s.requires = true, len(layout.Fields) == 0 && layout.Hidden != ""
		for _, f := range layout.Fields {
			s.fields, s.requires = append(s.fields, shapeField{f.JSON, newShape(f.Type, begun)}), s.requires || !f.Optional
		}
	case reflect.Map, reflect.Slice, reflect.Array:
		if !s.isRaw {
			s.items = newShape(t.Elem(), begun)
		}
	default:
	}
	return s
}

// field returns the index of the field that reads a member, or -1. Payloads mostly have the struct's order, so hint comes first.
func (s *shape) field(member []byte, hint int) int {
	if hint < len(s.fields) && s.fields[hint].name == string(member) {
		return hint
	}
	if i := slices.IndexFunc(s.fields, func(f shapeField) bool { return f.name == string(member) }); i >= 0 {
		return i
	}
	return slices.IndexFunc(s.fields, func(f shapeField) bool { return strings.EqualFold(f.name, string(member)) })
}

func (s *shape) reads(member string) bool { return s.field([]byte(member), 0) >= 0 }
