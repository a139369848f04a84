package consumer

import (
	"errors"
	"fmt"
	"time"

	"github.com/postrider/postrider/inbox"
)

// Class says why an event could not be applied; it is the value of a dead letter's class header and of
// the metric's label.
type Class string

// The classes of failures.
const (
	ClassRetriable   Class = "retriable"   // the handler's error, as often as attempts are given
	ClassPermanent   Class = "permanent"   // an error marked by Permanent, an unknown type, or one that the fence refuses
	ClassPanic       Class = "panic"       // the handler panicked
	ClassUndecodable Class = "undecodable" // the payload does not fit the handler's type
	ClassNoID        Class = "no-id"       // the record has no event id, or one that cannot be noted
	ClassBehind      Class = "behind"      // an earlier event of its key is parked
)

// Permanent marks an error as one that a retry cannot help: the event goes to the dead letters at
// once. Permanent(nil) is nil.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	return &classed{class: ClassPermanent, err: err}
}

// IsPermanent reports whether an error in the chain says that a retry cannot help.
func IsPermanent(err error) bool {
	switch classOf(err) {
	case ClassRetriable, ClassPanic:
		return false
	}
	return true
}

// RetryAfter makes the consumer roll back and try the event again after at least delay, for example when another service
// asks for a pause. This uses no attempt, so it can go on for ever. Later events of the key wait, and other keys continue.
// The delay is kept in memory: after a restart or a rebalance, the event is tried at once. reason may be nil.
func RetryAfter(delay time.Duration, reason error) error {
	const shortest = 10 * time.Millisecond
	return &laterError{max(delay, shortest), reason}
}

type laterError struct {
	delay time.Duration
	err   error
}

func (e *laterError) Unwrap() error { return e.err }

func (e *laterError) Error() string {
	if e.err == nil {
		return fmt.Sprint("retry after ", e.delay)
	}
	return fmt.Sprintf("retry after %s: %v", e.delay, e.err)
}

// classed is an error with its class.
type classed struct {
	class Class
	err   error
	stack string // of a panic
}

func (e *classed) Error() string { return e.err.Error() }
func (e *classed) Unwrap() error { return e.err }

// classOf returns the class of an event's failure: retriable unless something says otherwise.
func classOf(err error) Class {
	var c *classed
	switch {
	case errors.As(err, &c):
		return c.class
	case errors.Is(err, inbox.ErrNoEventID), errors.Is(err, inbox.ErrEventID):
		return ClassNoID
	case inbox.Refused(err):
		return ClassPermanent
	}
	return ClassRetriable
}

// stackOf returns the stack of a panic, "" of another error.
func stackOf(err error) string {
	var c *classed
	if errors.As(err, &c) {
		return c.stack
	}
	return ""
}

// troubleError is the database's or the transaction's trouble and not the event's: it costs no attempt.
type troubleError struct{ err error }

func (e *troubleError) Error() string { return e.err.Error() }
func (e *troubleError) Unwrap() error { return e.err }

func trouble(verb string, err error) error { return &troubleError{fmt.Errorf("%s: %w", verb, err)} }
