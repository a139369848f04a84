package registry

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/avro"

	"github.com/postrider/postrider/internal/jsonpath"
)

func isAvroRecord(text string) bool {
	s, err := avro.Parse(text)
	return err == nil && s.Root().Type == "record"
}

// compileAvro returns an encoder for plain JSON, in which the value of a union is not wrapped in its type.
func compileAvro(text string, references []reference) (func(b, document []byte) ([]byte, error), error) {
	var cache avro.SchemaCache
	types := namedTypes{}
	var schema *avro.Schema
	for _, ref := range append(references, reference{text: text}) {
		var err error
		if schema, err = cache.Parse(ref.text); err != nil {
			return nil, err
		}
		types.collect(schema.Root())
	}
	root := schema.Root()
	return func(b, document []byte) ([]byte, error) {
		value, err := decodeJSON(document)
		if err != nil {
			return nil, err
		}
		if path, found := types.unknownField(root, value); found { // the library would drop it
			return nil, fmt.Errorf("field %.200q is not in the schema", path)
		}
		b, err = schema.AppendEncode(b, value)
		if e, ok := errors.AsType[*avro.SemanticError](err); ok && e.Field != "" { // its message can quote the value
			return nil, types.explain(root, value, e)
		} else if err != nil {
			return nil, fmt.Errorf("the document is not a valid %s", root.Type)
		}
		return b, nil
	}, nil
}

func decodeJSON(document []byte) (value any, err error) {
	if err := jsonpath.CheckLimits(document); err != nil {
		return nil, err
	}
	d := json.NewDecoder(bytes.NewReader(bytes.TrimPrefix(document, []byte("\ufeff"))))
	d.UseNumber()
	if d.Decode(&value) != nil || d.More() {
		return nil, errors.New("the document is not JSON")
	}
	return value, nil
}

// namedTypes holds records by their full and short names.
type namedTypes map[string]*avro.SchemaNode

func (t namedTypes) collect(n *avro.SchemaNode) {
	if n == nil {
		return
	}
	if n.Type == "record" {
		t[n.Name], t[n.Namespace+"."+n.Name] = n, n
	}
	t.collect(n.Items)
	t.collect(n.Values)
	for i := range n.Fields {
		t.collect(&n.Fields[i].Type)
	}
	for i := range n.Branches {
		t.collect(&n.Branches[i])
	}
}

// explain says what a field lacks, in the schema's words only.
func (t namedTypes) explain(n *avro.SchemaNode, value any, e *avro.SemanticError) error {
	missing := false
	for name := range strings.SplitSeq(e.Field, ".") {
		members, isObject := value.(map[string]any)
		_, present := members[name]
		value, missing = members[name], isObject && !present
		n = t.field(n, name)
	}
	if missing {
		return fmt.Errorf("field %.200q is missing, and has no default", e.Field)
	}
	wanted := e.AvroType
	for n != nil && (n.Items != nil || len(n.Branches) == 2) {
		if n.Items != nil {
			n = n.Items
		} else {
			n = &n.Branches[max(0, slices.IndexFunc(n.Branches, func(b avro.SchemaNode) bool { return b.Type != "null" }))]
		}
	}
	switch {
	case n == nil:
	case n.LogicalType == "decimal":
		wanted = fmt.Sprintf("decimal(%d,%d)", n.Precision, n.Scale)
	case n.Symbols != nil:
		wanted = fmt.Sprintf("symbol of %.300s", fmt.Sprint(n.Symbols))
	default:
		wanted = cmp.Or(n.LogicalType, wanted)
	}
	return fmt.Errorf("field %.200q must be a valid %s", e.Field, wanted)
}

// field finds a record's field through arrays, maps and unions. It returns nil if there is none.
func (t namedTypes) field(n *avro.SchemaNode, name string) (found *avro.SchemaNode) {
	if n == nil {
		return nil
	}
	n = cmp.Or(t[n.Type], n)
	if i := slices.IndexFunc(n.Fields, func(f avro.SchemaField) bool { return f.Name == name }); i >= 0 {
		return &n.Fields[i].Type
	}
	for i := range n.Branches {
		found = cmp.Or(found, t.field(&n.Branches[i], name))
	}
	return cmp.Or(found, t.field(cmp.Or(n.Items, n.Values), name))
}

// unknownField finds a member of an object for which the schema has no field. It ignores other mismatches.
func (t namedTypes) unknownField(n *avro.SchemaNode, value any) (path string, found bool) {
	if named := t[n.Type]; named != nil {
		n = named
	}
	members, isObject := value.(map[string]any)
	items, isArray := value.([]any)
	switch {
	case !isObject && !isArray:
	case n.Branches != nil:
		return t.unknownInUnion(n, value)
	case n.Items != nil:
		for _, item := range items {
			if path, found = t.unknownField(n.Items, item); found {
				break
			}
		}
	case n.Values != nil:
		return t.unknownField(&avro.SchemaNode{Items: n.Values}, slices.Collect(maps.Values(members)))
	case n.Type == "record":
		for name, member := range members {
			i := slices.IndexFunc(n.Fields, func(f avro.SchemaField) bool { return f.Name == name })
			if i < 0 {
				return name, true
			}
			if path, found = t.unknownField(&n.Fields[i].Type, member); found {
				return name + "." + path, true
			}
		}
	}
	return path, found
}

// unknownInUnion checks the branch that a value is wrapped in. Of several unwrapped records the library chooses by their
// required fields, so only an object with one possible branch is checked.
func (t namedTypes) unknownInUnion(n *avro.SchemaNode, value any) (path string, found bool) {
	members, isObject := value.(map[string]any)
	var candidates []*avro.SchemaNode
	for i := range n.Branches {
		branch := &n.Branches[i]
		if named := t[branch.Type]; named != nil {
			branch = named
		}
		for _, tag := range []string{branch.Name, strings.TrimPrefix(branch.Namespace+"."+branch.Name, "."), branch.Type} {
			if inner, wrapped := members[tag]; wrapped && len(members) == 1 {
				return t.unknownField(branch, inner)
			}
		}
		if isObject && (branch.Type == "record" || branch.Values != nil) || !isObject && branch.Items != nil {
			candidates = append(candidates, branch)
		}
	}
	if len(candidates) != 1 {
		return "", false
	}
	return t.unknownField(candidates[0], value)
}
