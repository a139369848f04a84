// Package logonly runs the log reader of relay.after_send: leave inside a relay.
package logonly

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/cluster"
	"github.com/postrider/postrider/relay/internal/observe/condition"
	"github.com/postrider/postrider/relay/internal/observe/metrics"
	"github.com/postrider/postrider/relay/internal/observe/tracing"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/source/cdc/logrelay"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/task"
)

const (
	retainedLogInterval = 5 * time.Second
	finishTimeout       = 3 * time.Second
)

// Reader publishes from the log while its relay owns the first lane. It is the event.Lanes of the parked table's engine, around
// the real group, so that the two start, fail, drain and stop together.
type Reader struct {
	*store.LogReader
	Config    *store.Target
	Snapshot  string // It is relay.snapshot as it applies to this tenant.
	Condition *condition.Tracker
	Metrics   *metrics.Metrics
	Tracer    *tracing.Tracer
	Logger    *slog.Logger

	engine       *logrelay.Relay
	group        *cluster.Group
	flow         *cluster.Flow
	stop         <-chan struct{} // It is closed when shutdown begins.
	untilDrained bool

	// finish is set while the reader runs. It stops the reader and gives it a moment to record its position.
	finish   atomic.Pointer[func(context.Context)]
	drained  atomic.Bool
	unread   atomic.Pointer[[]store.Work] // at the latest check of watchRetainedLog
	standby  atomic.Bool
	streamed atomic.Bool
}

// Attach connects the reader to Kafka, and returns the sink for the parked table's engine. The reader stops when ctx ends.
func (l *Reader) Attach(ctx context.Context, group *cluster.Group, flow *cluster.Flow, untilDrained bool, o logrelay.Options) event.Sink {
	l.group, l.flow, l.stop, l.untilDrained = group, flow, ctx.Done(), untilDrained
	o.Name, o.Log, o.Parked, o.OnPhase = l.Config.Outbox.Name, l.Log, l.Guarded(), l.showPhase
	o.FirstBatch, o.ThrottledSince = l.Config.Relay.Batch, flow.ThrottledSince
	switch l.Snapshot {
	case config.SnapshotInitial:
		o.Snapshot = logrelay.SnapshotInitial
	case config.SnapshotNever:
		o.Snapshot = logrelay.SnapshotNever
	}
	if untilDrained {
		o.OnDrained = func() {
			l.drained.Store(true)
			o.OnParked() // It wakes the engine, which then asks Settled.
		}
	}
	l.engine = logrelay.New(o)
	return readersFlow{flow, l}
}

// HasStreamed reports whether this relay has read the log.
func (l *Reader) HasStreamed() bool { return l.streamed.Load() }

// StandsBy reports whether another relay is known to read the log.
func (l *Reader) StandsBy() bool { return l.standby.Load() }

// readersFlow stays open until the reader has finished, which the parked table's relay would not wait for.
type readersFlow struct {
	*cluster.Flow
	reader *Reader
}

func (f readersFlow) Close(ctx context.Context) error {
	if finish := f.reader.finish.Load(); finish != nil {
		(*finish)(ctx)
	}
	return f.Flow.Close(ctx)
}

func (l *Reader) showPhase(snapshot bool) {
	state := condition.SourceTailing
	if snapshot {
		state = condition.SourceSnapshot
	} else {
		l.streamed.Store(true)
	}
	l.Condition.SetSource(state, "")
}

// Settled implements event.Lanes. It holds --until-drained back until the log is drained too.
func (l *Reader) Settled() bool {
	return l.group.Settled() && (!l.untilDrained || l.drained.Load() || l.standby.Load())
}

// Run implements event.Lanes.
func (l *Reader) Run(ctx context.Context, keeper event.LaneKeeper) error {
	if err := l.checkName(ctx); err != nil || ctx.Err() != nil {
		l.group.Close()
		return err
	}
	member, leave := context.WithCancel(ctx)
	defer leave()
	reading, stopReading := context.WithCancel(ctx)
	defer stopReading()
	ended := make(chan error, 1)
	go func() { ended <- l.group.Run(member, keeper) }()
	var failure error
	var running sync.WaitGroup
	running.Go(func() { l.watchRetainedLog(reading) })
	finished := make(chan struct{})
	l.finish.Store(new(func(ctx context.Context) {
		stopReading()
		select {
		case <-finished:
		case <-ctx.Done():
		case <-time.After(finishTimeout):
		}
	}))
	running.Go(func() {
		defer close(finished)
		if failure = l.read(reading); failure != nil {
			leave()
		}
	})
	var err error
	select {
	case <-l.stop:
		stopReading()
		err = <-ended
	case err = <-ended:
		stopReading()
	}
	_ = l.flow.Close(reading) // ends the wait for a commit whose outcome is unknown
	running.Wait()
	return cmp.Or(failure, err)
}

// checkName waits out outages, because joining the group would let parked events be published.
func (l *Reader) checkName(ctx context.Context) error {
	for {
		err := l.CheckName(ctx, l.Logger)
		if errors.Is(err, cdc.ErrPositionLost) {
			l.Condition.SetSource(condition.SourceLost, err.Error())
		}
		if fatal := logrelay.OperatorError(err); fatal != nil || err == nil || ctx.Err() != nil {
			return fatal
		}
		l.Logger.Warn("cannot read the log position; retrying", "error", err)
		if !task.Sleep(ctx, retainedLogInterval) {
			return nil
		}
	}
}

func (l *Reader) read(ctx context.Context) error {
	for ctx.Err() == nil {
		l.Condition.SetSource(condition.SourceStandby, "")
		standby := sync.OnceFunc(func() {
			l.Logger.Info("another relay reads the log; standing by")
			l.standby.Store(true)
		})
		err := l.group.Lead(ctx, l.flow.Transactions, standby, func(ctx context.Context, term cdc.Term) error {
			l.drained.Store(false)
			l.standby.Store(false)
			return l.engine.Lead(ctx, l.Tracer.Term(term))
		})
		if errors.Is(err, cdc.ErrPositionLost) {
			l.Condition.SetSource(condition.SourceLost, err.Error())
		}
		if diagnosis.As(err) != nil {
			return err
		}
		task.Sleep(ctx, task.FirstWait)
	}
	return nil
}

// AddStatus merges the reader's health into that of the parked table's relay.
func (l *Reader) AddStatus(s *event.Status) {
	own := l.engine.Status()
	s.InFlight += own.InFlight
	s.DatabaseTrouble, s.KafkaTrouble = cmp.Or(own.DatabaseTrouble, s.DatabaseTrouble), cmp.Or(own.KafkaTrouble, s.KafkaTrouble)
	if own.LastAck.After(s.LastAck) {
		s.LastAck = own.LastAck
	}
}
