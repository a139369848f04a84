// Package avrojson converts plain JSON to Avro without losing a value, and checks Avro data against the JSON it came from.
//
// Plain JSON does not say which branch of a union a value belongs to. Avro libraries take the first branch that they
// can write, even if that drops fields or digits, and their search can take exponential time. This package therefore
// encodes by itself. It decodes with a library, so that a check does not depend on the encoder that it checks.
package avrojson

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/twmb/avro"

	"github.com/postrider/postrider/internal/base/jsonpath"
)

// Schema is a parsed Avro schema. It is safe for concurrent use.
type Schema struct {
	root    *node
	records map[string][]*node // by each exact and folded name that an event type may use
	decoder *avro.Schema       // has no defaults or logical types
}

// node is one type of a schema. Named types are shared, so nodes can form cycles.
type node struct {
	kind    string // a primitive type, record, enum, array, map, fixed or union
	name    string // the full name, or the kind of a type without one
	logical string // empty if it is unknown or invalid, as the specification requires

	fields   []field
	index    map[string]int // of fields or symbols
	symbols  []string
	element  *node // of an array or map
	branches []*node

	size, precision, scale int
}

type field struct {
	name         string
	node         *node
	defaultValue jsonpath.Value // nil if there is none
}

// fallback returns the value of a field that a document leaves out, or nil if the field is required.
func (f *field) fallback() jsonpath.Value {
	if f.defaultValue == nil && len(f.node.branches) > 0 && f.node.branches[0].kind == "null" {
		return jsonpath.Value("null")
	}
	return f.defaultValue
}

// Parse reads a schema, given last, after the schemas that it refers to. Registries accept invalid defaults, so
// those are only an error for a document that needs them.
func Parse(texts ...string) (*Schema, error) {
	s := &Schema{records: map[string][]*node{}}
	p := parser{schema: s, named: map[string]*node{}}
	var cache avro.SchemaCache
	for _, text := range texts {
		var definition any
		d := json.NewDecoder(strings.NewReader(text))
		d.UseNumber()
		err := d.Decode(&definition)
		if err != nil {
			return nil, fmt.Errorf("not JSON: %w", err)
		}
		p.references = nil
		p.parse(&s.root, definition, "")
		bare, _ := json.Marshal(definition) // It was decoded from JSON.
		if s.decoder, err = cache.Parse(string(bare), avro.WithLaxNames(nil)); err != nil {
			return nil, err
		}
		for _, r := range p.references {
			if *r.slot = cmp.Or(p.named[fullName(r.name, r.namespace)], p.named[r.name]); *r.slot == nil {
				return nil, fmt.Errorf("unknown type %q", r.name)
			}
		}
	}
	return s, nil
}

// parser builds nodes, and removes the defaults and logical types from the definitions that it reads. It tolerates
// malformed definitions, which the library then reports.
type parser struct {
	schema     *Schema
	named      map[string]*node
	references []reference
}

// reference is a use of a named type, which may be defined later.
type reference struct {
	slot            **node
	name, namespace string
}

func attribute[T any](object map[string]any, name string) T {
	value, _ := object[name].(T)
	return value
}

func (p *parser) parse(slot **node, definition any, namespace string) {
	if branches, ok := definition.([]any); ok {
		*slot = &node{kind: "union", name: "union", branches: make([]*node, len(branches))}
		for i, branch := range branches {
			p.parse(&(*slot).branches[i], branch, namespace)
		}
		return
	}
	object, _ := definition.(map[string]any)
	kind, _ := definition.(string)
	kind = cmp.Or(kind, attribute[string](object, "type"))
	n := &node{kind: kind, name: kind}
	switch *slot = n; {
	case slices.Contains([]string{"null", "boolean", "int", "long", "float", "double", "bytes", "string"}, kind):
	case object != nil && kind == "array":
		p.parse(&n.element, object["items"], namespace)
	case object != nil && kind == "map":
		p.parse(&n.element, object["values"], namespace)
	case object != nil && slices.Contains([]string{"record", "error", "enum", "fixed"}, kind):
		p.parseNamed(n, object, namespace)
	default:
		p.references = append(p.references, reference{slot, kind, namespace})
	}
	n.annotate(object)
	delete(object, "default")
}

func (p *parser) parseNamed(n *node, object map[string]any, namespace string) {
	if own, ok := object["namespace"].(string); ok {
		namespace = own
	}
	n.name, n.index = fullName(attribute[string](object, "name"), namespace), map[string]int{}
	p.named[n.name] = n
	switch n.kind {
	case "fixed":
		n.size = intAttribute(object, "size")
	case "enum":
		for i, symbol := range attribute[[]any](object, "symbols") {
			n.symbols = append(n.symbols, fmt.Sprint(symbol))
			n.index[n.symbols[i]] = i
		}
	default:
		fields := attribute[[]any](object, "fields")
		n.kind, n.fields = "record", make([]field, len(fields))
		for i, definition := range fields {
			f, _ := definition.(map[string]any)
			p.parseField(&n.fields[i], f, n.name[:max(0, strings.LastIndexByte(n.name, '.'))])
			n.index[n.fields[i].name] = i
		}
		for _, name := range append([]any{n.name}, attribute[[]any](object, "aliases")...) {
			for _, key := range spellings(fmt.Sprint(name)) {
				p.schema.records[key] = append(p.schema.records[key], n)
			}
		}
	}
}

// parseField accepts two common slips: a logical type, or a whole complex type, written on the field itself.
func (p *parser) parseField(f *field, object map[string]any, namespace string) {
	f.name = attribute[string](object, "name")
	if value, ok := object["default"]; ok {
		f.defaultValue, _ = json.Marshal(value) // It was decoded from JSON.
		delete(object, "default")
	}
	if kind, flat := object["type"].(string); flat && p.named[fullName(kind, namespace)] == nil {
		p.parse(&f.node, object, namespace)
		return
	}
	p.parse(&f.node, object["type"], namespace)
	annotated := f.node
	if i := slices.IndexFunc(f.node.branches, func(b *node) bool { return b.kind != "null" }); i >= 0 {
		annotated = f.node.branches[i]
	}
	annotated.annotate(object)
}

// IsBytes reports whether the whole schema is of type bytes, with or without a logical type.
func (s *Schema) IsBytes() bool { return s.root.kind == "bytes" }

// Names reports whether the event type is the name or an alias of one of the schema's records.
func (s *Schema) Names(eventType string) bool { return s.namedBy(eventType) != nil }

// namedBy returns the records that match an event type most closely.
func (s *Schema) namedBy(eventType string) []*node {
	if records := s.records[eventType]; records != nil || eventType == "" {
		return records
	}
	for _, key := range spellings(eventType) {
		if records := s.records[key]; records != nil {
			return records
		}
	}
	return nil
}

// spellings lets shop.OrderPaid, OrderPaid, order.paid and ORDER_PAID find each other. The most exact comes first.
func spellings(name string) [4]string {
	fold := func(name string) string {
		return "~" + strings.Map(func(r rune) rune {
			if unicode.IsLetter(r) || unicode.IsDigit(r) {
				return unicode.ToLower(r)
			}
			return -1
		}, name)
	}
	return [4]string{name, fold(name), shortName(name), fold(shortName(name))}
}

func shortName(name string) string { return name[strings.LastIndexByte(name, '.')+1:] }

func fullName(name, namespace string) string {
	if namespace == "" || strings.Contains(name, ".") {
		return strings.TrimPrefix(name, ".")
	}
	return namespace + "." + name
}

// String describes the values that the type takes.
func (n *node) String() string {
	switch {
	case n.logical == "decimal":
		return fmt.Sprintf("decimal(%d,%d)", n.precision, n.scale)
	case n.logical != "":
		return n.logical
	case n.kind == "enum":
		return fmt.Sprintf("symbol of %.300s", fmt.Sprint(n.symbols))
	case n.kind == "bytes":
		return "bytes value: text, or an array of numbers from 0 to 255"
	case n.kind == "fixed":
		return fmt.Sprintf("fixed of %d bytes: text, or an array of numbers from 0 to 255", n.size)
	case n.kind == "union":
		names := make([]string, len(n.branches))
		for i, b := range n.branches {
			names[i] = b.String()
		}
		return fmt.Sprintf("%.400s", strings.Join(names, " or "))
	}
	return n.name
}
