package store

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db/position"
	"github.com/postrider/postrider/relay/internal/source/drivers"
	"github.com/postrider/postrider/relay/internal/source/table"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
	"github.com/postrider/postrider/relay/internal/store/dropped"
	"github.com/postrider/postrider/relay/internal/task"
)

// companionTable implements dropped.Table. Its record describes outbox rows that had a companion row.
type companionTable struct {
	*table.Companion
	outbox *table.Store
}

// companionGuard returns nil if q has no use for a companion.
func companionGuard(ctx context.Context, cfg *Target, q Queue, log *slog.Logger) (*dropped.Guard, error) {
	s, ok := q.(*table.Store)
	if !ok || s.Companion() == nil {
		return nil, nil
	}
	identity, err := s.Identity(ctx)
	if err != nil {
		return nil, err
	}
	return &dropped.Guard{Shared: cfg.Shared, Table: companionTable{s.Companion(), s}, Ledger: dropLedger(cfg, "companion", position.Names(identity)),
		Log: orDiscard(log), Optional: cfg.Relay.Claim != event.ClaimLanes, Refresh: time.Second}, nil
}

func checkCompanion(ctx context.Context, cfg *Target, q Queue) error {
	guard, err := companionGuard(ctx, cfg, q, nil)
	if guard == nil {
		return err
	}
	return guard.Check(ctx)
}

// checkMissingCompanion precedes the opening that would create the companion.
func checkMissingCompanion(ctx context.Context, cfg *Target) error {
	if t := cfg.Table(); t.Own && !mapping.Extended(t) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, earlyCheckTimeout)
	defer cancel()
	if missing, _ := table.MissingCompanion(ctx, drivers.Connect, Options(cfg, Read)); len(missing) == 0 {
		return nil
	}
	return onlyDropped(CheckDropped(ctx, cfg))
}

// forgetCompanion clears the record of q's companion. q may be nil.
func forgetCompanion(ctx context.Context, cfg *Target, q Queue) error {
	guard, err := companionGuard(ctx, cfg, q, nil)
	if guard == nil {
		return err
	}
	return guard.Ledger.Save(ctx, nil)
}

func (c companionTable) Describe(ctx context.Context, adding []event.RowID) (*dropped.Record, error) {
	rows, err := c.SomeRows(ctx, recordedRows)
	if err != nil {
		return nil, err
	}
	digests, err := c.Digests(ctx, rows)
	if err == nil && len(digests) == 0 {
		digests, err = c.Digests(ctx, adding)
	}
	if err != nil || len(digests) == 0 {
		return nil, err
	}
	now, err := c.outbox.SQL().CurrentTime(ctx)
	return &dropped.Record{At: now.UnixMicro(), Rows: digests}, err
}

// Refusal lets a test's reset pass if the recorded events are gone from the outbox. Writing them again with the same
// created_at looks like a dropped companion, and stops the relay.
func (c companionTable) Refusal(ctx context.Context, r *dropped.Record, exists bool) error {
	if exists {
		if restored, err := c.HasRowFrom(ctx, r.At); restored || err != nil {
			return err
		}
	}
	if same, err := hasRecordedRow(ctx, c, r); !same || err != nil {
		return err
	}
	return dropRefusal(c.Name(), "failed, dead, discarded or redirected", "dead and discarded events may be published, and redirects are forgotten",
		diagnosis.Say("restore it from a backup; the discards that were made after it stay lost\n"+
			"or accept the loss: stop all relays and run: ").Run("postrider lanes reset").
			Say("\nbefore you start the relays, mark as sent or move away the rows that must not be published; list them with: ").Run("postrider events list --status new,failed"))
}

// guardedQueue keeps a running relay from publishing what it has read beside a recreated companion.
type guardedQueue struct {
	*table.Store
	guard     *dropped.Guard
	trusted   atomic.Bool // The guard has agreed since the last takeover and the last failed read.
	checkedAt time.Time   // Only Fetch uses it.
}

func (q *guardedQueue) Own(ctx context.Context, lanes []event.OwnLane) error {
	q.trusted.Store(false)
	return q.Store.Own(ctx, lanes)
}

// Fetch checks after it has read, because only that shows which table the read has seen.
func (q *guardedQueue) Fetch(ctx context.Context, f event.Fetch) (event.Fetched, error) {
	got, err := q.Store.Fetch(ctx, f)
	trusted := q.trusted.Swap(err == nil)
	if err != nil || trusted && !q.needsCheck(got.Events) {
		return got, err
	}
	if !trusted {
		q.guard.Doubt()
	}
	if err = q.guard.Check(ctx); err == nil {
		if q.checkedAt = time.Now(); !trusted {
			q.guard.Keep(ctx)
		}
		return got, nil
	}
	q.trusted.Store(false)
	if errors.Is(err, dropped.ErrKafka) { // An error would be reported as the database's.
		q.guard.Log.Warn("waiting for Kafka", "error", err)
		task.Sleep(ctx, 2*time.Second)
		err = ctx.Err()
	}
	return event.Fetched{More: true}, errors.Join(err, q.Rescan(ctx)) // The scan has moved past the events.
}

// needsCheck limits a busy relay to one check a second, unless an event that had a companion row looks new.
func (q *guardedQueue) needsCheck(events []*event.Event) bool {
	saved := q.guard.Saved()
	return len(events) > 0 && time.Since(q.checkedAt) > time.Second ||
		saved != nil && slices.ContainsFunc(events, func(e *event.Event) bool { return e.State == event.StateNew && saved.Rows[e.Row] != "" })
}

// Settle writes the record before the first companion row, so that a relay that is killed leaves no row without it.
func (q *guardedQueue) Settle(ctx context.Context, outs []event.Outcome) ([]event.RowID, error) {
	for i := range outs {
		if state := outs[i].State; state == event.StateFailed || state == event.StateDead {
			q.guard.Keep(ctx, outs[i].Row)
			break
		}
	}
	return q.Store.Settle(ctx, outs)
}
