package schemadir

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/postrider/postrider/internal/base/smallfile"
)

const (
	maxFileBytes = 1 << 20
	maxFileDepth = 128
)

func readFile(fsys fs.FS, name string) (any, error) {
	info, err := fs.Stat(fsys, name)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() || info.Size() > maxFileBytes {
		return nil, fmt.Errorf("is not a regular file of at most %d bytes", maxFileBytes)
	}
	text, err := fs.ReadFile(fsys, name)
	if err != nil {
		return nil, err
	}
	if text, err = io.ReadAll(smallfile.Text(bytes.NewReader(text))); err != nil {
		return nil, err
	}
	line := func(offset int) int { return 1 + bytes.Count(text[:offset], []byte("\n")) }
	var syntax *json.SyntaxError
	if errors.As(json.Unmarshal(text, new(json.RawMessage)), &syntax) {
		return nil, fmt.Errorf("line %d: not valid JSON: %w", line(max(0, int(syntax.Offset)-1)), syntax)
	}
	d := decoder{text: string(text)}
	doc := d.document()
	switch {
	case d.err != nil && d.at > 0:
		return nil, fmt.Errorf("line %d: %w", line(d.at), d.err)
	case d.deepest > maxFileDepth:
		return nil, fmt.Errorf("is nested more than %d levels deep", maxFileDepth)
	}
	return doc, d.err
}
