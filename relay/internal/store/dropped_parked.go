package store

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/source/cdc/logrelay"
	"github.com/postrider/postrider/relay/internal/source/cdc/parked"
	"github.com/postrider/postrider/relay/internal/source/drivers"
	"github.com/postrider/postrider/relay/internal/source/table"
	"github.com/postrider/postrider/relay/internal/store/dropped"
)

// parkedTables implements dropped.Table. Services may delete their outbox rows at once, and a relay may be unable to read
// them, so its record has the outbox table's storage as well as some rows. Either shows that the table is the same.
type parkedTables struct {
	parked.Probe
	cfg  *Target
	open *logOnly // It is nil if the tables are only checked.
}

// parkedLedger leaves out the schema, which relays of one table may or may not spell out. With lanes, outbox.name is exclusive.
func parkedLedger(cfg *Target) dropped.Ledger {
	parts, _ := outbox.SplitTable(cfg.Outbox.Table) // The configuration check reports an error.
	return dropLedger(cfg, "parked", parts[max(len(parts)-1, 0):])
}

func (l *logOnly) dropGuard(log *slog.Logger) *dropped.Guard {
	a := l.SQL()
	probe := parked.Probe{Query: a.Query, Dialect: a.DB(), Outbox: l.cfg.Outbox.Table}
	return &dropped.Guard{Shared: l.cfg.Shared, Table: parkedTables{probe, l.cfg, l}, Ledger: parkedLedger(l.cfg), Log: orDiscard(log), MarkEmpty: true, Refresh: time.Minute}
}

func checkParked(ctx context.Context, cfg *Target, t *parked.Table) error {
	guard := dropped.Guard{Table: parkedTables{Probe: t.Probe(), cfg: cfg}, Ledger: parkedLedger(cfg)}
	return guard.Check(ctx)
}

// checkParkedEarly precedes the opening that would create the parked tables.
func checkParkedEarly(ctx context.Context, cfg *Target, t *parked.Table) error {
	ctx, cancel := context.WithTimeout(ctx, earlyCheckTimeout)
	defer cancel()
	err := onlyDropped(checkParked(ctx, cfg, t))
	if err != nil {
		_ = t.Unmark(ctx) // It matters only if the table is then created by SQL, and the refusal matters more.
	}
	return err
}

func (p parkedTables) Mark(ctx context.Context) error {
	return p.open.withParked(ctx, func(t *parked.Table) error { return t.Mark(ctx) })
}

func (p parkedTables) Describe(ctx context.Context, adding []event.RowID) (*dropped.Record, error) {
	if has, err := p.HasRows(ctx, true); err != nil || !has && len(adding) == 0 {
		return nil, err
	}
	storage, err := p.OutboxStorage(ctx)
	if err != nil || storage == "" {
		return nil, err
	}
	r := &dropped.Record{Storage: storage}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second) // The storage must do if the table is locked or unreadable.
	defer cancel()
	if rows, err := p.open.outboxRows(ctx); err == nil {
		r.Rows, _ = rows.LastDigests(ctx, recordedRows)
	}
	return r, nil
}

func (p parkedTables) Refusal(ctx context.Context, r *dropped.Record, _ bool) error {
	// Only replays reach a new table before its loss is accepted.
	if restored, err := p.HasRows(ctx, false); restored || err != nil {
		return err
	}
	if same, err := p.sameOutbox(ctx, r); !same || err != nil {
		return err
	}
	// An earlier release leaves log-only mode without clearing the record.
	if c, err := readCheckpoint(ctx, p.cfg); err != nil || c != nil && c.Position == nil {
		return err
	}
	events, state := p.Names()
	return dropRefusal(events, "failed, dead, blocked, scheduled or queued by a replay or snapshot", "the failed, dead, blocked and scheduled events in it count as sent and are never published",
		diagnosis.Say("restore it and "+state+" from a backup; the events that were parked after it stay lost\n"+
			"or accept the loss: stop all relays and run: ").Run("postrider lanes reset").
			Say("\nbefore you start the relays, list the lost events that still have an outbox row, including discarded ones: ").Run("postrider verify").
			Say("\nand queue those that should be published now: ").Run("postrider events replay EVENT_ID"))
}

// sameOutbox compares the table's storage first. DELETE keeps that, so a test that empties its outbox with DELETE stops the relay.
func (p parkedTables) sameOutbox(ctx context.Context, r *dropped.Record) (bool, error) {
	switch storage, err := p.OutboxStorage(ctx); {
	case err != nil:
		return false, err
	case storage == "": // A migration may be about to put it back.
		return false, errors.New("cannot check for a dropped parked table: the outbox table is missing")
	case storage == r.Storage || len(r.Rows) == 0:
		return storage == r.Storage, nil
	}
	rows, err := table.OpenUnmarked(ctx, drivers.Connect, Options(p.cfg, Read))
	if unreadable(err) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	defer func() { _ = rows.Close() }()
	return hasRecordedRow(ctx, rows, r)
}

func readCheckpoint(ctx context.Context, cfg *Target) (*logrelay.Checkpoint, error) {
	return (&logSource{LogReader: LogReader{cfg: cfg}}).checkpoint(ctx)
}

// resetDroppedParked is the lane reset that accepts the loss of the parked table. The log position stays.
func resetDroppedParked(ctx context.Context, cfg *Target, t *parked.Table, o lanesOptions) (LanesReset, error) {
	o.keepTopic = true
	res, err := resetLanes(ctx, cfg, o)
	if err != nil || o.dryRun {
		return res, err
	}
	if err := restoreState(ctx, cfg, t); err != nil {
		return res, err
	}
	return res, parkedLedger(cfg).Save(ctx, nil)
}

// restoreState brings a new state table up to the checkpoint. Otherwise the next start would be taken for a first one.
func restoreState(ctx context.Context, cfg *Target, t *parked.Table) error {
	if seq, _, err := t.State(ctx); err != nil || seq > 0 {
		return err
	}
	c, err := readCheckpoint(ctx, cfg)
	if c == nil {
		return err
	}
	err = t.SetBookmark(ctx, func(string) (string, error) {
		text, err := json.Marshal(logrelay.Bookmark{Outbox: cfg.Outbox.Name, Stamp: c.Stamp})
		return string(text), err
	})
	if err != nil {
		return err
	}
	// The drop may have kept the last batch from being parked, so that is left to the next relay.
	return t.Park(ctx, max(c.Seq-1, 1), nil)
}

// guardedParked keeps the log reader from going on with a recreated table.
type guardedParked struct{ *LogReader }

// Guarded returns the parked table for a relay's log reader. It must follow GuardAgainstDrops.
func (r *LogReader) Guarded() logrelay.Parked { return guardedParked{r} }

// State begins every session, so it follows each takeover, error and snapshot.
func (p guardedParked) State(ctx context.Context) (int64, string, error) {
	p.guard.Doubt()
	if err := p.guard.Check(ctx); err != nil {
		return 0, "", err
	}
	p.guard.Keep(ctx)
	return p.LogReader.State(ctx)
}

// BlockedKeys checks after it has read, because only that shows which table the read has seen.
func (p guardedParked) BlockedKeys(ctx context.Context, limit int) ([]string, error) {
	keys, err := p.LogReader.BlockedKeys(ctx, limit)
	if err != nil {
		return nil, err
	}
	return keys, p.guard.Check(ctx)
}

// Park writes the record before the first row, so that a relay that is killed leaves no row without it.
func (p guardedParked) Park(ctx context.Context, seq int64, changes []cdc.Change) error {
	if len(changes) > 0 {
		p.guard.Keep(ctx, changes[0].Event.Row)
	}
	if err := p.guard.Check(ctx); err != nil {
		return err
	}
	return p.LogReader.Park(ctx, seq, changes)
}
