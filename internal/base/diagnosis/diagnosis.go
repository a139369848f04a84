// Package diagnosis describes a problem as a value, so that no caller has to parse its message.
package diagnosis

import (
	"cmp"
	"errors"
	"slices"
	"strings"
)

// Kind sorts problems by the exit code that they lead to. The zero value states none.
type Kind int

// The kinds. Their values are the exit codes.
const (
	Usage       Kind = 2 // The configuration or the table cannot work as it is.
	NotFound    Kind = 4 // A named thing does not exist.
	Conflict    Kind = 5 // Something else is in the way.
	Unreachable Kind = 6 // A server does not answer, which is worth waiting for.
	Permission  Kind = 7 // A privilege or ACL is missing.
)

// Severity decides how a diagnosis is logged, whether it fails postrider doctor, and whether a relay starts despite it.
type Severity int

// The severities.
const (
	Fault Severity = iota // It is logged as a warning, and fails doctor.
	Risk                  // It is logged as a warning, and doctor notes it.
	Slow                  // It is logged as a notice, and fails doctor.
	Fact                  // It is logged as a notice, and doctor omits it.

	// These stop only a relay, so that the commands still work.
	RefusesStart
	RefusesFirstStart // A refusal would change nothing for an outbox that already runs.
)

// Diagnosis is something that was found, and what to do about it. It is the one type of problem that a check returns.
type Diagnosis struct {
	ID       string // This is the id of doctor's finding. The default is that of the check.
	Kind     Kind
	Severity Severity
	Thing    string // It is what has the problem, such as a table, a setting or a flag.
	Topic    string // It is set if Thing is a topic that was inspected.
	Reason   string
	Lead     string // This stands between the reason and the fix in the message. The default is "; ".
	Fix      Text
	Err      error // It is redacted, and may be nil.
}

// New returns a problem of this kind. Say, Run, SQL and Then add its fix:
//
//	diagnosis.NotFound.New("table "+name, "does not exist").Say("create it: ").Run("postrider schema apply")
func (k Kind) New(thing, reason string) *Diagnosis {
	return &Diagnosis{Kind: k, Thing: thing, Reason: reason}
}

// New returns an error that names no thing, for a caller that does. See Split.
func New(reason, fix string) error { return &Diagnosis{Reason: reason, Fix: Say(fix)} }

// Say adds prose to the fix.
func (d *Diagnosis) Say(prose string) *Diagnosis { return d.Then(Say(prose)) }

// Run adds a command to the fix.
func (d *Diagnosis) Run(command string) *Diagnosis { return d.Then(Run(command)) }

// SQL adds a statement to the fix.
func (d *Diagnosis) SQL(statement string) *Diagnosis { return d.Then(SQL(statement)) }

// Then adds steps to the fix.
func (d *Diagnosis) Then(fix Text) *Diagnosis {
	d.Fix = d.Fix.Then(fix)
	return d
}

// Wrap sets Err.
func (d *Diagnosis) Wrap(err error) *Diagnosis {
	d.Err = err
	return d
}

// Unwrap returns the error that was diagnosed, if there is one.
func (d *Diagnosis) Unwrap() error { return d.Err }

// Cause returns the message without the fix.
func (d *Diagnosis) Cause() string {
	if d.Thing == "" {
		return d.Reason
	}
	return d.Thing + ": " + d.Reason
}

// Error returns Message as a string.
func (d *Diagnosis) Error() string { return d.Message().String() }

// Message returns the cause and the remedies in one line.
func (d *Diagnosis) Message() Text {
	message, separator := Say(d.Cause()), cmp.Or(d.Lead, "; ")
	if d.Fix == nil {
		return message
	}
	for _, line := range d.Fix.Split("\n") {
		message = message.Say(separator).Then(line)
		switch {
		case strings.HasSuffix(line.String(), ";"):
			separator = " "
		case d.Thing == "" && line.Begins(Statement): // A table's warning can be pasted with the rest of its line.
			separator = "; -- "
		default:
			separator = "; "
		}
	}
	return message
}

// Message returns the message of any error, in which the diagnoses that it wraps keep their steps.
func Message(err error) Text { return restore(Say(err.Error()), err) }

func restore(message Text, err error) Text {
	if e, ok := err.(interface{ Message() Text }); ok {
		if own := e.Message(); slices.ContainsFunc(own, func(s Step) bool { return s.Form != Prose }) {
			parts := message.Split(own.String())
			message = parts[0]
			for _, part := range parts[1:] {
				message = message.Then(own).Then(part)
			}
		}
	}
	for _, inner := range Wrapped(err) {
		message = restore(message, inner)
	}
	return message
}

// Opaque returns an error that has err's message with its steps, and hides everything else of it.
func Opaque(err error) error { return &opaque{Message(err)} }

type opaque struct{ message Text }

func (o *opaque) Error() string { return o.message.String() }
func (o *opaque) Message() Text { return o.message }

// Wrapped returns the errors that err wraps directly.
func Wrapped(err error) []error {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		return joined.Unwrap()
	}
	if inner := errors.Unwrap(err); inner != nil {
		return []error{inner}
	}
	return nil
}

// As returns the first Diagnosis in err's tree that has a kind or a thing, or nil. One with neither, such as a library's,
// only keeps the steps of its message, and counts as an ordinary error.
func As(err error) *Diagnosis {
	var d *Diagnosis
	if errors.As(err, &d) && d.Kind == 0 && d.Thing == "" {
		return As(d.Err)
	}
	return d
}

// Split returns the cause of an error, with whatever its callers put before it, and the fix if it has one.
func Split(err error) (cause string, fix Text) {
	var d *Diagnosis
	if !errors.As(err, &d) {
		return err.Error(), nil
	}
	return strings.TrimSuffix(err.Error(), d.Error()[len(d.Cause()):]), d.Fix
}
