package config

import (
	"slices"
	"strings"
)

// node is a value on its way to the Config, whatever source it came from.
type node struct {
	kind     nodeKind
	origin   Origin
	text     string  // scalar
	expanded bool    // scalar: ${env:NAME} has been replaced already
	items    []*node // list
	fields   []field // mapping
}

type nodeKind int

const (
	kindNull nodeKind = iota
	kindScalar
	kindList
	kindMapping
)

// String says what a node is to people who wrote it.
func (k nodeKind) String() string {
	return [...]string{"nothing", "a single value", "a list", "a mapping"}[k]
}

// field is one key of a mapping with the place of the key.
type field struct {
	key    string
	origin Origin
	value  *node
}

func (n *node) get(key string) *node {
	for _, f := range n.fields {
		if f.key == key {
			return f.value
		}
	}
	return nil
}

// size is what n counts against maxExpanded.
func (n *node) size() int {
	size := nodeBytes + len(n.text)
	for _, item := range n.items {
		size += item.size()
	}
	for _, f := range n.fields {
		size += len(f.key) + f.value.size()
	}
	return size + nodeBytes*strings.Count(n.text, ",") // the text may be a list
}

// set puts a value at a path of keys, making mappings on the way. Mappings merge key by key, anything
// else is replaced. It returns the nodes that had to make way for a mapping: mistakes of their source.
func (n *node) set(path []string, value *node) (replaced []*node) {
	if len(path) == 0 {
		return n.merge(value)
	}
	if n.kind != kindMapping {
		if n.kind != kindNull {
			old := *n
			replaced = append(replaced, &old)
		}
		*n = node{kind: kindMapping, origin: value.origin}
	}
	i := slices.IndexFunc(n.fields, func(f field) bool { return f.key == path[0] })
	if i < 0 {
		i = len(n.fields)
		n.fields = append(n.fields, field{key: path[0], origin: value.origin, value: &node{origin: value.origin}})
	}
	child := *n.fields[i].value // a copy: YAML's aliases share their node
	child.fields = slices.Clone(child.fields)
	n.fields[i].value = &child
	return append(replaced, child.set(path[1:], value)...)
}

func (n *node) merge(value *node) (replaced []*node) {
	if n.kind != kindMapping || value.kind != kindMapping {
		*n = *value
		return nil
	}
	for _, f := range value.fields {
		replaced = append(replaced, n.set([]string{f.key}, f.value)...)
	}
	return replaced
}

// remove takes a key out of a mapping and returns its value, or nil.
func (n *node) remove(key string) *node {
	value := n.get(key)
	n.fields = slices.DeleteFunc(slices.Clone(n.fields), func(f field) bool { return f.key == key })
	return value
}

// inEntry returns a deep copy whose origins say that it is part of an outboxes entry.
func (n *node) inEntry() *node {
	out := *n
	out.origin.entry, out.items, out.fields = true, nil, nil
	for _, item := range n.items {
		out.items = append(out.items, item.inEntry())
	}
	for _, f := range n.fields {
		f.origin.entry, f.value = true, f.value.inEntry()
		out.fields = append(out.fields, f)
	}
	return &out
}

// overridden returns n merged key by key with an entry, and reports each value that the entry replaces. n is unchanged.
func (n *node) overridden(by *node, replaced func(old *node)) *node {
	if n.kind == kindMapping && by.kind == kindNull { // a section with nothing in it
		return n
	}
	if n.origin.rank == rankFlag && n.kind == kindScalar && by.kind == kindScalar && n.text == by.text { // The flag holds.
		return n
	}
	if n.kind != kindMapping || by.kind != kindMapping {
		replaced(n)
		return by
	}
	out := *n
	out.origin, out.fields = by.origin, slices.Clone(n.fields)
	for _, f := range by.fields {
		if i := slices.IndexFunc(out.fields, func(old field) bool { return old.key == f.key }); i >= 0 {
			out.fields[i].value = out.fields[i].value.overridden(f.value, replaced)
		} else {
			out.fields = append(out.fields, f)
		}
	}
	return &out
}
