package app

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/api"
	"github.com/postrider/postrider/relay/config"
	"github.com/postrider/postrider/relay/internal/broker/cluster"
	"github.com/postrider/postrider/relay/internal/cdc"
	"github.com/postrider/postrider/relay/internal/cdc/logrelay"
	"github.com/postrider/postrider/relay/internal/store"
)

const (
	retainedLogInterval = 5 * time.Second
	finishTimeout       = 3 * time.Second
)

// logReader runs after_send: leave. It wraps the lane group of the parked table's relay, so the two start, fail, drain
// and stop together.
type logReader struct {
	*store.LogReader
	a      *app
	engine *logrelay.Relay
	group  *cluster.Group
	flow   *cluster.Flow
	stop   <-chan struct{} // closed when shutdown begins

	snapshot string // relay.snapshot as it applies to this tenant
	// finish is set while the reader runs. It stops the reader and gives it a moment to record its position.
	finish  atomic.Pointer[func(context.Context)]
	drained atomic.Bool
	unread  atomic.Pointer[[]store.Work] // at the latest check of watchRetainedLog
	standby atomic.Bool                  // another relay is known to read the log

	streamed atomic.Bool // This relay has read the log.
}

// openLogReader returns nil in the marking modes.
func (a *app) openLogReader(ctx context.Context, outbox store.Outbox) (*logReader, error) {
	log, err := await(ctx, a, theDatabase, func() (*store.LogReader, error) { return outbox.OpenLog(ctx, a.log) })
	if log == nil {
		return nil, err
	}
	if a.access.lost.Load() { // Joining the group at each attempt would interrupt a relay that can read the log.
		if _, err := await(ctx, a, theDatabase, func() (struct{}, error) { return struct{}{}, logPrivileges(ctx, log) }); err != nil {
			log.Close()
			return nil, err
		}
	}
	l := &logReader{LogReader: log, a: a, stop: ctx.Done(), snapshot: a.cfg.Relay.Snapshot}
	if l.snapshot == config.SnapshotNever && a.arrivals != nil {
		if seq, _, err := log.State(ctx); seq == 0 && err == nil && a.arrivals.CreatedSinceStart(ctx, a.cfg) {
			l.snapshot = config.SnapshotInitial
		}
	}
	return l, nil
}

// newRelay returns the parked table's relay, which also runs the reader.
func (l *logReader) newRelay(o relay.Options) *relay.Relay {
	l.group, l.flow = o.Lanes.(*cluster.Group), o.Flows[0].(*cluster.Flow) // the configuration allows nothing else
	o.Lanes, o.Flows = l, []relay.Sink{readersFlow{l.flow, l}}
	r := l.a.newRelay(o)
	if h, ok := o.Hooks.(witnessHooks); ok { // A witness is a row of the parked table. The log has a position instead.
		o.Hooks = h.Hooks
	}
	options := logrelay.Options{
		Name: l.a.cfg.Outbox.Name, Log: l.Log, Parked: l.Guarded(), Router: o.Router, Encode: o.Encode, Batch: o.Batch, BatchBytes: o.BatchBytes,
		BatchInterval: o.BatchInterval, Hooks: o.Hooks, Logger: o.Logger, OnParked: r.Wake, OnPhase: l.showPhase, Attempts: &l.a.logAttempts,
	}
	switch l.snapshot {
	case config.SnapshotInitial:
		options.Snapshot = logrelay.SnapshotInitial
	case config.SnapshotNever:
		options.Snapshot = logrelay.SnapshotNever
	}
	if o.UntilDrained {
		options.OnDrained = func() {
			l.drained.Store(true)
			r.Wake()
		}
	}
	l.engine = logrelay.New(options)
	return r
}

// readersFlow stays open until the reader has finished, which the parked table's relay would not wait for.
type readersFlow struct {
	*cluster.Flow
	reader *logReader
}

// AwaitsMarks asks the engine for prompt marks. The reader parks a key's events for as long as one of them is unmarked, so a
// busy key might otherwise never leave the parked table.
func (readersFlow) AwaitsMarks() bool { return true }

func (f readersFlow) Close(ctx context.Context) error {
	if finish := f.reader.finish.Load(); finish != nil {
		(*finish)(ctx)
	}
	return f.Flow.Close(ctx)
}

func (l *logReader) showPhase(snapshot bool) {
	state := api.SourceTailing
	if snapshot {
		state = api.SourceSnapshot
	} else {
		l.streamed.Store(true)
	}
	l.a.metrics.SetSource(state, "")
}

// Settled implements relay.Lanes. It holds --until-drained back until the log is drained too.
func (l *logReader) Settled() bool {
	return l.group.Settled() && (!l.a.o.UntilDrained || l.drained.Load() || l.standby.Load())
}

// Run implements relay.Lanes.
func (l *logReader) Run(ctx context.Context, keeper relay.LaneKeeper) error {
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
func (l *logReader) checkName(ctx context.Context) error {
	for {
		err := l.CheckName(ctx, l.a.log)
		if errors.Is(err, cdc.ErrPositionLost) {
			l.a.metrics.SetSource(api.SourceLost, err.Error())
		}
		if fatal := logrelay.OperatorError(err); fatal != nil || err == nil || ctx.Err() != nil {
			return fatal
		}
		l.a.log.Warn("cannot read the log position; retrying", "error", err.Error())
		if !sleep(ctx, retainedLogInterval) {
			return nil
		}
	}
}

func (l *logReader) read(ctx context.Context) error {
	for ctx.Err() == nil {
		l.a.metrics.SetSource(api.SourceStandby, "")
		standby := sync.OnceFunc(func() {
			l.a.log.Info("another relay reads the log; standing by")
			l.standby.Store(true)
		})
		err := l.group.Lead(ctx, l.flow.Transactions, standby, func(ctx context.Context, term cdc.Term) error {
			l.drained.Store(false)
			l.standby.Store(false)
			return l.engine.Lead(ctx, l.a.tracer.Term(term))
		})
		if errors.Is(err, cdc.ErrPositionLost) {
			l.a.metrics.SetSource(api.SourceLost, err.Error())
		}
		if relay.AsSetup(err) != nil {
			return err
		}
		sleep(ctx, firstWait)
	}
	return nil
}

func (l *logReader) watchRetainedLog(ctx context.Context) {
	defer l.a.metrics.SetRetainedLog(0, false)
	var position *cdc.Position
	var start []store.Work // the first start, while the database holds it up
	askedAt := time.Now()
	for pause := firstWait; sleep(ctx, pause); {
		// A Kafka outage ends the term just when the log starts to pile up, so the last position stays in use.
		status := l.engine.Status()
		position = cmp.Or(status.Position, position)
		var unread []store.Work
		if status.DatabaseTrouble != "" { // unless the log turns out to be read
			unread = []store.Work{{What: "the log"}}
		}
		if l.standby.Load() {
			position = nil
		}
		if position == nil {
			l.a.metrics.SetRetainedLog(0, false)
			if !l.standby.Load() && time.Since(askedAt) >= retainedLogInterval {
				within, cancel := context.WithTimeout(ctx, retainedLogInterval)
				start, _ = l.StartWork(within) // outbox_database_up reports a failure.
				askedAt = time.Now()
				cancel()
			}
			if start != nil && !l.standby.Load() {
				unread = start
			}
			l.unread.Store(&unread)
			continue
		}
		within, cancel := context.WithTimeout(ctx, retainedLogInterval)
		lag, err := l.Log.Lag(within, *position)
		cancel()
		if l.a.metrics.SetRetainedLog(lag.RetainedBytes, err == nil); err == nil {
			unread = store.UnreadLog(*position, lag)
		} else if len(l.unreadLog()) > 0 {
			unread = l.unreadLog()
		}
		l.unread.Store(&unread)
		pause = retainedLogInterval
	}
}

// unreadLog accepts a nil reader.
func (l *logReader) unreadLog() []store.Work {
	if l == nil || l.unread.Load() == nil {
		return nil
	}
	return slices.Clone(*l.unread.Load())
}

// addStatus merges the reader's health into that of the parked table's relay.
func (l *logReader) addStatus(s *relay.Status) {
	own := l.engine.Status()
	s.InFlight += own.InFlight
	s.DatabaseTrouble, s.KafkaTrouble = cmp.Or(own.DatabaseTrouble, s.DatabaseTrouble), cmp.Or(own.KafkaTrouble, s.KafkaTrouble)
	if own.LastAck.After(s.LastAck) {
		s.LastAck = own.LastAck
	}
}
