// Package preflight runs startup checks, either up to the first failure or all of them for a report.
package preflight

import (
	"slices"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/text/advice"
)

// Finding is one observation. Its JSON form and its ids are public.
type Finding struct {
	ID       string   `json:"id"`
	Cause    string   `json:"cause"`
	Evidence string   `json:"evidence"`
	Fix      []string `json:"fix"`
	Warning  bool     `json:"warning,omitempty"` // The note is a risk that deserves action.
	Topic    string   `json:"-"`                 // The finding is about this topic.
}

// Skipped is a check, or a family such as "events.*", that could not run in full.
type Skipped struct {
	ID     string `json:"id"`
	Reason string `json:"reason"`
}

// Report collects the results of checks. It is not safe for concurrent use.
type Report struct {
	Findings []Finding `json:"findings"`
	Notes    []Finding `json:"notes"` // do not affect the exit code
	Skipped  []Skipped `json:"skipped"`

	Unreachable bool `json:"-"` // a server did not respond
	Failed      bool `json:"-"` // a check ended with an unexpected error

	Stopped []string `json:"-"` // These consumer groups are not running, and events wait for them.
}

// NewReport returns a report whose lists encode as empty arrays.
func NewReport() *Report {
	return &Report{Findings: []Finding{}, Notes: []Finding{}, Skipped: []Skipped{}}
}

// Add records a problem once. fix has one step per line.
func (r *Report) Add(id, evidence, fix string) {
	if !slices.ContainsFunc(r.Findings, func(f Finding) bool { return f.Evidence == evidence }) {
		r.Findings = append(r.Findings, newFinding(id, evidence, fix))
	}
}

// AddTopic records a problem of a topic.
func (r *Report) AddTopic(id, topic, problem, fix string) {
	next := len(r.Findings)
	if r.Add(id, "topic "+topic+": "+problem, fix); len(r.Findings) > next {
		r.Findings[next].Topic = topic
	}
}

// Note records a fact that needs no action.
func (r *Report) Note(id, evidence string) { r.Notes = append(r.Notes, newFinding(id, evidence, "")) }

// Warn records a risk as a note, so that a set-up that works still passes.
func (r *Report) Warn(id, evidence, fix string) {
	f := newFinding(id, evidence, fix)
	f.Warning = true
	r.Notes = append(r.Notes, f)
}

// Diagnose files a diagnosis by its severity.
func (r *Report) Diagnose(d *diagnosis.Diagnosis) {
	switch d.Severity {
	case diagnosis.Fact:
	case diagnosis.Risk:
		r.Note(d.ID, d.Error())
	case diagnosis.Slow, diagnosis.Fault:
		r.Add(d.ID, d.Cause, d.Fix())
	}
}

// Warnings returns the notes that are shown as fully as findings.
func (r *Report) Warnings() []Finding {
	return slices.DeleteFunc(slices.Clone(r.Notes), func(n Finding) bool { return !n.Warning })
}

// Remarks returns the notes that are not warnings.
func (r *Report) Remarks() []Finding {
	return slices.DeleteFunc(slices.Clone(r.Notes), func(n Finding) bool { return n.Warning })
}

func newFinding(id, evidence, fix string) Finding {
	return Finding{ID: id, Evidence: evidence, Fix: advice.Steps(fix)}
}

// Complete completes the suggested commands. Notes and skipped checks have theirs within the text.
func (r *Report) Complete(in advice.Invocation) {
	for _, f := range slices.Concat(r.Findings, r.Notes) {
		for i, step := range f.Fix {
			f.Fix[i] = in.Complete(step)
		}
	}
	for i, n := range r.Notes {
		r.Notes[i].Evidence = advice.EndSQL(in.Complete(n.Evidence))
	}
	for i, s := range r.Skipped {
		r.Skipped[i].Reason = advice.EndSQL(in.Complete(s.Reason))
	}
}

// Skip records checks that could not run.
func (r *Report) Skip(reason string, ids ...string) {
	for _, id := range ids {
		if s := (Skipped{ID: id, Reason: reason}); !slices.Contains(r.Skipped, s) {
			r.Skipped = append(r.Skipped, s)
		}
	}
}

// Record files a *event.SetupError as a finding and any other error as a check that could not run.
// It reports whether the check passed.
func (r *Report) Record(id string, err error) bool {
	if setup := event.AsSetup(err); setup != nil {
		r.Unreachable = r.Unreachable || setup.Kind == event.SetupUnreachable
		r.Add(id, setup.Thing+": "+setup.Reason, setup.Fix)
	} else if err != nil {
		r.Failed = true
		r.Skip(err.Error(), id)
	}
	return err == nil
}
