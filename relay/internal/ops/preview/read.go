package preview

import (
	"context"
	"errors"
	"fmt"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/config"
	"github.com/postrider/postrider/relay/internal/cdc"
	"github.com/postrider/postrider/relay/internal/cdc/parked"
	"github.com/postrider/postrider/relay/internal/store"
)

// read passes up to Scan+1 rows to add.
func (p *previewer) read(ctx context.Context) error {
	stored, err := hasStore(ctx, p.cfg)
	if err != nil {
		return err
	}
	if !stored {
		return p.readSnapshot(ctx)
	}
	if p.cfg.LogOnly() {
		p.note("log-only mode has started, so only parked events are shown; postrider source show reports how much of the log is unread")
	}
	return p.readStore(ctx)
}

// hasStore is false only in log-only mode before its first start.
func hasStore(ctx context.Context, cfg *config.Config) (bool, error) {
	if !cfg.LogOnly() {
		return true, nil
	}
	table, err := store.OpenParked(ctx, cfg)
	if err != nil {
		return false, err
	}
	defer func() { _ = table.Close() }()
	return table.Started(ctx)
}

func (p *previewer) readStore(ctx context.Context) error {
	outbox, err := store.Open(ctx, p.cfg, store.Read)
	if err != nil {
		return err
	}
	defer func() { _ = outbox.Close() }()
	admin := outbox.Queue().SQL()
	if outbox.Can(ctx, store.CountBacklog) == nil {
		if err := parked.CheckReleased(ctx, admin); err != nil {
			return err
		}
		if err := p.noteTable(ctx, outbox.Queue()); err != nil {
			return err
		}
	}
	if p.now, err = admin.CurrentTime(ctx); err != nil {
		return err
	}
	unsent := relay.Filter{States: []relay.State{relay.StateNew, relay.StateSending, relay.StateFailed}, Limit: p.Scan + 1}
	if p.cfg.Relay.Retry.OnDead != relay.OnDeadSkip {
		unsent.States = append(unsent.States, relay.StateDead)
	}
	return admin.Walk(ctx, unsent, func(row *relay.EventRow) error {
		p.add(row)
		return nil
	})
}

// noteTable reports what a relay would log about the table.
func (p *previewer) noteTable(ctx context.Context, store store.Queue) error {
	if w, ok := store.(interface{ Warnings() []string }); ok {
		p.note(w.Warnings()...)
	}
	p.note(store.Notices()...)
	unknown, err := store.CountUnknown(ctx)
	if unknown.Value > 0 {
		p.note("some rows have a status that is not in outbox.states and would never be sent; see postrider events list --status UNKNOWN")
	}
	return err
}

// walkSnapshot visits the rows that a snapshot would publish, until visit returns false.
func walkSnapshot(ctx context.Context, cfg *config.Config, visit func(*relay.Event) bool) error {
	log, err := store.ChangeLog(ctx, cfg, nil)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	enough := errors.New("scan limit reached")
	err = log.(cdc.Previewer).PreviewSnapshot(ctx, func(e *relay.Event) error {
		if visit(e) {
			return nil
		}
		cancel() // or the driver would read the rest of the result
		return enough
	})
	if err != nil && !errors.Is(err, enough) {
		return fmt.Errorf("preview the snapshot: %w", err)
	}
	return nil
}

func (p *previewer) readSnapshot(ctx context.Context) error {
	p.skipAll = p.cfg.Relay.Snapshot == config.SnapshotNever
	err := walkSnapshot(ctx, p.cfg, func(e *relay.Event) bool {
		p.add(new(parked.RowOf(e)))
		return p.scanned <= p.Scan
	})
	switch {
	case err != nil:
		return err
	case p.scanned == 0:
		p.note("events whose rows are deleted at once exist only in the log and cannot be previewed")
	case p.skipAll:
		p.note("relay.snapshot is never, so these rows would not be published; they show what new events will look like")
	case p.cfg.Relay.Snapshot != config.SnapshotInitial:
		p.note("the relay will not start until relay.snapshot is set: initial publishes these rows, never skips them")
	}
	return nil
}
