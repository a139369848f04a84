// Package logrelay publishes events straight from a change log, for after_send: leave. Events that Kafka rejects, and
// later events of their keys, go to the parked table, which an ordinary relay serves. See relay/PROTOCOL.md.
package logrelay

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/record"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/task"
	"github.com/postrider/postrider/relay/internal/task/attempts"
	"github.com/postrider/postrider/relay/internal/text/advice"
)

// Parked is the table of events that could not be published straight from the log.
type Parked interface {
	// State returns the sequence number and start position of the last Park that took effect.
	State(ctx context.Context) (seq int64, start string, err error)
	// Park atomically stores seq and the changes' events, without a start. It has no effect unless seq exceeds the stored one.
	Park(ctx context.Context, seq int64, changes []cdc.Change) error
	// Snapshot is Park for what fill adds and returns. Those rows were in the table before, and so may have a state already.
	Snapshot(ctx context.Context, seq int64, fill func(add func([]*event.Event) error) (start string, err error)) error
	// BlockedKeys lists up to limit keys whose next event must wait behind a parked one, now or in the next two minutes.
	BlockedKeys(ctx context.Context, limit int) ([]string, error)
	// WaitingKeys is BlockedKeys without the keys whose parked events are all new and due, and so are about to be sent.
	WaitingKeys(ctx context.Context, limit int) ([]string, error)
	// Distant reports whether an event is scheduled so far ahead that BlockedKeys would not list its key now. It runs no query,
	// and is false without a recent reading of the clock by BlockedKeys.
	Distant(c cdc.Change) bool
	// ScheduledSoon reports whether a scheduled event is due, now or in the next two minutes.
	ScheduledSoon(ctx context.Context) (bool, error)
	// Bookmark returns what SetBookmark has stored, or "". SetBookmark replaces it atomically.
	Bookmark(ctx context.Context) (string, error)
	SetBookmark(ctx context.Context, next func(stored string) (string, error)) error
	// CreatedAt returns when the table with the bookmark was created. It is called only for a cdc.Change.Recreated.
	CreatedAt(ctx context.Context) (time.Time, error)
}

// Snapshot says what the first start does with existing rows.
type Snapshot int

// The snapshot choices.
const (
	SnapshotUnset Snapshot = iota // refuse to start if there are any
	SnapshotInitial
	SnapshotNever
)

// Options configures a Relay. All fields but Attempts, BatchInterval, CheckRead, FirstBatch, ThrottledSince, Snapshot and
// OnDrained are required.
type Options struct {
	Name       string // outbox.name
	Log        cdc.Log
	Parked     Parked
	Router     record.Router
	Encode     record.Encoder
	Batch      int
	BatchBytes int64
	Snapshot   Snapshot
	Hooks      event.Hooks
	Logger     *slog.Logger
	Attempts   *attempts.Counter
	// BatchInterval is engine.Options.BatchInterval.
	BatchInterval time.Duration
	// CheckRead is engine.Options.CheckRead.
	CheckRead func(context.Context, []*event.Event) error
	// FirstBatch is the size from which a backlog's batches grow to Batch, and ThrottledSince takes them back to it.
	FirstBatch     int
	ThrottledSince func(time.Time) bool
	// OnPhase is called when the leader starts a snapshot, and with false when it starts streaming.
	OnPhase func(snapshot bool)
	// OnParked is called after events were parked.
	OnParked func()
	// OnDrained, if set, is called instead of reading on once the log's backlog is published or parked.
	OnDrained func()
}

// Status is the reader's health. It is zero on a standby.
type Status struct {
	Position                      *cdc.Position
	InFlight                      int
	LastAck                       time.Time
	DatabaseTrouble, KafkaTrouble string
}

// Relay reads the log whenever it is the leader.
type Relay struct {
	o Options

	mu     sync.Mutex
	status Status
}

const (
	// maxBatch keeps a checkpoint that parks a whole batch within the control topic's record size.
	maxBatch   = 20_000
	firstPause = 50 * time.Millisecond
	maxPause   = 3 * time.Second
)

// New returns a relay that has not connected yet.
func New(o Options) *Relay {
	o.Batch = min(o.Batch, maxBatch)
	o.FirstBatch = min(cmp.Or(o.FirstBatch, o.Batch), o.Batch)
	return &Relay{o: o}
}

// Status may be called at any time.
func (r *Relay) Status() Status {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.status
}

func (r *Relay) update(change func(*Status)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.status)
}

// Lead publishes until ctx or the term ends. It waits out outages, so an error means that an operator must act.
func (r *Relay) Lead(ctx context.Context, term cdc.Term) error {
	defer r.update(func(s *Status) { *s = Status{} })
	for pause := firstPause; ; pause = min(2*pause, maxPause) {
		s, began := &session{Relay: r, term: term}, time.Now()
		err := s.run(ctx)
		if fatal := OperatorError(err); fatal != nil && ctx.Err() == nil {
			// A deposed leader finds the log discarded by its successor. Only a commit proves that this is not the cause.
			if s.stored == nil {
				return fatal
			}
			stopped := *s.stored
			stopped.Gap, _ = errors.AsType[*cdc.Gap](err)
			if stopped.Gap == nil {
				stopped.Gap = s.stored.Gap
			}
			if err = s.save(ctx, stopped); err == nil {
				return fatal
			}
		}
		if errors.Is(err, cdc.ErrFenced) {
			return nil
		}
		if ctx.Err() != nil {
			s.finish(ctx)
			return nil
		}
		r.report(err)
		r.o.Attempts.Failed(attempts.FollowLog)
		if time.Since(began) > 2*maxPause {
			pause = firstPause
		}
		if !task.Sleep(ctx, pause) {
			return nil
		}
	}
}

// OperatorError returns nil for an error that retrying may cure.
func OperatorError(err error) error {
	if gap, ok := errors.AsType[*cdc.Gap](err); ok {
		return diagnosis.Conflict.New("change log", gap.Reason).Wrap(err).Then(GapFix(gap))
	}
	if errors.Is(err, cdc.ErrPositionLost) {
		return diagnosis.Conflict.New("change log", err.Error()).Wrap(err).Then(LostFix)
	}
	if setup := diagnosis.As(err); setup != nil && setup.Kind != diagnosis.Unreachable {
		return err
	}
	return nil
}

// LostFix is the way on from a position that cannot be read from.
var LostFix = diagnosis.Say("stop all relays, and publish what the log or the table has and Kafka lacks: ").Run("postrider source resume").
	Say("\nor publish every row of the table, which duplicates events: ").Run("postrider source reset --snapshot").
	Say("\nif this database is a copy, give it a unique outbox.name, and skip what it has inherited: ").Run("postrider source reset --no-snapshot")

// GapFix lists the ways past a gap.
func GapFix(gap *cdc.Gap) diagnosis.Text {
	var first diagnosis.Text
	if gap.Fix != "" {
		first = advice.Parse(gap.Fix + "\n")
	}
	return first.Say("stop all relays, and insert any event that the log missed again, so that it is logged\n").
		Say("then continue from the same position: ").Run("postrider source resume").
		Say("\nor publish every row of the table, which duplicates events: ").Run("postrider source reset --snapshot")
}

// report records a transient error, and logs it unless it is a repeat.
func (r *Relay) report(err error) {
	var repeated bool
	r.update(func(s *Status) {
		trouble := &s.DatabaseTrouble
		if errors.As(err, new(*event.Failure)) {
			trouble = &s.KafkaTrouble
		}
		repeated, *trouble = *trouble == err.Error(), err.Error()
	})
	if !repeated {
		r.o.Logger.Warn("cannot relay from the log; retrying", "error", err)
	}
}
