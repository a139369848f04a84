package avrojson

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/postrider/postrider/internal/base/jsonpath"
	"github.com/postrider/postrider/relay/internal/text/jsontext"
)

// Defaults can make a record far larger, and far deeper, than its document.
const (
	freeGrowth = 1 << 20
	maxGrowth  = 32
	maxSize    = 64 << 20
	maxDepth   = 4 * jsonpath.MaxDepth
)

// Encoded is a document in Avro's binary encoding.
type Encoded struct {
	Data []byte
	// Rounded names the first field whose type has less precision than its number or time, if any.
	Rounded string
	// Coarse is true if a number lost digits of its whole part, or became zero. Rounded then names the first such field.
	Coarse bool
	// AsUTF8 names the first field whose text was written to bytes as UTF-8, although its writer may have meant one
	// byte for each character, as in Avro's JSON encoding.
	AsUTF8 string
	// InvalidUUID names the first uuid field that was written in a form that Java cannot parse: a key without hyphens,
	// or a default that is no UUID.
	InvalidUUID string
	// Unnamed is the record that was chosen by its fields alone, if the schema is a union of several records and the
	// event type names none.
	Unnamed string
}

// Append appends the document's encoding to b. An error is a *Mismatch unless a limit was reached.
func (s *Schema) Append(b []byte, d *Document) (Encoded, error) {
	e := encoder{Encoded: Encoded{Data: b}, document: d, types: typeCheck{named: s.namedBy(d.eventType)},
		sizeLimit: min(maxSize, freeGrowth+maxGrowth*len(d.value))}
	_, m := e.value(s.root, d.value)
	switch {
	case d.steps > maxSteps:
		return Encoded{}, fmt.Errorf("converting it exceeds the limit of %d steps or %d bytes", maxSteps, e.sizeLimit)
	case m != nil:
		return Encoded{}, m
	case e.types.wrong():
		return Encoded{}, e.namedMismatch
	}
	return e.Encoded, nil
}

// encoder converts one document under one schema.
type encoder struct {
	Encoded
	document  *Document
	sizeLimit int

	path      []string
	members   []jsonpath.Value // a stack with the values of each open record, in the order of its fields
	inDefault bool
	inTrial   bool // The output will be discarded.
	choices   map[choiceKey]choice

	types         typeCheck
	namedMismatch *Mismatch // why a union did not take the record that the event type names
}

var overLimit = &Mismatch{format: "exceeds a limit"}

func (e *encoder) value(n *node, v jsonpath.Value) (fit, *Mismatch) {
	if len(e.Data) > e.sizeLimit || len(e.path) > maxDepth {
		e.document.steps = maxSteps
	}
	switch {
	case !e.document.visit(n, v):
		return unfit, overLimit
	case n.kind == "union":
		return e.union(n, v)
	case n.kind == "record" && v[0] == '{':
		return e.record(n, v)
	case n.kind == "map" && v[0] == '{', n.kind == "array" && v[0] == '[':
		return e.collection(n, v)
	}
	var result fit
	if e.Data, result = e.appendScalar(e.Data, n, v); result == unfit {
		return unfit, e.wrongType(n, v)
	}
	if !e.inTrial && (result == rounded && e.Rounded == "" || result >= coarse && !e.Coarse) {
		e.Rounded, e.Coarse = fmt.Sprintf("%s (%s)", place(e.path), n), result >= coarse
	}
	return result, nil
}

func (e *encoder) mismatch(format string, args ...any) *Mismatch {
	e.document.steps += len(e.path)
	return mismatch(e.path, format, args...)
}

func (e *encoder) wrongType(n *node, v jsonpath.Value) *Mismatch {
	switch {
	case jsontext.Encrypted(v) != nil:
		return e.mismatch("is encrypted, so its type must allow a string, not only %s", n)
	case n.kind == "float" || n.kind == "double":
		return e.mismatch("must be a number that a %s can hold", n)
	}
	return e.mismatch("must be a valid %s", n)
}

func (e *encoder) record(n *node, v jsonpath.Value) (worst fit, _ *Mismatch) {
	first, depth := len(e.members), len(e.path)
	defer func() { e.members, e.path = e.members[:first], e.path[:depth] }()
	e.members = append(e.members, make([]jsonpath.Value, len(n.fields))...)
	e.document.steps += len(n.fields) / 8
	for name, member := range v.Children() {
		i, known := n.index[string(name)]
		if known && e.members[first+i] == nil {
			e.members[first+i] = member
			continue
		}
		if jsontext.Encrypted(v) != nil {
			return unfit, e.wrongType(n, v)
		}
		if e.path = append(e.path, string(name)); known {
			return unfit, e.mismatch("occurs twice")
		}
		return unfit, e.mismatch("is not in the schema of %s", n)
	}
	for i := range n.fields {
		e.path = append(e.path[:depth], n.fields[i].name)
		result, m := e.field(&n.fields[i], e.members[first+i])
		if m != nil {
			return unfit, m
		}
		worst = max(worst, result)
	}
	if !e.inTrial {
		e.types.wrote(n)
	}
	return worst, nil
}

func (e *encoder) field(f *field, v jsonpath.Value) (fit, *Mismatch) {
	if v != nil {
		return e.value(f.node, v)
	}
	if v = f.fallback(); v == nil {
		return unfit, e.mismatch("is missing, and has no default")
	}
	defer func(outer bool) { e.inDefault = outer }(e.inDefault)
	e.inDefault = true
	if _, m := e.value(f.node, v); m != nil {
		return unfit, e.mismatch("is missing, and its default is not a valid %s", f.node)
	}
	return exact, nil
}

// collection writes an array or map as one block. It keeps a map's order, so that a resent event has the same bytes.
func (e *encoder) collection(n *node, v jsonpath.Value) (worst fit, _ *Mismatch) {
	start, count, keys := len(e.Data), int64(0), map[string]bool{}
	for key, element := range v.Children() {
		if n.kind == "map" {
			if keys[string(key)] {
				return unfit, e.mismatch("has a key twice")
			}
			keys[string(key)], e.Data = true, appendBytes(e.Data, key)
		}
		result, m := e.value(n.element, element)
		if m != nil {
			return unfit, m
		}
		worst, count = max(worst, result), count+1
	}
	if count > 0 {
		e.Data = slices.Insert(e.Data, start, binary.AppendVarint(make([]byte, 0, binary.MaxVarintLen64), count)...)
	}
	e.Data = append(e.Data, 0)
	return worst, nil
}
