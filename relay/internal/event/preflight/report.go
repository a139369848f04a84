// Package preflight runs startup checks, either up to the first failure or all of them for a report.
package preflight

import (
	"cmp"
	"slices"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/text/advice"
)

// Finding is one observation. Its JSON form and its ids are public.
type Finding struct {
	ID       string           `json:"id"`
	Cause    string           `json:"cause"`
	Evidence diagnosis.Text   `json:"evidence"`
	Fix      []diagnosis.Text `json:"fix"`
	Warning  bool             `json:"warning,omitempty"` // The note is a risk that deserves action.
	Topic    string           `json:"-"`                 // The finding is about this topic.
}

// Skipped is a check, or a family such as "events.*", that could not run in full.
type Skipped struct {
	ID     string         `json:"id"`
	Reason diagnosis.Text `json:"reason"`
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
func (r *Report) Add(id, evidence string, fix diagnosis.Text) {
	if !slices.ContainsFunc(r.Findings, func(f Finding) bool { return f.Evidence.String() == evidence }) {
		r.Findings = append(r.Findings, newFinding(id, diagnosis.Say(evidence), fix))
	}
}

// AddTopic records a problem of a topic.
func (r *Report) AddTopic(id, topic, problem string, fix diagnosis.Text) {
	next := len(r.Findings)
	if r.Add(id, "topic "+topic+": "+problem, fix); len(r.Findings) > next {
		r.Findings[next].Topic = topic
	}
}

// Note records a fact that needs no action.
func (r *Report) Note(id string, evidence diagnosis.Text) {
	r.Notes = append(r.Notes, newFinding(id, evidence, nil))
}

// Warn records a risk as a note, so that a set-up that works still passes.
func (r *Report) Warn(id, evidence string, fix diagnosis.Text) {
	f := newFinding(id, diagnosis.Say(evidence), fix)
	f.Warning = true
	r.Notes = append(r.Notes, f)
}

// Diagnose files diagnoses under their ids, by their severity.
func (r *Report) Diagnose(found ...*diagnosis.Diagnosis) {
	for _, d := range found {
		switch d.Severity {
		case diagnosis.Fact:
		case diagnosis.Risk:
			r.Note(d.ID, d.Message())
		case diagnosis.Slow, diagnosis.Fault:
			r.Add(d.ID, d.Cause(), d.Fix)
		case diagnosis.RefusesStart, diagnosis.RefusesFirstStart:
			r.Add(d.ID, Describe(d), d.Fix)
		}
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

func newFinding(id string, evidence, fix diagnosis.Text) Finding {
	return Finding{ID: id, Evidence: evidence, Fix: advice.Lines(fix)}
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
func (r *Report) Skip(reason diagnosis.Text, ids ...string) {
	for _, id := range ids {
		if !slices.ContainsFunc(r.Skipped, func(s Skipped) bool { return s.ID == id && s.Reason.String() == reason.String() }) {
			r.Skipped = append(r.Skipped, Skipped{id, reason})
		}
	}
}

// Record files a Diagnosis as a finding and any other error as a check that could not run.
// It reports whether the check passed.
func (r *Report) Record(id string, err error) bool {
	if setup := diagnosis.As(err); setup != nil {
		r.Unreachable = r.Unreachable || setup.Kind == diagnosis.Unreachable
		found := *setup
		found.ID = cmp.Or(found.ID, id)
		r.Diagnose(&found)
	} else if err != nil {
		r.Failed = true
		r.Skip(diagnosis.Message(err), id)
	}
	return err == nil
}
