package run

import (
	"context"
	"log/slog"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/console/access"
	"github.com/postrider/postrider/relay/internal/format"
	"github.com/postrider/postrider/relay/internal/kafka/cluster"
	"github.com/postrider/postrider/relay/internal/kafka/settings"
	"github.com/postrider/postrider/relay/internal/observe/condition"
	"github.com/postrider/postrider/relay/internal/observe/endpoints"
	"github.com/postrider/postrider/relay/internal/observe/hooks"
	"github.com/postrider/postrider/relay/internal/observe/metrics"
	"github.com/postrider/postrider/relay/internal/observe/tracing"
	"github.com/postrider/postrider/relay/internal/ops/consumerwatch"
	"github.com/postrider/postrider/relay/internal/ops/overview"
	"github.com/postrider/postrider/relay/internal/ops/stall"
	"github.com/postrider/postrider/relay/internal/record"
	"github.com/postrider/postrider/relay/internal/share"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/store/tenant"
	"github.com/postrider/postrider/relay/internal/task"
	"github.com/postrider/postrider/relay/internal/task/attempts"
	"github.com/postrider/postrider/relay/internal/text/advice"
)

// Options is what Run needs beside the configuration.
type Options struct {
	Config   *config.Config
	Logger   *slog.Logger // defaults to silence
	Version  string       // shown in outbox_build_info
	Revision string
	// Invocation completes the commands that the console suggests.
	Invocation advice.Invocation
	// UntilDrained ends Run once nothing is due.
	UntilDrained bool
	// Notify, when set, is told of each phase for a service manager: "READY=1", "STATUS=…", "STOPPING=1".
	// It may be called from several goroutines.
	Notify func(state string)
	// OnConsole, when set, is called before the console is served, so that it can issue a token.
	OnConsole func(address string, control *access.Control)
	// Wake may be nil. A value on it makes an idle relay poll now. It is for a single outbox, as is Dev.
	Wake chan struct{}
	Dev  *Dev
}

// app is the relay of one outbox. It holds what outlives each engine.
type app struct {
	o          Options
	cfg        *store.Target
	withLanes  *store.Target   // It is cfg with the lane count of the control topic.
	kafka      *cluster.Access // It is cfg.Cluster for the connections that publish, which share what they measure.
	encoder    record.Encoder  // It is loaded once, so that a reconnect cannot pick up half-edited files.
	tracer     *tracing.Tracer // It is nil when tracing is off.
	log        *slog.Logger
	processLog *slog.Logger // It is for what several outboxes may share.

	// The supervisor or an embedding service sets these.
	claimTable     func(context.Context, store.Queue) (release func(), err error) // It fails if another outbox has the table.
	arrivals       *tenant.Arrivals                                               // It is set for a discovered tenant.
	wake           wakeups
	woken          *atomic.Bool // It is true once the service has called Wake.
	host           *host
	metricsExposed *latch // A listener, or the service's registry or mux, opens it.

	// These observe the engine.
	metrics  *metrics.Metrics
	traffic  *overview.Traffic
	headers  *hooks.Headers
	failures *hooks.Failures

	consumers     *consumerwatch.Sampler
	condition     *condition.Tracker
	access        accessState
	table         atomic.Pointer[openTable]
	member        atomic.Pointer[string] // It is the client id of the latest member of the group.
	idle          atomic.Bool            // The table's probe has found nothing unsent, and no insert since.
	unknownStatus atomic.Int64           // It counts the rows with an unknown status.
	stalls        stall.Detector
	logAttempts   attempts.Counter // They are the log reader's.
}

// Run relays until ctx ends, then drains and returns nil. With UntilDrained it also returns nil once
// nothing is due. It waits for a database or a Kafka that does not answer; what waiting cannot cure is
// returned, as a Diagnosis where an operator must act.
//
// Run is for a process that only relays: it tunes the garbage collector. Inside a service, use [Embed].
func Run(ctx context.Context, o Options) error {
	listed, percent := len(o.Config.Outboxes()) > 0, percentFor
	if listed {
		percent = sharedPercentFor
	}
	defer task.Background(context.WithoutCancel(ctx), func(ctx context.Context) { tuneMemory(ctx, o.containerLimit, percent) })()
	if !listed {
		return Single(ctx, o)
	}
	s := newSupervisor(o)
	s.registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return s.run(ctx)
}

// Single is Run for one outbox in a process that has other work too, such as a broker.
func Single(ctx context.Context, o Options) error {
	a := newApp(o, nil, nil)
	a.metrics.CollectRuntime()
	return a.run(ctx)
}

func (o Options) withDefaults() Options {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Notify == nil {
		o.Notify = func(string) {}
	}
	return o
}

// newApp takes what the outboxes of a list have in common, and nil for an outbox that is alone.
func newApp(o Options, logins *settings.Logins, shared *share.Set) *app {
	o = o.withDefaults()
	log := o.Logger.With("relay", o.Config.Relay.Name)
	cfg := store.Target{Config: *o.Config, Cluster: cluster.New(o.Config.Kafka, logins, log)}.Sharing(shared)
	a := &app{
		o: o, cfg: cfg, withLanes: cfg, log: log, processLog: log, wake: o.Wake,
		condition: condition.NewTracker(), traffic: overview.NewTraffic(), failures: &hooks.Failures{Log: log},
	}
	a.metrics = metrics.New(o.Version, o.Revision, a.condition.Get)
	a.headers = &hooks.Headers{Record: cfg.Record, Metrics: a.metrics, Log: log}
	a.consumers = a.newConsumerSampler()
	return a
}

// run is a process with this one outbox, which ends if the outbox fails.
func (a *app) run(ctx context.Context) error {
	if err := a.prepare(); err != nil {
		return err
	}
	a.metricsExposed = a.host.metricsExposed(a.o.Config)
	registry := prometheus.NewRegistry()
	registry.MustRegister(a.collector())
	shown := endpoints.Options{Metrics: registry, Log: a.log, Condition: a.condition.Get, Outbox: a.cfg.Outbox.Name}
	p := process{shown: shown, console: a.startConsole, host: a.host}
	return p.serve(ctx, a.o, func(ctx context.Context, address string) (why string, err error) {
		a.log.Info("postrider starting", "version", a.o.Version, "http", address, "outbox", a.cfg.Outbox.Name,
			"table", a.cfg.Outbox.Table, "claim", string(a.cfg.Relay.Claim), "delivery", a.cfg.Relay.Delivery)
		if err = a.work(ctx); err == nil && ctx.Err() == nil {
			why = a.drainedReason(ctx)
		}
		return why, err
	})
}

// prepare loads what the configuration refers to.
func (a *app) prepare() error {
	_, notices, err := a.cfg.Cluster.Settings()
	for _, n := range notices {
		a.log.Info("Kafka property ignored or adjusted", "property", n.Property, "reason", n.Text)
	}
	if err != nil {
		return err
	}
	if a.kafka = a.cfg.Cluster.Linked(nil); a.cfg.Shared != nil {
		a.kafka = a.kafka.ShortIdle()
	}
	a.encoder, err = format.Load(a.o.Config)
	return err
}
