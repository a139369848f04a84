package run

import (
	"cmp"
	"context"
	"time"

	"github.com/postrider/postrider/relay/internal/engine"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/format"
	"github.com/postrider/postrider/relay/internal/kafka/cluster"
	"github.com/postrider/postrider/relay/internal/observe/hooks"
	"github.com/postrider/postrider/relay/internal/ops/stall"
	"github.com/postrider/postrider/relay/internal/ops/tablewatch"
	"github.com/postrider/postrider/relay/internal/ops/verify"
	"github.com/postrider/postrider/relay/internal/retention"
	"github.com/postrider/postrider/relay/internal/source/cdc/logrelay"
	"github.com/postrider/postrider/relay/internal/source/lineage"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/store/logonly"
	"github.com/postrider/postrider/relay/internal/task"
	"github.com/postrider/postrider/relay/internal/text/advice"
)

// This file says what a relay consists of, and run.go when each part starts and stops. A new background task goes into
// tableTasks if it must work while Kafka is down, and otherwise into one of the assembly's lists. One that must also outlive
// restarts and a database outage goes beside the Kafka probe, in work.

// tableTasks run from when the table is open until shutdown begins or the engine ends.
func (a *app) tableTasks(ctx context.Context, table *openTable) []task.Task {
	rows := &tablewatch.Watcher{Config: a.cfg, Outbox: table.Outbox, Metrics: a.metrics, Log: a.log, Unknown: &a.unknownStatus}
	pruning := &retention.Job{Config: a.o.Config, Metrics: a.metrics, Log: a.log, Shared: a.cfg.Shared, Open: func(ctx context.Context) (*retention.Pruner, error) {
		return table.Pruner(ctx, store.PruneOptions{Logger: a.log, Background: !a.o.UntilDrained, Find: verify.Finder(a.cfg)})
	}}
	stalls := &stall.Watcher{
		Detector: &a.stalls, Limit: stall.Limit(a.o.Config), Queue: table.Queue(), Condition: a.condition, Log: a.log,
		UnreadLog: table.reader.Unread, Idle: a.idle.Load, StandsBy: table.lanes.standsBy, Shared: a.cfg.Shared,
	}
	var countIn, pruneIn time.Duration
	if a.o.UntilDrained { // A short run could end before a step in the background does.
		countIn, pruneIn = rows.CountUnknown(ctx), pruning.Step(ctx)
	}
	return []task.Task{
		rows.WatchTimeZone,
		rows.CheckIDOrder,
		rows.AdviseScheduleIndex,
		task.Repeat(countIn, rows.CountUnknown),
		task.Repeat(pruneIn, pruning.Step),
		a.metricsExposed.then(task.Repeat(0, rows.MeasureSize)),
		stalls.Run,
	}
}

// assembly is an engine that is ready to run, with what runs beside it.
type assembly struct {
	*cluster.Publisher
	site    *lineage.Site
	options engine.Options
	engine  *engine.Relay
	reader  *logonly.Reader // It is nil in the marking modes.

	tasks      []task.Task  // They are canceled when shutdown begins.
	drainTasks []task.Task  // They are canceled only once the engine has drained and closed the table.
	guards     []task.Guard // They are like tasks, but an error ends the engine. It restarts, unless the error needs an operator.
}

// assembleMarking builds a relay that polls the outbox table, and marks or deletes its rows.
func (a *app) assembleMarking(ctx context.Context, table *openTable) (*assembly, error) {
	parts, err := a.assembleShared(ctx, table, nil, a.cfg.Relay.Flows)
	if err != nil {
		return nil, err
	}
	if parts.Group == nil { // Otherwise the group keeps the binding.
		keepBinding, err := a.admitWithoutLanes(ctx, table, parts)
		if err != nil {
			parts.Discard(ctx)
			return nil, err
		}
		parts.drainTasks = append(parts.drainTasks, keepBinding)
	}
	numbers := a.guardNumbers(table, parts)
	o, probed := parts.options, a.probes(table.Queue())
	o.Hooks = a.observers(table, append(numbers, parts.site)...)
	o.BacklogBatch = a.backlogBatch()
	o.AdaptivePolling = o.AdaptivePolling && !probed // The probe notices the next event more cheaply.
	for _, flow := range parts.Flows {
		o.Flows = append(o.Flows, a.tracer.Sink(flow))
	}
	parts.engine = engine.New(o)
	parts.tasks = append(parts.tasks, a.wake.forward(parts.engine.Wake, parts.engine.Status), a.tail(table, parts.engine))
	if probed {
		parts.tasks = append(parts.tasks, a.probeTable(table.Queue(), parts.engine))
	}
	return parts, nil
}

// assembleLogOnly builds a relay whose reader publishes from the change log, and whose engine polls the parked table.
// The engine runs the reader together with the group, and stops it before the flow closes, so that it can save its position.
func (a *app) assembleLogOnly(ctx context.Context, table *openTable) (*assembly, error) {
	parts, err := a.assembleShared(ctx, table, table.reader.LogReader, 1) // Concurrent transactions would overwrite the first lane's offset.
	if err != nil {
		return nil, err
	}
	numbers := a.guardNumbers(table, parts)
	o := parts.options
	// The site observes only the engine. It keeps the last row that was published, and the log has a position instead.
	o.Hooks = a.observers(table, append(numbers, parts.site)...)
	flow := table.reader.Attach(ctx, parts.Group, parts.Flows[0], o.UntilDrained, logrelay.Options{
		Router: o.Router, Encode: o.Encode, Batch: a.backlogBatch(), BatchBytes: o.BatchBytes, BatchInterval: o.BatchInterval,
		Hooks: a.observers(table, numbers...), CheckRead: o.CheckRead, Logger: o.Logger, Attempts: &a.logAttempts, OnParked: func() { parts.engine.Wake() },
	})
	// The reader parks a key's events while one of them is unmarked, so a busy key might otherwise never leave the parked table.
	o.PromptMarks = true
	o.Lanes, o.Flows = table.reader, []event.Sink{a.tracer.Sink(flow)}
	parts.engine, parts.reader = engine.New(o), table.reader
	parts.tasks = append(parts.tasks, a.wake.forward(parts.engine.Wake, parts.engine.Status))
	return parts, nil
}

// searchLimit bounds how long a starting relay looks for its unsent events in their topics.
const searchLimit = 30 * time.Second

// assembleShared connects to Kafka, and sets up the options and guards that both modes have.
func (a *app) assembleShared(ctx context.Context, table *openTable, changeLog *store.LogReader, flows int) (_ *assembly, err error) {
	queue, o := table.Queue(), a.engineOptions()
	if a.o.Dev != nil {
		if err := a.o.Dev.Admit(ctx, queue); err != nil {
			return nil, err
		}
	}
	if a.failures.NoErrors = !queue.SQL().StoresErrors(); a.failures.NoErrors {
		o.Logger = advice.Invocation{NoErrors: true}.Logger(o.Logger)
	}
	if o.Encode, err = format.Resolve(ctx, a.o.Config, a.cfg.Cluster, a.encoder, a.log); err != nil {
		return nil, err
	}
	site, err := store.NewSite(ctx, a.withLanes, queue, store.Searcher(a.cfg, queue, verify.Locator(a.cfg), searchLimit, a.log))
	if err != nil {
		return nil, err
	}
	p, err := a.newPublisher(ctx, table, site, flows)
	if err != nil {
		return nil, err
	}
	if err := a.connect(ctx, table, p.Flows[0], o.Logger); err != nil {
		p.Discard(ctx)
		return nil, err
	}
	polled, watchDrops, err := store.GuardAgainstDrops(ctx, a.cfg, table.Outbox, changeLog, a.log)
	if err != nil {
		p.Discard(ctx)
		return nil, err
	}
	if o.Store = polled; p.Group != nil {
		o.Lanes, o.LaneCount = p.Group, p.Group.Topic().Lanes
		table.lanes.group.Store(p.Group)
		a.member.Store(&p.Group.Topic().Run)
	}
	watchFacts := func(ctx context.Context) error { return p.Facts.Watch(ctx) } // Without lanes, they are set later.
	guards := []task.Guard{watchDrops, watchFacts, retention.CascadeGuard(ctx, a.o.Config, queue, a.log)}
	return &assembly{Publisher: p, site: site, options: o, guards: guards}, nil
}

// observers returns all that hears what becomes of events.
func (a *app) observers(table *openTable, more ...hooks.Observer) event.Hooks {
	set := hooks.Set{Hooks: a.metrics, Observers: append(more, a.failures, a.traffic, a.headers), OnLanes: []func(int){table.lanes.set}}
	if a.o.Dev != nil {
		set.Observers, set.OnLanes = append(set.Observers, a.o.Dev.Events), append(set.OnLanes, a.o.Dev.Lanes)
	}
	return set
}

func (a *app) engineOptions() engine.Options {
	c := a.cfg
	return engine.Options{
		Claim:           c.Relay.Claim,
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
		MaxBlockedKeys:  engine.MaxBlockedKeys,
		SpreadFrom:      engine.SpreadFrom,
		Logger:          a.log,
		Shared:          c.Shared,
	}
}

// status adds to the engine's own what only the other parts know, such as a connection that fails before any record does.
func (parts *assembly) status() event.Status {
	s := parts.engine.Status()
	if parts.reader != nil {
		parts.reader.AddStatus(&s)
	}
	if parts.Group != nil {
		s.KafkaTrouble = cmp.Or(parts.Group.Trouble(), s.KafkaTrouble)
	}
	for _, f := range parts.Flows {
		if trouble := f.Health().Trouble; s.KafkaTrouble == "" && trouble != nil {
			s.KafkaTrouble = trouble.Error()
		}
	}
	return s
}
