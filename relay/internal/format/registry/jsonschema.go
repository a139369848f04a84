package registry

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"strings"
	"testing/fstest"

	"github.com/postrider/postrider/payload/catalog"
)

// jsonSchema uses the event catalog's validator, which limits its own work and never quotes a value. The catalog reads
// a directory and is strict about it, so registered schemas are first rewritten as such a directory.
type jsonSchema struct {
	catalog   *catalog.Catalog
	unchecked string // one of the constraints that were removed, if any
}

const rootName = "record"

// drafts are tried in turn for a schema that names none. Registries assume draft 7.
var drafts = []string{"http://json-schema.org/draft-07/schema#", "https://json-schema.org/draft/2020-12/schema", "http://json-schema.org/draft-04/schema#"}

func (s *jsonSchema) validate(document []byte) error { return s.catalog.Validate(rootName, document) }

// schemaFile is the root schema or one that it refers to.
type schemaFile struct {
	name, id string // as registered, and its own $id
	address  string // which references are rewritten to
	body     map[string]any
}

func compileJSONSchema(text string, references []reference) (_ *jsonSchema, first error) {
	var files []schemaFile
	for i, ref := range append([]reference{{text: text}}, references...) {
		var body any
		d := json.NewDecoder(strings.NewReader(ref.text))
		d.UseNumber()
		if err := d.Decode(&body); err != nil {
			return nil, fmt.Errorf("not JSON: %w", err)
		}
		object, ok := body.(map[string]any)
		if !ok { // true and false are schemas too.
			object = map[string]any{"allOf": []any{body}}
		}
		id, _ := object["$id"].(string)
		files = append(files, schemaFile{name: ref.name, id: id, address: fmt.Sprintf("registry://references/%d/", i), body: object})
	}
	s := &jsonSchema{unchecked: relax(files)}
	link(files)
	for _, draft := range drafts {
		var err error
		if s.catalog, err = catalog.LoadFS(directory(files, draft)); err == nil {
			return s, nil
		}
		first = cmp.Or(first, err)
	}
	if missing, ok := errors.AsType[*fs.PathError](first); ok {
		return nil, fmt.Errorf("%q is not among its registered references", missing.Path)
	}
	return nil, first
}

func directory(files []schemaFile, draft string) fstest.MapFS {
	dir := fstest.MapFS{}
	for i, f := range files {
		name, body := rootName+".json", maps.Clone(f.body)
		if i > 0 {
			name, body["$id"] = fmt.Sprintf("references/%d.json", i), f.address
		}
		if own, _ := body["$schema"].(string); !strings.Contains(own, "json-schema.org/") {
			body["$schema"] = draft
		}
		text, _ := json.Marshal(body) // It was decoded from JSON.
		dir[name] = &fstest.MapFile{Data: text}
	}
	return dir
}

// link points each $ref at the file that is registered under its name, which need not be a path or even a URL.
func link(files []schemaFile) {
	addresses := map[string]string{}
	for _, f := range files[1:] {
		addresses[absolute("", f.id)], addresses[absolute("", f.name)] = f.address, f.address
	}
	for _, f := range files {
		eachSubschema(f.body, func(s map[string]any) {
			ref, _ := s["$ref"].(string)
			target, fragment, _ := strings.Cut(ref, "#")
			address := cmp.Or(addresses[absolute("", target)], addresses[absolute(f.id, target)], addresses[absolute(f.name, target)])
			if target != "" && address != "" {
				s["$ref"] = address + "#" + fragment
			}
		})
	}
}

// absolute gives money.json, ./money.json and money.json#/definitions/a one spelling.
func absolute(base, name string) string {
	name, _, _ = strings.Cut(name, "#")
	u, err := (&url.URL{Path: "/"}).Parse(base)
	if err == nil {
		u, err = u.Parse(name)
	}
	if err != nil {
		return name
	}
	return u.String()
}

// eachSubschema visits a schema and those inside it, outermost first. It skips data, such as a const.
func eachSubschema(schema any, visit func(map[string]any)) {
	switch s := schema.(type) {
	case []any:
		for _, item := range s {
			eachSubschema(item, visit)
		}
	case map[string]any:
		visit(s)
		for keyword, value := range s {
			switch keyword {
			case "const", "default", "enum", "examples":
			case "properties", "patternProperties", "definitions", "$defs", "dependencies", "dependentSchemas":
				named, _ := value.(map[string]any)
				for _, subschema := range named {
					eachSubschema(subschema, visit)
				}
			default:
				eachSubschema(value, visit)
			}
		}
	}
}
