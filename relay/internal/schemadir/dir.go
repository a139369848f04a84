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
)

const (
	// base gives the files URLs, against which references are resolved.
	base = "catalog:///catalog.dir/"
	// maxDirDepth ends a cycle of symbolic links.
	maxDirDepth = 8
)

// Schema is the compiled schema of one event type. It shares nothing with other types.
type Schema struct {
	File  string
	Root  *jsonschema.Schema
	Nodes []*jsonschema.Schema // Root and every subschema that it can reach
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
	docs := documents{}
	if err := docs.read(fsys, "."); err != nil {
		return nil, err
	}
	if len(docs) == 0 {
		return nil, ErrEmpty
	}
	schemas := map[string]*Schema{}
	var errs []error
	for _, file := range slices.Sorted(maps.Keys(docs)) {
		if strings.Contains(file, "/") {
			continue
		}
		s, err := docs.compile(file)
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

// documents holds the decoded files by path. It is the compiler's only source.
type documents map[string]any

func (d documents) read(fsys fs.FS, dir string) error {
	if strings.Count(dir, "/") >= maxDirDepth {
		return fmt.Errorf("%s: directories are nested more than %d levels deep", dir, maxDirDepth)
	}
	entries, err := fs.ReadDir(fsys, dir)
	errs := []error{err}
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), ".") { // editors' files, and the ..data of a Kubernetes volume
			continue
		}
		name := path.Join(dir, entry.Name())
		if info, err := fs.Stat(fsys, name); err == nil && info.IsDir() {
			errs = append(errs, d.read(fsys, name))
		} else if strings.EqualFold(path.Ext(name), ".json") {
			if d[name], err = readFile(fsys, name); err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", name, err))
			}
		}
	}
	return errors.Join(errs...)
}

// Load implements jsonschema.URLLoader. It finds a file by its path, by its $id, or by its path relative to another
// file's $id.
func (d documents) Load(address string) (any, error) {
	prefixes := []string{base}
	for _, file := range slices.Sorted(maps.Keys(d)) {
		object, _ := d[file].(map[string]any)
		id, _ := object["$id"].(string)
		if strings.TrimSuffix(id, "#") == address {
			return object, nil
		}
		if prefix, _ := path.Split(id); prefix != "" && !strings.Contains(file, "/") {
			prefixes = append(prefixes, prefix)
		}
	}
	for _, prefix := range prefixes {
		if rest, ok := strings.CutPrefix(address, prefix); ok {
			if file, err := url.PathUnescape(rest); err == nil && d[file] != nil {
				return d[file], nil
			}
		}
	}
	return nil, fs.ErrNotExist
}

var patternEscape = regexp.MustCompile(`\\(\\|u[[:xdigit:]]{4})`)

// compilePattern adds JavaScript's \uXXXX to Go's syntax.
func compilePattern(pattern string) (jsonschema.Regexp, error) {
	return regexp.Compile(patternEscape.ReplaceAllStringFunc(pattern, func(escape string) string {
		if code, ok := strings.CutPrefix(escape, `\u`); ok {
			return `\x{` + code + "}"
		}
		return escape
	}))
}

// schemaError reduces a tree of metaschema errors to its first leaf.
func schemaError(file string, invalid *jsonschema.SchemaValidationError) error {
	cause, ok := errors.AsType[*jsonschema.ValidationError](invalid.Err)
	if !ok {
		return invalid
	}
	for len(cause.Causes) > 0 {
		cause = cause.Causes[0]
	}
	return fmt.Errorf("invalid schema %s %w", strings.TrimPrefix(invalid.URL, base+url.PathEscape(file)+"#"), cause)
}

func (d documents) compile(file string) (*Schema, error) {
	c := jsonschema.NewCompiler()
	c.DefaultDraft(jsonschema.Draft2020)
	c.AssertFormat()
	c.UseRegexpEngine(compilePattern)
	c.UseLoader(d)
	root, err := c.Compile(base + url.PathEscape(file))
	if missing, ok := errors.AsType[*jsonschema.LoadURLError](err); ok {
		return nil, fmt.Errorf("%q is not in the directory, and references are never fetched; copy it into a subdirectory",
			strings.TrimPrefix(missing.URL, base))
	}
	if invalid, ok := errors.AsType[*jsonschema.SchemaValidationError](err); ok {
		err = schemaError(file, invalid)
	}
	if err != nil {
		return nil, errors.New(strings.Join(strings.Fields(strings.ReplaceAll(err.Error(), base, "")), " "))
	}
	nodes := reachable(root)
	return &Schema{File: file, Root: root, Nodes: nodes}, checkReferences(nodes)
}
