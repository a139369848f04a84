package catalog

import (
	"slices"

	"github.com/postrider/postrider/payload/internal/schemadiff"
	"github.com/postrider/postrider/payload/internal/schemadir"
)

// ErrEmpty is returned when loading a directory that has no JSON files at any depth.
var ErrEmpty = schemadir.ErrEmpty

// Schemas is one version of a schema directory, loaded for [Compare]. A nil *Schemas has no event types.
// To validate payloads, use a [Catalog].
type Schemas struct {
	byType map[string]*schemadir.Schema // not shared with a Catalog, which rewrites its schemas to bound their cost
}

// LoadSchemas reads dir by the same rules as [Load].
func LoadSchemas(dir string) (*Schemas, error) {
	byType, err := schemadir.Load(dir)
	if err != nil {
		return nil, err
	}
	return &Schemas{byType: byType}, nil
}

// Files maps each event type to the name of its schema's file.
func (s *Schemas) Files() map[string]string {
	files := map[string]string{}
	for eventType, schema := range s.all() {
		files[eventType] = schema.File
	}
	return files
}

// Misspellings returns a sentence for each keyword that is ignored, but is close to a real one, such as "max_length".
func (s *Schemas) Misspellings() (found []string) {
	for _, schema := range s.all() {
		found = append(found, schema.Misspellings...)
	}
	slices.Sort(found)
	return slices.Compact(found)
}

func (s *Schemas) all() map[string]*schemadir.Schema {
	if s == nil {
		return nil
	}
	return s.byType
}

// Direction names the version that must accept the other's events.
type Direction string

// The directions, named as in schema registries.
const (
	Backward = Direction(schemadiff.Backward) // the new schema accepts old events
	Forward  = Direction(schemadiff.Forward)  // the old schema accepts new events
)

// Result classifies a [Comparison] or a [Finding].
type Result string

// The results.
const (
	Unchanged  = Result(schemadiff.Unchanged)
	Added      = Result(schemadiff.Added)
	Compatible = Result(schemadiff.Compatible)
	Undecided  = Result(schemadiff.Undecided) // the change cannot be shown to be compatible or breaking
	Breaking   = Result(schemadiff.Breaking)
)

// Comparison describes how one event type changed. Its result is the worst of its findings.
type Comparison struct {
	EventType string    `json:"event_type"`
	Result    Result    `json:"result"`
	Findings  []Finding `json:"findings"`
}

// Finding is a breaking or undecided change.
type Finding struct {
	Result    Result    `json:"result"`
	Direction Direction `json:"direction,omitempty"` // empty if the schema was removed
	Path      string    `json:"path"`                // such as $.items[*].price
	Change    string    `json:"change"`              // for display; the wording may change
}

// Compare returns a comparison for each event type of either version, sorted by name. It checks both directions, unless
// only [Backward] or only [Forward] is given. A change that it cannot show to be compatible is breaking or undecided.
func Compare(before, after *Schemas, directions ...Direction) []Comparison {
	checked := []schemadiff.Direction{schemadiff.Backward, schemadiff.Forward}
	if d := slices.Compact(slices.Clone(directions)); len(d) == 1 && (d[0] == Backward || d[0] == Forward) {
		checked = []schemadiff.Direction{schemadiff.Direction(d[0])}
	}
	var comparisons []Comparison
	for _, t := range schemadiff.Compare(before.all(), after.all(), checked...) {
		findings := make([]Finding, len(t.Findings))
		for i, f := range t.Findings {
			findings[i] = Finding{Result: Result(f.Result), Direction: Direction(f.Direction), Path: f.Path, Change: f.Change}
		}
		comparisons = append(comparisons, Comparison{EventType: t.EventType, Result: Result(t.Result), Findings: findings})
	}
	return comparisons
}
