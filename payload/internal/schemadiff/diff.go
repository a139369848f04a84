// Package schemadiff decides whether one version of a catalog is compatible with another. It is conservative: a
// change that it cannot show to be compatible is breaking or undecided.
package schemadiff

import (
	"cmp"
	"maps"
	"slices"

	"github.com/postrider/postrider/payload/internal/schemadir"
)

// Direction names the version that must accept the other's events.
type Direction string

// The directions, named as in schema registries.
const (
	Backward Direction = "backward" // the new schema accepts old events
	Forward  Direction = "forward"  // the old schema accepts new events
)

// Result classifies an event type or a Finding.
type Result string

// The results.
const (
	Unchanged  Result = "unchanged"
	Added      Result = "added"
	Compatible Result = "compatible"
	Undecided  Result = "undecided"
	Breaking   Result = "breaking"
)

// Finding is a breaking or undecided change.
type Finding struct {
	Result    Result    `json:"result"`
	Direction Direction `json:"direction,omitempty"`
	Path      string    `json:"path"`
	Change    string    `json:"change"`
}

// Type is the comparison of one event type. Its result is the worst of its findings.
type Type struct {
	EventType string    `json:"event_type"`
	Result    Result    `json:"result"`
	Findings  []Finding `json:"findings"`
}

// Compare returns the event types of both catalogs, sorted by name.
func Compare(before, after map[string]*schemadir.Schema, directions ...Direction) (types []Type) {
	for _, name := range keys(before, after) {
		t := Type{EventType: name, Result: Compatible, Findings: []Finding{}}
		switch old, current := before[name], after[name]; {
		case old == nil:
			t.Result = Added
		case current == nil:
			t.Findings = append(t.Findings, Finding{Result: Breaking, Path: "$", Change: "schema removed"})
		case equal(old.Root, current.Root):
			t.Result = Unchanged
		default:
			for _, direction := range directions {
				t.Findings = append(t.Findings, check(old, current, direction)...)
			}
		}
		slices.SortStableFunc(t.Findings, func(a, b Finding) int { return cmp.Compare(a.Path, b.Path) })
		for _, f := range t.Findings {
			if t.Result != Breaking {
				t.Result = f.Result
			}
		}
		types = append(types, t)
	}
	return types
}

func keys[V any](a, b map[string]V) []string {
	all := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(all)
	return slices.Compact(all)
}
