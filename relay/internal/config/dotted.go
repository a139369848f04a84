package config

import (
	"reflect"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

// nestDotted rewrites "relay.claim: rows" as nested mappings. It follows t, the type that n decodes
// into, so Kafka property names keep their dots. It copies n because YAML aliases share nodes.
func (r *reader) nestDotted(n *node, t reflect.Type, path string) *node {
	out := *n
	if n.kind == kindList && t.Kind() == reflect.Slice {
		out.items = nil
		for _, item := range n.items {
			out.items = append(out.items, r.nestDotted(item, t.Elem(), path))
		}
		return &out
	}
	if n.kind != kindMapping || t.Kind() != reflect.Struct || (key{typ: t}).secret() {
		return n
	}
	out.fields = nil
	known := keysOf(t)
	for _, f := range n.fields {
		head, tail, dotted := strings.Cut(f.key, ".")
		i := slices.Index(known, head)
		if i < 0 || (dotted && (key{typ: t.Field(i).Type}).single()) {
			out.fields = append(out.fields, f) // the decoder reports it
			continue
		}
		if dotted {
			f.value = &node{kind: kindMapping, origin: f.origin, fields: []field{{tail, f.origin, f.value}}}
		}
		f.key, f.value = head, r.nestDotted(f.value, t.Field(i).Type, join(path, head))
		r.insert(&out, f, path)
	}
	return &out
}

// insert adds f to a mapping, merging sections and reporting values that are set twice.
func (r *reader) insert(into *node, f field, path string) {
	i := slices.IndexFunc(into.fields, func(old field) bool { return old.key == f.key })
	if i < 0 {
		into.fields = append(into.fields, f)
		return
	}
	path = join(path, showKey(f.key))
	old := *into.fields[i].value
	within := strings.TrimPrefix(path, outboxesKey+".")
	k, known := findKey(within)
	section := (known && !k.single()) || within == "routes.match" || within == "discover"
	switch {
	case old.kind == kindNull && f.value.kind == kindMapping:
		into.fields[i] = f
	case old.kind == kindMapping && f.value.kind == kindNull:
	case old.kind == kindMapping && f.value.kind == kindMapping && section:
		old.fields = slices.Clone(old.fields)
		for _, child := range f.value.fields {
			r.insert(&old, child, path)
		}
		into.fields[i].value = &old
	default:
		r.add(f.origin, path, "duplicate key", diagnosis.Say("keep one"))
	}
}
