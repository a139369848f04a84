package preview

import (
	"context"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/store"
)

// read passes up to Scan+1 rows to add.
func (p *previewer) read(ctx context.Context) error {
	stored, err := store.HasQueue(ctx, p.cfg)
	if err != nil {
		return err
	}
	refusals, err := store.Refusals(ctx, p.cfg, nil)
	if err != nil {
		return err
	}
	for _, r := range refusals {
		p.note(diagnosis.Say(preflight.Describe(r) + "; see ").Run("postrider doctor"))
	}
	if !stored {
		return p.readSnapshot(ctx)
	}
	if store.LogPosition.RuledOut(&p.cfg.Config) == nil {
		p.note(diagnosis.Say("log-only mode has started, so only parked events are shown; ").Run("postrider source show").Say(" reports how much of the log is unread"))
	}
	return p.readStore(ctx)
}

func (p *previewer) readStore(ctx context.Context) error {
	outbox, err := store.Open(ctx, p.cfg, store.Read)
	if err != nil {
		return err
	}
	defer func() { _ = outbox.Close() }()
	admin := outbox.Queue().SQL()
	if outbox.Can(ctx, store.CountBacklog) == nil {
		if err := store.CheckMode(ctx, outbox); err != nil {
			return err
		}
		if err := p.noteTable(ctx, outbox.Queue()); err != nil {
			return err
		}
	}
	if p.now, err = admin.CurrentTime(ctx); err != nil {
		return err
	}
	expired, err := admin.List(ctx, event.Filter{States: []event.State{event.StateAbandoned}, Limit: p.Scan + 1})
	if err != nil {
		return err
	}
	abandoned := map[event.RowID]bool{}
	for i := range expired {
		abandoned[expired[i].Row] = true
	}
	unsent := event.Filter{States: []event.State{event.StateNew, event.StateSending, event.StateFailed}, Limit: p.Scan + 1}
	if p.cfg.Relay.Retry.OnDead != event.OnDeadSkip {
		unsent.States = append(unsent.States, event.StateDead)
	}
	return admin.Walk(ctx, unsent, func(row *event.EventRow) error {
		if abandoned[row.Row] { // a relay takes it over at once
			row.State, row.NextRetryAt = event.StateNew, time.Time{}
		}
		if err := outbox.Queue().RejectLargeObjects(ctx, &row.Event); err != nil {
			return err
		}
		p.add(row)
		return nil
	})
}

// noteTable reports what a relay would log about the table.
func (p *previewer) noteTable(ctx context.Context, store store.Queue) error {
	p.note(store.Diagnoses().Warnings()...)
	p.note(store.Diagnoses().Notices()...)
	unknown, err := store.CountUnknown(ctx)
	if unknown.Value == 0 {
		return err
	}
	p.note(diagnosis.Say("some rows have a status that is not in outbox.states and would never be sent; see ").Run("postrider events list --status UNKNOWN"))
	if err != nil {
		return err
	}
	return p.noteLeftState(ctx, store)
}

func (p *previewer) noteLeftState(ctx context.Context, queue store.Queue) error {
	refusal, err := ops.LeftState(ctx, p.cfg, queue)
	if refusal != nil { // Only Kafka knows whether a relay has run before.
		p.note(diagnosis.Say("unless a relay has run on this outbox before, it will not start: " + refusal.Thing + " " + refusal.Reason))
	}
	return err
}

func (p *previewer) readSnapshot(ctx context.Context) error {
	p.skipAll = p.cfg.Relay.Snapshot == config.SnapshotNever
	err := store.WalkSnapshot(ctx, p.cfg, func(row *event.EventRow) bool {
		p.add(row)
		return p.scanned <= p.Scan
	})
	switch {
	case err != nil:
		return err
	case p.scanned == 0:
		p.note(diagnosis.Say("events whose rows are deleted at once exist only in the log and cannot be previewed"))
	case p.skipAll:
		p.note(diagnosis.Say("relay.snapshot is never, so these rows would not be published; they show what new events will look like"))
	case p.cfg.Relay.Snapshot != config.SnapshotInitial:
		p.note(diagnosis.Say("the relay will not start until relay.snapshot is set: initial publishes these rows, never skips them"))
	}
	return p.noteLeftState(ctx, nil)
}
