package consumer

import (
	"errors"
	"time"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/internal/backlog/failure"
)

// Class says why an event could not be applied; it is the value of a dead letter's class header and of
// the metric's label.
type Class string

// The classes of failures.
const (
	ClassRetriable   Class = "retriable"   // an ordinary error, until no attempt was left
	ClassPermanent   Class = "permanent"   // an error marked by Permanent, a refused type, or an event that Options.Fence refuses
	ClassPanic       Class = "panic"       // the handler panicked
	ClassUndecodable Class = "undecodable" // the payload does not fit the handler's type
	ClassNoID        Class = "no-id"       // the record has no event id, or one that does not fit the inbox
	ClassBehind      Class = "behind"      // an earlier event of its key is parked
)

// Permanent marks an error that no retry can help, so that the event is dead-lettered at once. Permanent(nil) is nil.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	return classify(ClassPermanent, err)
}

// IsPermanent reports whether an error in the chain says that a retry cannot help.
func IsPermanent(err error) bool {
	class := classOf(err)
	return class != ClassRetriable && class != ClassPanic
}

// RetryAfter makes the consumer roll back and try the event again after at least delay, for example when another service
// asks for a pause. This uses no attempt, so it can go on for ever. Later events of the key wait, and other keys continue.
// The delay is kept in memory: after a restart or a rebalance, the event is tried at once. reason may be nil.
func RetryAfter(delay time.Duration, reason error) error {
	const shortest = 10 * time.Millisecond
	return &failure.RetryAfter{Delay: max(delay, shortest), Reason: reason}
}

func classify(class Class, err error) error {
	return &failure.Classified{Class: string(class), Err: err}
}

// classOf returns the class of an event's failure: retriable unless something says otherwise.
func classOf(err error) Class {
	var c *failure.Classified
	switch {
	case errors.As(err, &c):
		return Class(c.Class)
	case errors.Is(err, inbox.ErrNoEventID), errors.Is(err, inbox.ErrEventID):
		return ClassNoID
	case inbox.Refused(err):
		return ClassPermanent
	}
	return ClassRetriable
}
