// Package cdc defines what the relay needs from a database's change log. Packages postgres/pgwal and mysql/binlog
// implement it. It knows nothing of Kafka.
package cdc

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
)

// Options selects the table whose inserts are read.
type Options struct {
	URL    string // database.url; never logged
	Name   string // outbox.name, from which slot and publication names derive
	Table  event.Table
	Logger *slog.Logger
	// Started says that the table has a position, whose slot may be named after a former outbox.name.
	Started bool
}

// Position is a point in the log to resume after. It is stored in Kafka, so its JSON form is permanent.
type Position struct {
	// Log is a transaction boundary, in a form that only the reader interprets.
	Log string `json:"log"`
	// Ordinal counts the events after that boundary that are already done.
	Ordinal int64 `json:"ordinal,omitempty"`
	// Table is what the reader knew about the table at this point, so that it notices renames and new partitions.
	// It is empty in positions of 66410a9, which ignores it.
	Table string `json:"table,omitempty"`
}

// Change is one committed insert.
type Change struct {
	Event *event.Event // with Malformed set if the row cannot become a record
	After Position     // resumes right after this event; the same each time the event is read
	Sent  SentTime
	// Written is the later of the row's updated_at and its commit, if the event has a NotBefore. Its delay counts from then.
	Written time.Time
	// Recreated is when this row was inserted, if it is the first since the table was dropped and created again.
	Recreated time.Time
}

// Batch is a run of changes in commit order. It may end inside a transaction.
type Batch struct {
	Changes []Change
	After   Position // at or past the last change; it also advances while the outbox is idle
	// CaughtUp means that everything committed before the stream was opened has now been returned.
	CaughtUp bool
	// Behind means that the reader has fallen behind the writers, if it can tell.
	Behind bool
	// More means that further changes are ready, for which the batch had no room.
	More bool
}

// ErrPositionLost means that the log no longer holds a position, or is not the log that it came from.
var ErrPositionLost = errors.New("log position lost")

// Gap is an ErrPositionLost after which the log can still be read: events may have reached the table without
// appearing in it. It is stored in Kafka, so its JSON form is permanent.
type Gap struct {
	Reason string `json:"reason"`
	Fix    string `json:"fix,omitempty"` // what to do before accepting it
	At     string `json:"at,omitempty"`  // for Log.Accept
}

func (g *Gap) Error() string { return g.Reason }

// Is makes errors.Is find ErrPositionLost.
func (*Gap) Is(target error) bool { return target == ErrPositionLost }

// Log is the change log of one table. A missing setting or privilege is a Diagnosis whose Fix corrects it.
type Log interface {
	// Check verifies settings and privileges for Watch, or for Init and Open if durable. It creates nothing.
	Check(ctx context.Context, durable bool) error
	// Watch follows a disposable stream until ctx ends or the stream fails. It calls ready once it is streaming,
	// and committed after each transaction that inserted into the table.
	Watch(ctx context.Context, ready, committed func()) error
	// Init starts retaining the log, in place of any earlier slot, and returns its current end. If snapshot is not
	// nil, it receives the rows committed before that position, in bounded batches and the best order available.
	Init(ctx context.Context, snapshot func([]*event.Event) error) (Position, error)
	// Open resumes after a position. The caller is the leader: a former leader's connection is displaced.
	Open(ctx context.Context, after Position) (Stream, error)
	// Accept returns the same point in the log as a position from which reading passes the gap.
	Accept(ctx context.Context, at Position, gap *Gap) (Position, error)

	// PreviewSnapshot visits the rows that Init would pass to its snapshot. It needs only SELECT and creates nothing.
	PreviewSnapshot(ctx context.Context, visit func(*event.Event) error) error
	// Waiting returns what an Init of any process is waiting for now, or nil.
	Waiting(ctx context.Context) (*Wait, error)
	// Retained returns the position that the server keeps itself, if it has one and every unpublished event follows it.
	// published is the last position that Kafka has, and earlier is one that the relay has passed. Either may be nil.
	Retained(ctx context.Context, published, earlier *Position) (*Position, error)
	// Lag reports how far a position is behind. It changes nothing.
	Lag(ctx context.Context, at Position) (Lag, error)
	// Barrier returns a test for positions that are past everything committed so far.
	Barrier(ctx context.Context) (passed func(Position) bool, err error)
	// Drop stops retaining the log.
	Drop(ctx context.Context) error
	Close() error
}

// Wait describes an Init that is held up.
type Wait struct {
	What     string        // the step
	Obstacle string        // the cause, then each remedy on its own line
	Age      time.Duration // it has waited no longer than this; 0 if unknown
}

// Stream reads ahead within a bounded buffer, and keeps its connection alive while Next is not called.
type Stream interface {
	// Next returns what is buffered, up to the limits, as soon as there is a change, and otherwise within a second.
	// Anything that cannot be decoded is an error.
	Next(ctx context.Context, maxEvents int, maxBytes int64) (Batch, error)
	// Confirm lets the database discard the log before a position. It may be called during Next.
	Confirm(Position)
	Close() error
}

// Lag describes a position relative to the log.
type Lag struct {
	Slot          string // empty where the database has no slots
	BehindBytes   int64
	RetainedBytes int64
	Obstacle      string // what keeps any reader from advancing, and the remedy; "" if nothing is known to

	Promoted bool // the position is from the server that this one has replaced
	Foreign  bool // it follows a table of another name that still exists, from which this one was copied
}
