package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/engine"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/observe/condition"
	"github.com/postrider/postrider/relay/internal/observe/tracing"
	"github.com/postrider/postrider/relay/internal/ops/startup"
	"github.com/postrider/postrider/relay/internal/source/db/primary"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/task"
)

// This file is the life of one outbox. Its functions nest, and each waits for what it has started, in reverse order:
//
//	work       the tracer, the Kafka probe, the sampler of consumers and the follower of the primary, which outlive each engine
//	  loop     calls once again after an error that waiting can cure
//	    once   the table, then tableTasks, which need no Kafka, and then the assembly
//	      runEngine   the assembly's tasks, and then the engine, which locks the table and joins the group
//
// Shutdown ends ctx. That cancels the tasks at once, except for those started with context.WithoutCancel, while the engine
// drains: it stops reading, sends what is in flight, closes its flows, marks the rows, leaves the group and closes the table.

// work relays until ctx ends, the outbox is drained, or an operator must act.
func (a *app) work(ctx context.Context) error {
	if a.cfg.Relay.Claim == event.ClaimRows {
		a.log.Info("relay.claim is rows: per-key order is not guaranteed with several relays or after a crash; use lanes or single to preserve it")
	}
	a.tracer = tracing.Start(ctx, tracing.Options{
		Endpoint: a.cfg.Tracing.Endpoint, Relay: a.cfg.Relay.Name, Outbox: a.cfg.Outbox.Name, Version: a.o.Version, Logger: a.log,
	})
	defer a.tracer.Close()
	defer task.Background(context.WithoutCancel(ctx), a.metricsExposed.then(a.probeKafka), a.metricsExposed.then(a.consumers.Run), a.followPrimary)()
	if a.o.Dev != nil {
		return a.workForDev(ctx)
	}
	return a.loop(ctx)
}

func (a *app) probeKafka(ctx context.Context) {
	a.kafka.Probe(ctx, fmt.Sprint(a.cfg.Kafka.Reveal()), a.metrics, a.processLog)
}

func (a *app) followPrimary(ctx context.Context) {
	if !store.Dialect(a.o.Config).Traits().Embedded {
		primary.FollowShared(ctx, a.cfg.Shared, a.cfg.StoreURL(), a.processLog)
	}
}

// loop runs one engine after another. An engine that has lost its table is replaced, since its events in flight are no longer
// its own, and so is one whose database failed before it began to work. Opening the table again shows whether the error is
// an outage or needs an operator.
func (a *app) loop(ctx context.Context) error {
	var said string
	for wait := task.FirstWait; ; {
		began := time.Now()
		err := a.once(ctx)
		if time.Since(began) > task.LongestWait {
			wait, said = task.FirstWait, ""
		}
		setup := diagnosis.As(err)
		switch {
		case ctx.Err() != nil && a.o.UntilDrained:
			return cmp.Or(a.failures.Explain(ctx, ""), fmt.Errorf("stopped before the outbox was drained: %w", context.Cause(ctx)))
		case err == nil, ctx.Err() != nil && (errors.Is(err, ctx.Err()) || errors.Is(err, engine.ErrOwnershipLost)):
			return nil
		case errors.Is(err, errLanesAdopted):
			continue
		case a.waitsOut(err):
			if a.condition.Enter(condition.Waiting, refuser(err), err); err.Error() != said {
				said = err.Error()
				a.waits(refuser(err), err)
			}
		case setup != nil && setup.Kind != diagnosis.Unreachable:
			return err
		case errors.Is(err, engine.ErrOwnershipLost):
			a.log.Warn("outbox table lock lost (the database session ended or the table was replaced); restarting the relay")
			wait = task.FirstWait
		default:
			a.log.Warn("relay failed; restarting", "error", err)
		}
		task.Sleep(ctx, wait)
		wait = min(2*wait, task.LongestWait)
	}
}

// once runs one engine to its end. Opening waits for the database, and assembling for Kafka.
func (a *app) once(ctx context.Context) error {
	table, err := a.open(ctx)
	if err != nil {
		return err
	}
	defer a.close(table) // The table is still open here if no engine has run.
	defer task.Background(ctx, a.tableTasks(ctx, table)...)()

	assemble := a.assembleMarking
	if table.reader != nil {
		assemble = a.assembleLogOnly
	}
	parts, err := assemble(ctx, table)
	if err != nil {
		return err
	}
	return a.runEngine(ctx, table, parts)
}

// runEngine runs the engine beside its tasks and guards. The engine closes the flows and the group.
func (a *app) runEngine(ctx context.Context, table *openTable, parts *assembly) error {
	a.condition.Run(parts.status)
	defer task.Background(context.WithoutCancel(ctx), parts.drainTasks...)()
	defer task.Background(ctx, parts.tasks...)()
	defer a.condition.Enter(condition.Stopped, "", nil)

	running, stopGuards := task.Guarded(ctx, parts.guards...)
	defer stopGuards()
	defer a.checkStartup(running, table, parts)()
	err := parts.engine.Run(running)
	if ctx.Err() == nil && running.Err() != nil { // A guard has stopped the engine.
		return context.Cause(running)
	}
	return err
}

func (a *app) checkStartup(ctx context.Context, table *openTable, parts *assembly) (stop func()) {
	ready := func() { a.o.Notify("READY=1") }
	if a.o.UntilDrained { // Such a run replaces no other, and may be over before the checks.
		a.condition.SetChecks(nil)
		ready()
		return func() {}
	}
	checks := &startup.Checks{
		Config: a.o.Config, Kafka: a.kafka, Outbox: table.Outbox, Group: parts.Group, Reader: table.reader,
		Condition: a.condition, Log: a.log, OnReady: ready, OnWorking: a.hasAccess,
	}
	return checks.Start(ctx)
}
