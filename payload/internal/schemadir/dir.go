// Package schemadir compiles a directory of JSON Schemas, one per event type, without reading anything outside it.
package schemadir

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

const (
	// base gives the files URLs, against which references are resolved.
	base        = "catalog:///catalog.dir/"
	maxDirDepth = 8
)

// Schema is the compiled schema of one event type. It shares nothing with other types.
type Schema struct {
	File  string
	Root  *jsonschema.Schema
	Nodes []*jsonschema.Schema // Root and every subschema that it can reach

	Misspellings []string // a sentence for each ignored keyword that is close to a real one
}

// ErrEmpty reports a directory without JSON files at any depth.
var ErrEmpty = errors.New("no schemas found: expected files named <event_type>.json")

// Load is LoadFS for a directory. Symbolic links must stay inside it.
func Load(dir string) (map[string]*Schema, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer func() { _ = root.Close() }()
	return LoadFS(root.FS())
}

// LoadFS returns the schemas by event type. The error has one line per broken file.
func LoadFS(fsys fs.FS) (map[string]*Schema, error) {
	docs := &documents{files: map[string]any{}, meant: map[string]string{}, patterns: patterns{compiled: map[string]*regexp.Regexp{}}}
	defer func() { *docs = documents{} }() // the schemas keep a reference to it
	if err := errors.Join(docs.read(fsys, ".", nil), errors.Join(docs.broken...)); err != nil {
		return nil, err
	}
	docs.index()
	if len(docs.files) == 0 {
		return nil, ErrEmpty
	}
	schemas := map[string]*Schema{}
	var errs []error
	for _, file := range slices.Sorted(maps.Keys(docs.files)) {
		if strings.Contains(file, "/") {
			continue
		}
		if docs.work > maxDirWork {
			return nil, errLargeDir
		}
		s, err := docs.compile(file)
		if docs.patterns.exhausted() {
			return nil, fmt.Errorf("%s: %w", file, errLargePatterns)
		}
		name := eventType(file)
		if other := schemas[name]; other != nil {
			err = fmt.Errorf("describes the same event type as %s; remove one", other.File)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", file, err))
		}
		schemas[name] = s
	}
	if len(schemas) == 0 {
		return nil, errors.New("no schemas found: expected files named <event_type>.json at the top of the directory")
	}
	return schemas, errors.Join(errs...)
}

func eventType(file string) string {
	name := strings.TrimSuffix(strings.TrimSuffix(file, path.Ext(file)), ".schema")
	if unescaped, err := url.PathUnescape(name); err == nil {
		return unescaped
	}
	return name
}

// documents holds the decoded files. It is the compiler's only source.
type documents struct {
	files    map[string]any // by path
	byID     map[string]any
	prefixes []string // against which paths are resolved
	broken   []error
	meant    map[string]string // caches meantKeyword

	patterns       patterns
	entries, bytes int  // read so far
	cost           cost // of the current event type
	work           int  // for all event types so far
}

// read returns an error if it must stop, and collects those of single files.
func (d *documents) read(fsys fs.FS, dir string, parents []fs.FileInfo) error {
	if strings.Count(dir, "/") >= maxDirDepth {
		return fmt.Errorf("%s: directories are nested more than %d levels deep", dir, maxDirDepth)
	}
	entries, err := fs.ReadDir(fsys, dir)
	d.broken = append(d.broken, err)
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), ".") { // editors' files, and the ..data of a Kubernetes volume
			continue
		}
		if d.entries++; d.entries > maxEntries || d.bytes > maxDirBytes {
			return fmt.Errorf("the directory has more than %d entries or %d MiB of schemas", maxEntries, maxDirBytes>>20)
		}
		name := path.Join(dir, entry.Name())
		info, err := fs.Stat(fsys, name)
		if err == nil && info.IsDir() {
			if slices.ContainsFunc(parents, func(parent fs.FileInfo) bool { return os.SameFile(parent, info) }) {
				continue // a cycle of symbolic links
			}
			if err := d.read(fsys, name, append(parents, info)); err != nil {
				return err
			}
		} else if strings.EqualFold(path.Ext(name), ".json") {
			if err == nil {
				d.bytes += int(min(info.Size(), maxFileBytes))
			}
			if d.files[name], err = readFile(fsys, name); err != nil {
				d.broken = append(d.broken, fmt.Errorf("%s: %w", name, err))
			}
		}
	}
	return nil
}

func (d *documents) index() {
	d.byID, d.prefixes = map[string]any{}, []string{base}
	for _, file := range slices.Sorted(maps.Keys(d.files)) {
		object, _ := d.files[file].(map[string]any)
		id, _ := object["$id"].(string)
		if address := strings.TrimSuffix(id, "#"); d.byID[address] == nil {
			d.byID[address] = object
		}
		if prefix, _ := path.Split(id); prefix != "" && !strings.Contains(file, "/") {
			d.prefixes = append(d.prefixes, prefix)
		}
	}
	d.prefixes = slices.Compact(d.prefixes)
}

// find returns a file by its path, by its $id, or by its path relative to another file's $id.
func (d *documents) find(address string) any {
	doc := d.byID[address]
	for i := 0; doc == nil && i < len(d.prefixes); i++ {
		if rest, ok := strings.CutPrefix(address, d.prefixes[i]); ok {
			if file, err := url.PathUnescape(rest); err == nil {
				doc = d.files[file]
			}
		}
	}
	return doc
}

// Load implements jsonschema.URLLoader.
func (d *documents) Load(address string) (any, error) {
	doc := d.find(address)
	if doc == nil {
		return nil, fs.ErrNotExist
	}
	if d.cost.add(doc, 0); d.cost.weight() > maxTypeWeight {
		return nil, errLargeType
	}
	return doc, nil
}

// schemaError reduces a tree of metaschema errors to its first leaf.
func schemaError(file string, invalid *jsonschema.SchemaValidationError) error {
	var cause *jsonschema.ValidationError
	if !errors.As(invalid.Err, &cause) {
		return invalid
	}
	for len(cause.Causes) > 0 {
		cause = cause.Causes[0]
	}
	return fmt.Errorf("invalid schema %s %w", strings.TrimPrefix(invalid.URL, base+url.PathEscape(file)+"#"), cause)
}

func (d *documents) compile(file string) (*Schema, error) {
	c := jsonschema.NewCompiler()
	c.DefaultDraft(jsonschema.Draft2020)
	c.AssertFormat()
	c.UseRegexpEngine(d.patterns.compile)
	c.UseLoader(d)
	d.cost = cost{pointers: map[string]bool{}}
	root, err := c.Compile(base + url.PathEscape(file))
	weight := d.cost.weight()
	compiled := min(weight, maxTypeWeight) // at most, if it failed
	var nodes []*jsonschema.Schema
	if err == nil {
		nodes = reachable(root)
		compiled = len(nodes)
	}
	if d.work += weight + compiled*compiled/squareDivisor; weight > maxTypeWeight {
		return nil, errLargeType
	}
	var missing *jsonschema.LoadURLError
	if errors.As(err, &missing) {
		name := strings.TrimPrefix(missing.URL, base)
		return nil, &diagnosis.Diagnosis{Reason: fmt.Sprintf("%q is not in the directory, and references are never fetched", name),
			Fix: diagnosis.Say("copy it into a subdirectory"), Err: &fs.PathError{Op: "resolve", Path: name, Err: missing}}
	}
	var invalid *jsonschema.SchemaValidationError
	if errors.As(err, &invalid) {
		err = schemaError(file, invalid)
	}
	if err != nil {
		return nil, errors.New(strings.Join(strings.Fields(strings.ReplaceAll(err.Error(), base, "")), " "))
	}
	return &Schema{File: file, Root: root, Nodes: nodes, Misspellings: d.misspellings(nodes)}, checkReferences(nodes)
}
