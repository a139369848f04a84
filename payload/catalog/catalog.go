// Package catalog validates event payloads against one JSON Schema per event type.
//
// The relay uses it when catalog.dir is set. To reject invalid events before the INSERT, add [Catalog.Transform]
// to outbox.Options.Transforms. docs/reference/payloads.md describes the files and the limits.
package catalog

import (
	"errors"
	"io/fs"

	"github.com/postrider/postrider/internal/base/jsonpath"
	"github.com/postrider/postrider/internal/base/typename"
	"github.com/postrider/postrider/payload/internal/schemadir"
)

// Catalog holds compiled schemas. It is safe for concurrent use.
type Catalog struct {
	validators map[string]*validator
}

// Load compiles the files named <event_type>.json in dir. Subdirectories hold shared definitions. It fails if there
// is no schema, if one is invalid, or if one refers to anything outside dir.
func Load(dir string) (*Catalog, error) { return newCatalog(schemadir.Load(dir)) }

// LoadFS is Load for the root of fsys. Use [fs.Sub] for a directory of an embed.FS.
func LoadFS(fsys fs.FS) (*Catalog, error) { return newCatalog(schemadir.LoadFS(fsys)) }

func newCatalog(schemas map[string]*schemadir.Schema, err error) (*Catalog, error) {
	if err != nil {
		return nil, err
	}
	c, sizes := &Catalog{validators: map[string]*validator{}}, patternSizes{}
	for eventType, s := range schemas {
		v := newValidator(s, sizes)
		for _, spelling := range typename.Spellings(eventType) {
			c.validators[spelling] = v
		}
	}
	return c, nil
}

// Has reports whether the event type has a schema.
func (c *Catalog) Has(eventType string) bool { return c.validators[eventType] != nil }

// Validate returns a [*ValidationError] if the payload does not match its type's schema. Types without a schema
// and tombstones (a nil payload) pass.
func (c *Catalog) Validate(eventType string, payload []byte) error {
	v := c.validators[eventType]
	if v == nil || payload == nil {
		return nil
	}
	value, depth, err := decode(payload)
	if err == nil {
		err = v.validate(value, depth)
	}
	if err != nil {
		return v.explain(eventType, value, err)
	}
	return nil
}

// Transform is Validate as an outbox.Transform. It returns a valid payload unchanged. List it before transforms
// that mask or encrypt.
func (c *Catalog) Transform(_, eventType string, payload []byte) ([]byte, error) {
	if err := c.Validate(eventType, payload); err != nil {
		return nil, err
	}
	return payload, nil
}

func decode(payload []byte) (value any, depth int, err error) {
	if err := jsonpath.CheckLimits(payload); err != nil {
		return nil, 0, err
	}
	document, err := jsonpath.Read(payload)
	if err != nil {
		return nil, 0, errors.New("not valid JSON")
	}
	return schemadir.Decode(document)
}
