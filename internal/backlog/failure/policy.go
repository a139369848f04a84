// Package failure decides what a consumer's failed attempt means for its event. It does no I/O and reads no clock.
//
// An error rarely proves whose fault it is, so both wrong answers must be cheap. An event waits without limit only for a
// fault that any event would meet. Where either side can be the cause, it waits for a bounded time. Everything else uses
// an attempt, and so ends in a dead letter that an operator can replay.
package failure

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/postrider/postrider/internal/base/refusal"
	"github.com/postrider/postrider/internal/position"
	"github.com/postrider/postrider/outbox"
)

// These errors say why the consumer has ended an attempt's context.
var (
	ErrHandlerTimeout = errors.New("handler ran longer than Options.HandlerTimeout")
	ErrPoolFull       = errors.New("the connection pool is full")
	ErrSilent         = errors.New("no answer from the database")
	ErrHeldUp         = errors.New("an event has held up the other keys of its batch")
)

// ErrRestarting ends an attempt before its handler, because the database did not answer since the event was taken.
var ErrRestarting = errors.New("the partition is starting again")

// ErrOtherServer ends an attempt that has not reached the server of the last checkpoint.
var ErrOtherServer = fmt.Errorf("%w, because another database server has answered", ErrRestarting)

// SetupError is a mistake in the program that would fail every event. A handler that returns it stops the consumer, and the
// event stays where it is.
type SetupError struct{ Reason string }

func (e *SetupError) Error() string { return e.Reason }

// Classified is an error that is known to be the event's, whatever it wraps.
type Classified struct {
	Class string // A consumer.Class.
	Err   error
	Stack string // Only a panic has one.

	PanicType, PanicPlace string
}

func (e *Classified) Error() string { return e.Err.Error() }
func (e *Classified) Unwrap() error { return e.Err }

// RetryAfter is a handler's request for a later try. Reason may be nil.
type RetryAfter struct {
	Delay  time.Duration
	Reason error
}

func (e *RetryAfter) Unwrap() error { return e.Reason }

func (e *RetryAfter) Error() string {
	if e.Reason == nil {
		return fmt.Sprint("retry after ", e.Delay)
	}
	return fmt.Sprintf("retry after %s: %v", e.Delay, e.Reason)
}

// Phase is what the consumer is doing in an attempt.
type Phase int

// The phases.
const (
	Begin   Phase = iota // It waits for a connection, and for the first answer on it.
	Own                  // It runs one of its own statements.
	Handler              // It runs the user's handler.
	Commit               // It has sent COMMIT, alone or in a pipeline.
	Startup              // It checks its tables before it reads any event.
)

// Attempt holds the facts about an attempt that has ended. Err is nil if it succeeded.
type Attempt struct {
	Dialect      outbox.Dialect
	Phase        Phase
	Err          error
	Disconnected bool // The ROLLBACK failed too or, at startup, a ping did.
}

// History is what an event's earlier failures contribute to a decision. A new event has the zero value.
type History struct {
	GraceSince  time.Time // The first failure that either side could have caused.
	Disconnects int       // How often in a row its handler or its COMMIT has lost the connection.
}

// Action is what the consumer does about a failure. Only Fail uses an attempt.
type Action string

// The actions.
const (
	Fail    Action = "fail"    // Retry the event while it has attempts, and then give it up.
	Wait    Action = "wait"    // Report the database, and try again.
	Grace   Action = "grace"   // The same, but only until the grace period ends.
	Delay   Action = "delay"   // Try again when the handler has asked for it.
	Requeue Action = "requeue" // Nothing has failed, but the pool had no connection, or the partition is starting again.
	Stop    Action = "stop"    // The program is wrong, so stop the consumer.
)

// maxDisconnects is a limit because some statements make the server hang up every time.
const maxDisconnects = 10

// Decide returns the action for a failed attempt, and the event's new history. A negative grace period never ends.
func Decide(a Attempt, h History, now time.Time, grace time.Duration) (Action, History) {
	switch {
	case errors.As(a.Err, new(*SetupError)):
		return Stop, h
	case errors.As(a.Err, new(*Classified)), refusal.Is(a.Err):
		return Fail, h
	case errors.As(a.Err, new(*RetryAfter)):
		return Delay, History{}
	case errors.Is(a.Err, ErrPoolFull), errors.Is(a.Err, ErrRestarting):
		return Requeue, h
	}
	// Only RetryAfter restarts the grace period. An event whose errors alternate could otherwise wait for ever.
	switch a.cause() {
	case database, readOnly, privilege:
		return Wait, h
	case disconnect:
		if h.Disconnects++; h.Disconnects <= maxDisconnects {
			return Wait, h
		}
		return Fail, h
	case either:
		if h.GraceSince.IsZero() {
			h.GraceSince = now
		}
		if grace < 0 || now.Sub(h.GraceSince) < grace {
			return Grace, History{GraceSince: h.GraceSince}
		}
	}
	return Fail, History{GraceSince: h.GraceSince}
}

// cause combines what the server has said with the phase. The first line that matches decides.
func (a Attempt) cause() cause {
	is := func(target error) bool { return errors.Is(a.Err, target) }
	stated := statedCause(a.Dialect, a.Err)
	lost := a.Disconnected || is(ErrSilent) || is(driver.ErrBadConn) || is(sql.ErrConnDone)
	switch {
	case a.Phase == Startup && !lost && (stated == unstated || stated == event || stated == privilege):
		return event // Waiting does not fix a table that was set up wrongly.
	case a.Phase != Handler && (is(sql.ErrTxDone) || Aborted(a.Err)):
		return event // The handler has ended the transaction, or has hidden an error.
	case a.Phase != Handler && a.Phase != Commit, a.Phase == Commit && is(ErrSilent):
		return database
	case stated != unstated:
		return stated
	case !lost && a.Phase == Handler: // A COMMIT without an answer from the server has lost its connection.
		return event
	case is(ErrHandlerTimeout): // Drivers close the connection to interrupt a statement.
		return either
	case is(context.DeadlineExceeded): // The handler has set this deadline itself.
		return event
	case is(os.ErrDeadlineExceeded): // The driver's read timeout is a statement timeout on the client's side.
		return either
	}
	return disconnect
}

// Reduced applies Reduce to an error that the user's code can have caused, or Conceal if that code has seen decrypted fields.
func (a Attempt) Reduced(decrypted bool) Attempt {
	if handlers := a.Phase == Handler || errors.As(a.Err, new(*Classified)); handlers && decrypted {
		a.Err = Conceal(a.Err)
	} else if handlers || a.Phase == Commit {
		a.Err = Reduce(a.Err)
	}
	return a
}

// SuggestsFailover reports whether the pool's other connections may lead to a former primary too.
func (a Attempt) SuggestsFailover() bool {
	return errors.Is(a.Err, ErrSilent) || errors.Is(a.Err, ErrOtherServer) || statedCause(a.Dialect, a.Err) == readOnly
}

// Unanswered reports whether the consumer's own work has found the database gone, read-only or without its tables, after
// which it may have lost its last effects. A database that is only busy or locked has answered.
func (a Attempt) Unanswered() bool {
	is := func(target error) bool { return errors.Is(a.Err, target) }
	if is(ErrOtherServer) || is(position.ErrLoading) {
		return true
	} else if a.Err == nil || a.Phase > Own || is(ErrHeldUp) || is(context.Canceled) {
		return false
	}
	action, _ := Decide(a, History{}, time.Time{}, 0)
	switch stated := statedCause(a.Dialect, a.Err); {
	case action != Wait:
		return false
	case stated == disconnect, stated == readOnly, isAbsent(a.Err):
		return true
	case stated != unstated:
		return false
	case is(ErrSilent): // A file is never silent, only locked.
		return a.Dialect != outbox.SQLite
	}
	return a.Phase == Begin || a.Disconnected || is(driver.ErrBadConn) || is(sql.ErrConnDone) || errors.As(a.Err, new(*net.OpError))
}

// MayHaveCommitted reports whether a failed attempt has sent a COMMIT that the server did not clearly refuse.
func (a Attempt) MayHaveCommitted() bool {
	return a.Phase == Commit && statedCause(a.Dialect, a.Err) != event
}
