package run

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/observe/condition"
	"github.com/postrider/postrider/relay/internal/ops/roster"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/store/tenant"
	"github.com/postrider/postrider/relay/internal/task"
	"github.com/postrider/postrider/relay/internal/text/advice"
)

// Waits before an outbox is started again after an error that would have ended a process of its own.
const (
	firstRestart   = time.Second
	longestRestart = 30 * time.Second
)

var errRetired = errors.New("the outbox is no longer discovered")

// supervised is one outbox of a supervisor.
type supervised struct {
	*app
	restarts prometheus.Counter
	retire   func()
	entry    any // It is equal for the tenants of one entry.

	mu           sync.Mutex
	err          error // that ended its latest run
	stopped      bool
	console      *consoleServer // opened on first use
	closeConsole func()
}

// start runs an outbox until it is retired or ctx ends.
func (s *supervisor) start(ctx context.Context, outbox roster.Outbox, arrivals *tenant.Arrivals) *supervised {
	name := outbox.Outbox.Name
	options := s.o
	options.Config, options.Logger, options.Notify = &outbox.Config, advice.Invocation{Outbox: name}.Logger(s.o.Logger.With("outbox", name)), nil
	a := newApp(options, &s.logins, s.shared)
	a.arrivals = arrivals
	a.processLog, a.wake, a.metricsExposed = s.log, make(wakeups, 1), s.host.metricsExposed(s.o.Config)
	a.claimTable = func(ctx context.Context, table store.Queue) (func(), error) {
		return s.tables.Claim(ctx, outbox, table)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	o := &supervised{app: a, retire: func() { cancel(errRetired) }, restarts: prometheus.NewCounter(prometheus.CounterOpts{Name: "outbox_failures_total",
		Help: "Times the outbox stopped for an error that an operator must fix. The process restarts it."})}
	if o.entry = name; outbox.Entry != nil {
		o.entry = outbox.Entry
	}
	s.running.Go(func() {
		defer cancel(nil)
		unregister, err := s.register(prometheus.Labels{"outbox": name}, a.collector(), o.restarts)
		if err != nil {
			a.log.Error("the outbox has no metrics", "error", registrationError(name, err))
			unregister = func() {}
		}
		o.keepRunning(ctx)
		unregister()
		o.stop()
		if errors.Is(context.Cause(ctx), errRetired) {
			a.log.Info("outbox retired; nothing was deleted", "because", errRetired.Error())
			s.mu.Lock()
			defer s.mu.Unlock()
			delete(s.outboxes, name)
		}
	})
	return o
}

// keepRunning restarts the outbox after each failure, unless the run ends when it is drained.
func (o *supervised) keepRunning(ctx context.Context) {
	o.log.Info("outbox starting", "table", o.cfg.Outbox.Table, "claim", string(o.cfg.Relay.Claim), "delivery", o.cfg.Relay.Delivery)
	prepared := false
	for wait := firstRestart; ; wait = min(2*wait, longestRestart) {
		began := time.Now()
		var err error
		if !prepared {
			err = o.prepare()
		}
		if err == nil {
			prepared, err = true, o.withListedAdvice(o.work(ctx))
		}
		if ctx.Err() != nil {
			return
		}
		if err == nil {
			o.log.Info("outbox stopped", "because", o.drainedReason(ctx))
			return
		}
		if time.Since(began) > longestRestart {
			wait = firstRestart
		}
		if o.fail(err, wait == firstRestart); o.o.UntilDrained || !task.Sleep(ctx, wait) {
			return
		}
	}
}

// fail logs an error once, however often it recurs.
func (o *supervised) fail(err error, first bool) {
	if last := o.failure(); first || last.Error() != err.Error() {
		o.log.Error("outbox failed; the others continue", "error", err)
	}
	o.restarts.Inc()
	o.condition.Enter(condition.Failed, "", err)
	o.mu.Lock()
	defer o.mu.Unlock()
	o.err = err
}

func (o *supervised) failure() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.err
}

// tableIsGone reports whether the outbox cannot work, as is the case soon after its table was dropped.
func (o *supervised) tableIsGone() bool {
	if o.table.Load() != nil {
		return o.condition.Get().Engine.DatabaseTrouble != ""
	}
	setup := diagnosis.As(o.failure())
	return setup != nil && setup.Kind == diagnosis.NotFound
}

func (o *supervised) stop() {
	o.mu.Lock()
	closeConsole := o.closeConsole
	o.stopped, o.console = true, nil
	o.mu.Unlock()
	if closeConsole != nil {
		closeConsole()
	}
}
