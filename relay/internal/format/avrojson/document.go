package avrojson

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/jsonpath"
	"github.com/postrider/postrider/relay/internal/text/jsontext"
)

// Work is counted in steps, not timed, so that an event's fate does not depend on load.
const (
	maxSteps     = 20_000_000
	bytesPerStep = 32 // A value is scanned once for each level above it.
	trialSteps   = 16 // Trying a branch allocates, and the choice is remembered, so this also bounds memory.
)

// Document is a JSON document that can be tried under several schemas, within one limit on work. It is not safe for
// concurrent use.
type Document struct {
	// IsKey keeps UUIDs as they are written, because other bytes would move a key to another partition.
	IsKey bool

	value     jsonpath.Value
	eventType string
	steps     int
}

// NewDocument checks the syntax and size of a document. Its event type, if any, decides between records that fit.
func NewDocument(text []byte, eventType string) (*Document, error) {
	if err := jsonpath.CheckLimits(text); err != nil {
		return nil, err
	}
	value, err := jsonpath.Read(text)
	if err != nil {
		return nil, errors.New("the document is not JSON")
	}
	if !jsontext.IsUnicode(value) {
		return nil, errors.New("the document is not valid UTF-8, or has half of a surrogate pair")
	}
	return &Document{value: value, eventType: eventType}, nil
}

// visit charges for a value, and reports whether the limit allows it.
func (d *Document) visit(n *node, v jsonpath.Value) bool {
	d.steps += 1 + len(v)/bytesPerStep + len(n.branches)/8
	return d.steps <= maxSteps
}

func isContainer(v jsonpath.Value) bool { return v[0] == '{' || v[0] == '[' }

// Mismatch says where a document does not fit a schema. It holds none of the document's values.
type Mismatch struct {
	// Ambiguous is true if the document does fit, but as more than one type. A schema with fewer types would only
	// hide that.
	Ambiguous bool

	path   []string
	format string // Most mismatches only rule out a branch, so the text is built on demand.
	args   []any
}

func (m *Mismatch) Error() string { return place(m.path) + " " + fmt.Sprintf(m.format, m.args...) }

func mismatch(path []string, format string, args ...any) *Mismatch {
	return &Mismatch{path: slices.Clone(path), format: format, args: args}
}

func place(path []string) string {
	if len(path) == 0 {
		return "the document"
	}
	return fmt.Sprintf("field %.200q", strings.Join(path, "."))
}
