package event

import (
	"context"
	"fmt"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

// Class says what caused a failure, and so whether it uses an attempt.
type Class string

// The classes of failures.
const (
	// ClassRetriable is a rejection of this record that may be temporary. It uses an attempt.
	ClassRetriable Class = "retriable"
	// ClassPermanent is a rejection of this record that cannot change. The event is DEAD at once.
	ClassPermanent Class = "permanent"
	// ClassUnavailable is an outage of the cluster, the network or one destination. It uses no attempt, however long it
	// lasts.
	ClassUnavailable Class = "unavailable"
	// ClassRelay is an error in this relay's own setup (authentication, a cluster ACL, protocol version). It uses no
	// attempt either, but lasts until an operator fixes it.
	ClassRelay Class = "relay"
	// ClassHeld marks a record that the sink did not send because an earlier record of its key was
	// refused. The event goes back unsent, nothing is counted.
	ClassHeld Class = "held"
	// ClassFenced marks a record whose lane went to another relay before it was committed. That relay
	// sends the event: nothing is counted, written or waited for.
	ClassFenced Class = "fenced"
)

// Failure is a sink's account of a record that was not acknowledged. Its text never holds payload,
// key or header values.
type Failure struct {
	Class Class
	Code  string         // the Kafka error name, e.g. MESSAGE_TOO_LARGE, or a name of our own for local checks
	Text  string         // one sentence of facts: topic, sizes, limits
	Hint  diagnosis.Text // the next step for an operator; may be empty
	Grace time.Duration  // for ClassPermanent: give up only after the event has failed this way for so long; 0 at once
}

// Error is the form kept in last_error and in logs.
func (f *Failure) Error() string { return f.Message().String() }

// Message is Error with the steps of the hint.
func (f *Failure) Message() diagnosis.Text {
	message := diagnosis.Say(fmt.Sprintf("[%s] %s: %s", f.Class, f.Code, f.Text))
	if f.Hint == nil {
		return message
	}
	return message.Say(" (").Then(f.Hint).Say(")")
}

// Result is what became of one record: a receipt, or a failure.
type Result struct {
	Receipt Receipt
	Failure *Failure // nil: acknowledged by all in-sync replicas
	// Marked may be set for a record with a Row. It is called once, when the table shows the outcome or when it never
	// will because the row had changed. Until then the sink keeps its progress record of the event.
	Marked func()
}

// Outcome is what the Store writes to one row. State is StateSent, StateFailed, StateDead, or
// StateNew for an event that goes back unsent (attempts unchanged).
type Outcome struct {
	Row     RowID
	EventID string // the mark applies only while the row is this event's
	Tag     string // as read; if set, the mark applies only while the row has it
	Claim   string // as read; the mark applies only while the row still carries it
	From    State  // the state as read; the mark applies only while the row is still in it
	State   State

	Receipt    Receipt       // StateSent
	Attempt    bool          // StateFailed, StateDead: add one to retry_count
	RetryAfter time.Duration // StateFailed: next_retry_at = database clock + this
	LastError  string        // StateFailed, StateDead
}

// Sink is one flow's way to Kafka.
type Sink interface {
	Writer
	// Transactional reports whether each Write is a Kafka transaction. A crash then repeats no event, so more may be in flight.
	Transactional() bool
	// NextWriteBytes returns how many bytes the next Write should hold, so that a quota or a slow link does not make it time out.
	// last is the size of the Write since the previous call, or 0 if there was none. Larger Writes are still accepted.
	NextWriteBytes(last int64) int64
	// ThrottledSince reports whether a quota has paused any of the relay's clients after a time.
	ThrottledSince(at time.Time) bool
}

// Writer brings records to Kafka.
type Writer interface {
	// Write hands records over in order and calls report exactly once for each, from any goroutine,
	// possibly after Write has returned. It returns when all are reported, or earlier once what is left
	// has waited longer than the sink's timeout (an unavailable destination must not hold up
	// the others): the rest is reported when its result is known, never guessed.
	//
	// The memory of a record is the caller's again once it is reported: the sink does not look at recs[i] after
	// report(i, …).
	//
	// Records of one key reach their partition in the order given. When a record is refused, later
	// records of its key that were already handed over are not written: they are reported as ClassHeld.
	// Records for a partition that still owes an answer from an earlier Write are reported at once as
	// ClassUnavailable. Whether it owes one is asked once a Write: were it to answer between two records
	// of a key, the second would be written without the first.
	//
	// When ctx ends, Write returns; records whose fate is unknown stay unreported until Close.
	Write(ctx context.Context, recs []Record, report func(i int, r Result))
	// Close waits for outstanding answers until ctx ends, then drops what is left: after it has
	// returned, report is not called again and nothing more is written to Kafka.
	Close(ctx context.Context) error
}

// CodePartitionBusy is the Failure.Code of a record for a partition that has not responded to an earlier write. The
// event was not sent, and waits in memory for that response.
const CodePartitionBusy = "PARTITION_BUSY"
