// Package eventtype finds mistakes in a Go type that is used as a JSON payload.
package eventtype

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
	"sync"
)

// Field is a field that encoding/json reads and writes.
type Field struct {
	reflect.StructField        // Its Index leads through embedded structs.
	JSON                string // the member's name
	Optional            bool   // It is a pointer or behind one, or has omitempty or omitzero.

	named, omitZero bool
}

// Layout is a struct as encoding/json sees it.
type Layout struct {
	Fields  []Field
	Hidden  []Field // These are unexported, and may hold data.
	Mistake string  // It names a field that was meant to be written and read, and is not.

	opaque []reflect.StructField // These embedded structs have only hidden fields.
}

// LayoutOf takes a struct type.
func LayoutOf(t reflect.Type) Layout {
	var all Layout
	all.add(t, nil, false, []reflect.Type{t})
	l := Layout{Hidden: all.Hidden, Mistake: all.Mistake, opaque: all.opaque}
	for _, f := range all.Fields {
		// The least nested field wins, and of several such, the one that has its name from a tag.
		rivals := slices.DeleteFunc(slices.Clone(all.Fields), func(o Field) bool {
			return o.JSON != f.JSON || len(o.Index) > len(f.Index) || len(o.Index) == len(f.Index) && f.named && !o.named
		})
		if len(rivals) == 1 {
			l.Fields = append(l.Fields, f)
		} else if !slices.ContainsFunc(rivals, func(o Field) bool { return len(o.Index) < len(f.Index) || o.named != f.named }) {
			l.Mistake = "has two fields named " + f.JSON + ", so neither would be written; rename one in its json tag"
		}
	}
	return l
}

func (l *Layout) add(t reflect.Type, index []int, optional bool, outer []reflect.Type) {
	for i := range t.NumField() {
		f := t.Field(i)
		tag, tagged := f.Tag.Lookup("json")
		name, options, _ := strings.Cut(tag, ",")
		has := func(option string) bool { return slices.Contains(strings.Split(options, ","), option) }
		f.Index = slices.Concat(index, f.Index)
		inner, mayLack := indirect(f.Type), optional || f.Type.Kind() == reflect.Pointer
		embedded := f.Anonymous && inner.Kind() == reflect.Struct
		switch {
		case tag == "-" || f.Name == "_" || isLock(inner):
		case embedded && name == "":
			before, hidden := len(l.Fields), len(l.Hidden)
			if !slices.Contains(outer, inner) {
				l.add(inner, f.Index, mayLack, append(slices.Clip(outer), inner))
			}
			if len(l.Fields) == before && Marshals(reflect.PointerTo(inner)) {
				l.Mistake = "embeds " + inner.String() + ", which would not be written; give that field a name"
			} else if len(l.Fields) == before && len(l.Hidden) > hidden {
				l.opaque = append(l.opaque, f)
			}
		case f.IsExported() || embedded:
			l.Fields = append(l.Fields, Field{f, cmp.Or(name, f.Name), mayLack || has("omitempty") || has("omitzero"), name != "", has("omitzero")})
		case tagged:
			l.Mistake = "has a json tag on its unexported field " + f.Name + "; capitalize that name"
		case f.Type.Size() > 0:
			l.Hidden = append(l.Hidden, Field{StructField: f, JSON: f.Name})
		}
	}
}

func indirect(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}

func isLock(t reflect.Type) bool {
	return t.PkgPath() == "sync" && t != reflect.TypeFor[sync.Map]()
}
