package store

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db/position"
	"github.com/postrider/postrider/relay/internal/store/dropped"
	"github.com/postrider/postrider/relay/internal/task"
)

const (
	// recordedRows is how many outbox rows a dropped.Record describes.
	recordedRows = 4
	// earlyCheckTimeout bounds the check before a relay creates missing tables, which spares an operator from restoring
	// over empty ones. A relay must open its outbox while Kafka is down, so it checks again before it publishes.
	earlyCheckTimeout = 5 * time.Second
)

// GuardAgainstDrops fails if the parked or companion table was dropped. Otherwise it returns the store for the engine, and a
// guard to run beside it, which is nil if neither table is in use. reader is nil in the marking modes.
func GuardAgainstDrops(ctx context.Context, cfg *Target, o Outbox, reader *LogReader, log *slog.Logger) (event.Store, task.Guard, error) {
	if l, ok := o.(*logOnly); ok {
		reader.guard = l.dropGuard(log)
		return o.Queue(), reader.guard.Watch, reader.guard.Check(ctx)
	}
	guard, err := companionGuard(ctx, cfg, o.Queue(), log)
	if guard == nil {
		return o.Queue(), nil, err
	}
	companion := guard.Table.(companionTable)
	if err := guard.Check(ctx); err != nil || !companion.InUse() {
		return o.Queue(), nil, err
	}
	return &guardedQueue{Store: companion.outbox, guard: guard}, guard.Watch, nil
}

// CheckDropped returns the error with which a relay refuses a dropped table. It changes nothing.
func CheckDropped(ctx context.Context, cfg *Target) error {
	if cfg.LogOnly() {
		table, err := OpenParked(ctx, cfg)
		if err != nil {
			return err
		}
		defer func() { _ = table.Close() }()
		return checkParked(ctx, cfg, table)
	}
	q, err := OpenQueue(ctx, cfg, Read)
	if err != nil {
		return err
	}
	defer func() { _ = q.Close() }()
	return checkCompanion(ctx, cfg, q)
}

// acceptLoss takes the result of a check. If the table was dropped, it warns, and reports that there is a record to clear.
func acceptLoss(checked error, log *slog.Logger) (lost bool, err error) {
	if !errors.Is(checked, dropped.ErrDropped) {
		return false, checked
	}
	refusal := diagnosis.As(checked)
	orDiscard(log).Warn("a reset accepts the loss of a dropped table", "loss", refusal.Thing+" "+refusal.Reason)
	return true, nil
}

// onlyDropped leaves other errors to the steps that follow a check, which explain them better.
func onlyDropped(err error) error {
	if errors.Is(err, dropped.ErrDropped) {
		return err
	}
	return nil
}

// dropRefusal leaves it to the operator whether anything was lost. Only the dropped table knew, and a relay that cleared the
// record whenever the table looked empty would race with another that was adding a row.
func dropRefusal(table, states, consequence string, fix diagnosis.Text) error {
	return diagnosis.Conflict.New("table "+table,
		"has held rows, and is now missing or new, so "+consequence).Wrap(dropped.ErrDropped).
		Say("if no event was " + states + " when it was dropped, nothing is lost; stop all relays and run: ").Run("postrider lanes reset").
		Say("\notherwise ").Then(fix).
		Say("\ntests that empty or recreate their tables but keep their Kafka need a new outbox.name for each run\n" +
			"if a migration tool dropped it, exclude Postrider's tables there: see docs/reference/tables.md#migration-tools")
}

func dropLedger(cfg *Target, table ...any) dropped.Ledger {
	return dropped.Ledger{Outbox: cfg.Outbox.Name, Table: position.Digest(table...), Cluster: cfg.Cluster}
}

type digester interface {
	Digests(ctx context.Context, rows []event.RowID) (map[event.RowID]string, error)
}

// hasRecordedRow reports whether the outbox table still has one of the events that a record describes.
func hasRecordedRow(ctx context.Context, outbox digester, r *dropped.Record) (bool, error) {
	found, err := outbox.Digests(ctx, slices.Collect(maps.Keys(r.Rows)))
	maps.DeleteFunc(found, func(row event.RowID, digest string) bool { return r.Rows[row] != digest })
	return len(found) > 0, err
}
