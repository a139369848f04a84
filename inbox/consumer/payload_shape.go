package consumer

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/postrider/postrider/internal/eventtype"
	"github.com/postrider/postrider/internal/jsonpath"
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

const stillEncrypted = "it is encrypted; set Options.Decrypt"

// inspection looks for what encoding/json has silently left out of valid JSON.
type inspection struct {
	encrypted bool // The payload has the marker somewhere.
	framed    bool // A string can be an encrypted field too.
	lenient   bool // Only encrypted fields are looked for.
}

func (in inspection) check(s *shape, value jsonpath.Value, depth int) *misfit {
	if in.lenient = in.lenient || s.isCustom; s.isOpen || s.isRaw || in.lenient && !in.encrypted || depth > jsonpath.MaxDepth {
		return nil
	}
	if in.isEncrypted(value) {
		return &misfit{reason: stillEncrypted}
	}
	if s.isStruct && value[0] == '{' {
		return in.checkObject(s, value, depth)
	}
	if s.items != nil && (in.encrypted || s.items.isStruct || s.items.items != nil) {
		for _, item := range value.Children() {
			if m := in.check(s.items, item, depth+1); m != nil {
				return m
			}
		}
	}
	return nil
}

func (in inspection) checkObject(s *shape, object jsonpath.Value, depth int) *misfit {
	var unread []string
	filled, next, hasMembers := make([]int, 0, 32), 0, false
	for name, member := range object.Children() {
		hasMembers = true
		i := s.field(name, next)
		if i < 0 {
			if member[0] != 'n' {
				unread = append(unread, string(name))
			}
			continue
		}
		f := &s.fields[i]
		filled, next = append(filled, i), i+1
		if f.isOpen && in.isEncrypted(member) {
			return &misfit{[]string{f.name}, stillEncrypted}
		}
		if in.encrypted || member[0] == '{' || member[0] == '[' {
			if m := in.check(f.shape, member, depth+1); m != nil {
				m.path = slices.Insert(m.path, 0, f.name)
				return m
			}
		}
	}
	if in.lenient {
		return nil
	}
	for i := 0; i < len(s.fields) && len(unread) > 0; i++ {
		if name := s.fields[i].name; !slices.Contains(filled, i) {
			if at := slices.IndexFunc(unread, func(member string) bool { return spelling(member) == spelling(name) }); at >= 0 {
				return &misfit{[]string{name}, fmt.Sprintf("the payload spells it %.64q; use that name in its json tag", unread[at])}
			}
		}
	}
	if hasMembers && len(filled) == 0 && s.requires {
		return &misfit{reason: "the object has none of the fields of " + s.name + "; correct their names, or make them pointers if all may be absent"}
	}
	return nil
}

func (in inspection) isEncrypted(value jsonpath.Value) bool {
	return in.encrypted && (value.Member("$encrypted") != nil || in.framed && bytes.HasPrefix(value, []byte(`"{\"$encrypted\":\"`)))
}

var separators = strings.NewReplacer("_", "", "-", "", ".", "", " ", "")

// spelling drops a name's case and inner separators. A leading one, as in _id, makes another name.
func spelling(name string) string {
	if len(name) < 3 {
		return strings.ToLower(name)
	}
	return strings.ToLower(name[:1] + separators.Replace(name[1:len(name)-1]) + name[len(name)-1:])
}
