// Package diagnosis describes a problem as a value, so that no caller has to parse its message.
package diagnosis

import (
	"cmp"
	"errors"
	"strings"
)

// Severity decides how a diagnosis is logged, and whether it fails postrider doctor.
type Severity int

// The severities.
const (
	Fact  Severity = iota // It is logged as a notice, and doctor omits it.
	Slow                  // It is logged as a notice, and fails doctor.
	Risk                  // It is logged as a warning, and doctor notes it.
	Fault                 // It is logged as a warning, and fails doctor.
)

// Diagnosis is something that was found, and what to do about it.
type Diagnosis struct {
	ID       string // This is the id of doctor's finding.
	Severity Severity
	Cause    string
	Steps    []string
	Lead     string // This stands between the cause and the steps in the message. The default is "; ".
	Err      error
}

// New returns an error with a cause and one remedy.
func New(cause, step string) error { return &Diagnosis{Cause: cause, Steps: []string{step}} }

// Error returns the message.
func (d *Diagnosis) Error() string { return d.Cause + d.remedy() }

func (d *Diagnosis) remedy() string {
	if len(d.Steps) == 0 {
		return ""
	}
	// Later steps are SQL comments, so that a statement can be pasted with the rest of its line.
	return cmp.Or(d.Lead, "; ") + strings.Join(d.Steps, "; -- ")
}

// Unwrap returns the error that was diagnosed, if there is one.
func (d *Diagnosis) Unwrap() error { return d.Err }

// Fix returns the steps, one in each line.
func (d *Diagnosis) Fix() string { return strings.Join(d.Steps, "\n") }

// Split returns the cause of an error, with whatever its callers put before it, and the fix if it has one.
func Split(err error) (cause, fix string) {
	var d *Diagnosis
	if !errors.As(err, &d) {
		return err.Error(), ""
	}
	return strings.TrimSuffix(err.Error(), d.remedy()), d.Fix()
}
