package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/api"
	"github.com/postrider/postrider/relay/config"
	"github.com/postrider/postrider/relay/internal/broker/cluster"
	"github.com/postrider/postrider/relay/internal/broker/conn"
	"github.com/postrider/postrider/relay/internal/broker/partitioner"
	"github.com/postrider/postrider/relay/internal/broker/settings"
	"github.com/postrider/postrider/relay/internal/encoder"
	"github.com/postrider/postrider/relay/internal/endpoints"
	"github.com/postrider/postrider/relay/internal/engine/attempts"
	"github.com/postrider/postrider/relay/internal/ops/overview"
	"github.com/postrider/postrider/relay/internal/ops/stall"
	"github.com/postrider/postrider/relay/internal/share"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/text/advice"
	"github.com/postrider/postrider/relay/internal/tracing"
)

// Options is what Run needs beside the configuration.
type Options struct {
	Config   *config.Config
	Logger   *slog.Logger // defaults to silence
	Version  string       // shown in outbox_build_info
	Revision string
	// UntilDrained ends Run once nothing is due.
	UntilDrained bool
	// Notify, when set, is told of each phase for a service manager: "READY=1", "STATUS=…", "STOPPING=1".
	// It may be called from several goroutines.
	Notify func(state string)
}

// app is the relay of one outbox.
type app struct {
	o       Options
	cfg     *store.Target
	log     *slog.Logger
	metrics *api.Metrics
	server  *api.Server
	kafka   *cluster.Access
	encoder relay.Encoder   // loaded once, so that a reconnect cannot pick up half-edited files
	tracer  *tracing.Tracer // nil when tracing is off

	withLanes  *store.Target // cfg with the lane count of the control topic
	processLog *slog.Logger  // for what several outboxes may share
	// claimTable is set if the process has other outboxes, and fails if one of them has the table.
	claimTable func(ctx context.Context, identity string) (release func(), err error)
	arrivals   *store.Arrivals // set for a discovered tenant
	// extend is set by postrider dev, which observes each engine and may refuse its table.
	extend func(context.Context, *relay.Options) error

	traffic *overview.Traffic
	outbox  atomic.Pointer[store.Outbox] // of the running relay

	wake           wakeups
	woken          *atomic.Bool // Set like host. It is true once the service has called Wake.
	host           *host        // set for the only outbox of an embedded relay
	metricsExposed *latch       // by the listener, a service's registry or its mux
	loggedIn       bool         // to the database, at least once

	started startResult
	access  accessState
	member  atomic.Pointer[string] // the client id of its latest member of the group

	idle          atomic.Bool            // the probe has found nothing unsent, and no insert since
	noErrors      atomic.Bool            // the table stores none, so remedies cannot filter by them
	holdup        atomic.Pointer[holdup] // only with UntilDrained
	stalls        stall.Detector         // outlives each relay
	logAttempts   attempts.Counter       // of the log reader
	unknownStatus atomic.Int64           // rows at the latest check of watchUnknownStatus
}

// Run relays until ctx ends, then drains and returns nil. With UntilDrained it also returns nil once
// nothing is due. It waits for a database or a Kafka that does not answer; what waiting cannot cure is
// returned, as a *relay.SetupError where an operator must act.
//
// Run is for a process that only relays: it tunes the garbage collector. Inside a service, use [Embed].
func Run(ctx context.Context, o Options) error {
	tuning, done := context.WithCancel(context.WithoutCancel(ctx))
	var tuned sync.WaitGroup
	listed, percent := len(o.Config.Outboxes()) > 0, percentFor
	if listed {
		percent = sharedPercentFor
	}
	tuned.Go(func() { tuneMemory(tuning, o.containerLimit, percent) })
	defer tuned.Wait()
	defer done()
	if listed {
		s := newSupervisor(o)
		s.registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
		return s.run(ctx)
	}
	a := newApp(o, nil)
	a.metrics.CollectRuntime()
	return a.run(ctx, a.startConsole)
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

func newApp(o Options, logins *settings.Logins) *app {
	o = o.withDefaults()
	log := o.Logger.With("relay", o.Config.Relay.Name)
	cfg := &store.Target{Config: *o.Config, Cluster: cluster.New(o.Config.Kafka, logins, log)}
	a := &app{
		o: o, cfg: cfg, withLanes: cfg, log: log, processLog: log,
		metrics: api.NewMetrics(o.Version, o.Revision), metricsExposed: newLatch(),
		traffic: overview.NewTraffic(),
	}
	if o.Config.HTTP.Listen != config.Off {
		a.metricsExposed.open()
	}
	return a
}

// run is a process with this one outbox, which ends if the outbox fails.
func (a *app) run(ctx context.Context, console mountConsole) (err error) {
	if err := a.prepare(ctx); err != nil {
		return err
	}
	listening, set := endpoints.Capture(share.WithOutbox(ctx, a.cfg.Outbox.Name), a.started.get)
	if a.server, err = api.Listen(listening, a.cfg.HTTP.Listen, a.metrics, a.log); err != nil {
		return err
	}
	p := process{log: a.log, server: a.server, endpoints: set, console: console, host: a.host}
	return p.serve(ctx, a.o, func(ctx context.Context) (why string, err error) {
		a.log.Info("postrider starting", "version", a.o.Version, "http", a.server.Addr(), "outbox", a.cfg.Outbox.Name,
			"table", a.cfg.Outbox.Table, "claim", string(a.cfg.Relay.Claim), "delivery", a.cfg.Relay.Delivery)
		if err = a.work(ctx); err == nil && ctx.Err() == nil {
			why = a.drainedReason(ctx)
		}
		return why, err
	})
}

// prepare loads what the configuration refers to.
func (a *app) prepare(ctx context.Context) error {
	_, notices, err := a.cfg.Cluster.Settings()
	for _, n := range notices {
		a.log.Info("Kafka property ignored or adjusted", "property", n.Property, "reason", n.Text)
	}
	if err != nil {
		return err
	}
	if a.kafka = a.cfg.Cluster.Linked(nil); share.From(ctx) != nil {
		a.kafka = a.kafka.ShortIdle()
	}
	a.encoder, err = encoder.Load(a.o.Config)
	return err
}

// work relays until ctx ends, the outbox is drained, or an operator must act.
func (a *app) work(ctx context.Context) error {
	if a.cfg.Relay.Claim == relay.ClaimRows {
		a.log.Info("relay.claim is rows: per-key order is not guaranteed with several relays or after a crash; use lanes or single to preserve it")
	}
	a.tracer = tracing.Start(ctx, tracing.Options{
		Endpoint: a.cfg.Tracing.Endpoint, Relay: a.cfg.Relay.Name, Outbox: a.cfg.Outbox.Name, Version: a.o.Version, Logger: a.log,
	})
	defer a.tracer.Close()
	defer a.startKafkaProbe(ctx)()
	defer a.followPrimary(ctx)()
	return a.loop(ctx)
}

// loop runs one relay after another: a relay that lost its table is replaced, since what it had in
// flight is no longer its own, and so is one whose database went away before it was at work. Opening
// the store anew tells what waiting can cure from what it cannot.
func (a *app) loop(ctx context.Context) error {
	var said string
	for wait := firstWait; ; {
		began := time.Now()
		err := a.once(ctx)
		if time.Since(began) > longestWait {
			wait, said = firstWait, ""
		}
		setup := relay.AsSetup(err)
		switch {
		case ctx.Err() != nil && a.o.UntilDrained:
			return cmp.Or(a.heldUp(ctx, ""), fmt.Errorf("stopped before the outbox was drained: %w", context.Cause(ctx)))
		case err == nil, ctx.Err() != nil && (errors.Is(err, ctx.Err()) || errors.Is(err, relay.ErrOwnershipLost)):
			return nil
		case errors.Is(err, errLanesAdopted):
			continue
		case a.waitsOut(err):
			if a.showWait(refuser(err), err.Error()); err.Error() != said {
				said = err.Error()
				a.waits(refuser(err), said)
			}
		case setup != nil && setup.Kind != relay.SetupUnreachable:
			return err
		case errors.Is(err, relay.ErrOwnershipLost):
			a.log.Warn("outbox table lock lost (the database session ended or the table was replaced); restarting the relay")
			wait = firstWait
		default:
			a.log.Warn("relay failed; restarting", "error", err.Error())
		}
		sleep(ctx, wait)
		wait = min(2*wait, longestWait)
	}
}

// once opens store and sink, waiting for their servers, and relays until it ends.
func (a *app) once(ctx context.Context) error {
	outbox, err := a.openOutbox(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = outbox.Close() }()
	a.loggedIn = true
	queue := outbox.Queue()
	if a.claimTable != nil {
		identity, err := queue.Identity(ctx)
		if err != nil {
			return err
		}
		release, err := a.claimTable(ctx, identity)
		if err != nil {
			return err
		}
		defer release()
	}
	for _, n := range queue.Warnings() {
		a.log.Warn("outbox table warning", "warning", n)
	}
	reader, err := a.openLogReader(ctx, outbox)
	if err != nil {
		return err
	}
	for _, n := range queue.Notices() {
		if reader == nil { // they would describe the parked table
			a.log.Info("outbox table notice", "notice", n)
		}
	}
	newRelay := a.newRelay
	if reader != nil {
		defer reader.Close()
		newRelay = reader.newRelay
	}
	// The backlog must be visible while openFlows waits for Kafka.
	a.metrics.Watch(queue, nil, a.log)
	defer a.metrics.Watch(nil, nil, a.log)
	a.outbox.Store(&outbox)
	defer a.outbox.Store(nil)
	defer a.watchTimeZone(ctx, queue)()
	defer a.watchIDOrder(ctx, queue)()
	defer a.adviseScheduleIndex(ctx, queue)()
	defer a.watchUnknownStatus(ctx, outbox)()
	defer a.startRetention(ctx, outbox)()
	lanes := newOwnedLanes()
	defer a.watchStall(ctx, queue, reader, lanes)()
	o := a.relayOptions(queue)
	if a.extend != nil {
		if err := a.extend(ctx, &o); err != nil {
			return err
		}
	}
	a.noErrors.Store(!queue.SQL().StoresErrors())
	if a.noErrors.Load() {
		o.Logger = advice.Invocation{NoErrors: true}.Logger(o.Logger)
	}
	o.Hooks = &accessHooks{Hooks: o.Hooks, log: a.log}
	if o.UntilDrained {
		o.Hooks = holdupHooks{o.Hooks, &a.holdup}
	}
	lanes.Hooks, o.Hooks = o.Hooks, lanes
	if o.Encode, err = encoder.Resolve(ctx, a.o.Config, a.cfg.Cluster, a.encoder, a.log); err != nil {
		return err
	}
	flows, err := a.openFlows(ctx, queue, reader != nil, &o)
	if err != nil {
		return err
	}
	drops, err := a.guardAgainstDrops(ctx, outbox, reader, &o)
	if err != nil {
		closeFlows(ctx, flows)
		if group, ok := o.Lanes.(*cluster.Group); ok {
			group.Close()
		}
		return err
	}
	stopGuard, err := a.guardAgainstCopies(ctx, queue, &o)
	if err != nil {
		closeFlows(ctx, flows)
		return err
	}
	defer stopGuard()
	if group := o.Lanes; group != nil {
		lanes.group.Store(&group)
	}
	o.AdaptivePolling = o.AdaptivePolling && !a.probes(ctx, queue) // The probe notices the next event more cheaply.
	r := newRelay(o)
	start := a.newStart(r, o.Lanes, reader)
	defer a.wake.forward(ctx, r.Wake, r.Status)()
	if reader == nil {
		defer a.startTailing(ctx, queue, r, lanes)()
		defer a.startProbing(ctx, queue, r)()
	}
	// Connections that fail have no record to tell of it: the sinks' own word fills in.
	status := func() relay.Status {
		s := r.Status()
		if reader != nil {
			reader.addStatus(&s)
		}
		if start.group != nil {
			s.KafkaTrouble = cmp.Or(start.group.Trouble(), s.KafkaTrouble)
		}
		for _, f := range flows {
			if trouble := f.Health().Trouble; s.KafkaTrouble == "" && trouble != nil {
				s.KafkaTrouble = trouble.Error()
			}
		}
		return s
	}
	a.metrics.Watch(queue, status, a.log)
	a.server.Follow(status, "")
	defer a.server.Follow(nil, "stopped")
	running, halt := context.WithCancelCause(ctx)
	defer halt(nil)
	defer a.watchCascades(ctx, queue, halt)()
	defer watchDrops(ctx, drops, halt)()
	defer start.watch(running)()
	if err = r.Run(running); ctx.Err() == nil && running.Err() != nil {
		return context.Cause(running)
	}
	return err
}

func (a *app) newRelay(o relay.Options) *relay.Relay {
	o.Flows = a.tracer.Sinks(o.Flows)
	return relay.New(o)
}

func (a *app) sinkOptions() conn.Options {
	return conn.Options{Logger: a.log, UnknownTopicGrace: a.unknownTopicGrace(), CreateTopics: a.cfg.TopicCreation(),
		Partitioner: partitioner.Name(a.cfg.Record.Partitioner), OnThrottle: a.metrics.Throttled}
}

// unknownTopicGrace turns 0 into what the sink takes for none.
func (a *app) unknownTopicGrace() time.Duration {
	if a.cfg.Relay.UnknownTopicGrace == 0 {
		return -1
	}
	return a.cfg.Relay.UnknownTopicGrace
}

// knownTopics are those that the configuration names without variables.
func (a *app) knownTopics() []string {
	var names []string
	router := a.cfg.Router()
	for _, t := range append([]relay.Template{router.Default}, routeTopics(router.Routes)...) {
		if name, static := t.Static(); static {
			if router.Rename != nil {
				name = router.Rename(name)
			}
			names = append(names, name)
		}
	}
	if t := a.cfg.Relay.Retry.DeadLetterTopic; t != "" {
		names = append(names, t)
	}
	return names
}

func routeTopics(routes []relay.Route) []relay.Template {
	ts := make([]relay.Template, len(routes))
	for i := range routes {
		ts[i] = routes[i].Topic
	}
	return ts
}

func (a *app) relayOptions(store relay.Store) relay.Options {
	c := a.cfg
	return relay.Options{
		Name: c.Relay.Name, Store: store, Claim: c.Relay.Claim,
		Router:          c.Router(),
		Retry:           c.Backoff(),
		OnDead:          c.Relay.Retry.OnDead,
		DeadLetterTopic: c.Relay.Retry.DeadLetterTopic,
		Batch:           c.Relay.Batch,
		BatchBytes:      int64(c.Relay.BatchBytes),
		BatchInterval:   c.Relay.BatchInterval,
		PollInterval:    c.Relay.PollInterval,
		AdaptivePolling: c.AdaptivePolling(),
		ClaimTimeout:    c.Relay.ClaimTimeout,
		DrainTimeout:    c.Relay.ShutdownTimeout,
		UntilDrained:    a.o.UntilDrained,
		SpreadFrom:      relay.SpreadFrom,
		Hooks: a.traffic.Hooks(&credentialHooks{Metrics: a.metrics, deny: c.Record.Headers.Deny, log: a.log,
			cloudEvents: c.Record.Profile == relay.ProfileCloudEventsBinary || c.Record.Profile == relay.ProfileCloudEventsStructured}),
		Logger: a.log,
	}
}
