package store

import (
	"context"
	"slices"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/config"
	"github.com/postrider/postrider/relay/internal/cdc"
	"github.com/postrider/postrider/relay/internal/cdc/parked"
	"github.com/postrider/postrider/relay/internal/table/mapped"
	"github.com/postrider/postrider/relay/internal/table/sqlstore"
)

// LogReader is the change log and the parked table of a log-only outbox. It implements logrelay.Parked.
type LogReader struct {
	*parked.Table
	Log cdc.Log

	cfg      *config.Config
	polled   Queue  // the outbox table, locked by excludeMarking; nil if it cannot be polled
	polledAs string // the relay.after_send with which it can
}

// Close releases the connections and locks.
func (r *LogReader) Close() {
	if r.Log != nil {
		_ = r.Log.Close()
	}
	if r.polled != nil {
		_ = r.polled.Close()
	}
	_ = r.Table.Close()
}

// excludeMarking keeps relays that mark or delete rows on standby until Close. It fails if one is running.
func (r *LogReader) excludeMarking(ctx context.Context) error {
	q, mode, err := openPolled(ctx, r.cfg)
	if q == nil {
		return err
	}
	err = acquire(ctx, q, r.refusal("a relay with relay.after_send: mark or delete is running on it, so every event would be published twice",
		"stop those relays first, then run: postrider mode apply"))
	if err == nil {
		r.polled, r.polledAs = q, mode
	}
	return err
}

// checkEntry refuses a first start without a snapshot if that would strand what a marking relay left.
func (r *LogReader) checkEntry(ctx context.Context, skipsRows bool) error {
	if seq, _, err := r.State(ctx); err != nil || seq > 0 || r.polled == nil || !skipsRows {
		return err
	}
	counts, err := r.polled.Counts(ctx, 1)
	if err != nil {
		return err
	}
	stranded := counts.Sending.Value+counts.Failed.Value+counts.Dead.Value > 0
	if !stranded && counts.New.Value > 0 { // without any sent row, another log reader may have published the rest
		if stranded, err = r.hasMarks(ctx); err != nil {
			return err
		}
	}
	if !stranded {
		return nil
	}
	return r.refusal("has unsent events, which a start without a snapshot would skip",
		"set relay.snapshot: initial, which does not republish sent rows\nto skip them anyway: postrider source reset --no-snapshot")
}

func (r *LogReader) hasMarks(ctx context.Context) (bool, error) {
	if r.polled == nil || !r.polled.SQL().KeepsSent() {
		return false, nil
	}
	sent, err := r.polled.List(ctx, relay.Filter{States: []relay.State{relay.StateSent}, Limit: 1})
	return len(sent) > 0, err
}

func (r *LogReader) refusal(reason, fix string) error {
	return &relay.SetupError{Kind: relay.SetupConflict, Thing: "table " + r.cfg.Outbox.Table, Reason: reason, Fix: fix}
}

// Snapshot parks existing rows in the state that their events have, and leaves out those that wait there already.
func (r *LogReader) Snapshot(ctx context.Context, seq int64, fill func(add func([]*relay.Event) error) (string, error)) error {
	queue, err := openExclusive(ctx, r.cfg, parked.Mapping(r.cfg.Outbox.Table), Read)
	if err != nil {
		return err
	}
	defer func() { _ = queue.Close() }()
	waiting, err := readStates(ctx, queue.SQL(), unsentStates...)
	if err != nil {
		return err
	}
	table, release, err := r.storedStates(ctx)
	if err != nil {
		return err
	}
	defer release()
	stored, err := readStates(ctx, table, relay.StateFailed, relay.StateDead, relay.StateDiscarded)
	if err != nil {
		return err
	}
	return r.ParkRows(ctx, seq, func(add func([]relay.EventRow) error) (string, error) {
		start, err := fill(func(events []*relay.Event) error {
			rows := make([]relay.EventRow, 0, len(events))
			for _, e := range events {
				row, state := parked.RowOf(e), stored.of(e)
				if waiting.of(e) != nil || state != nil && state.Discarded {
					continue
				}
				if state != nil {
					row.State, row.RetryCount, row.NextRetryAt, row.LastError = state.State, state.RetryCount, state.NextRetryAt, state.LastError
				}
				rows = append(rows, row)
			}
			return add(rows)
		})
		if err != nil {
			return "", err
		}
		return start, parkDiscarded(ctx, table, queue.SQL(), stored, add)
	})
}

// storedStates returns the table as a polling relay sees it, or nil if none can have left a state.
func (r *LogReader) storedStates(ctx context.Context) (table *sqlstore.Admin, release func(), err error) {
	if r.polled != nil {
		return r.polled.SQL(), func() {}, nil
	}
	rows, err := mapped.OpenUnmarked(ctx, options(r.cfg, Read))
	if err != nil {
		if setup := relay.AsSetup(err); setup != nil && setup.Kind != relay.SetupUnreachable && !mapped.AboutCompanion(setup) {
			err = nil // the snapshot reports what it needs
		}
		return nil, func() {}, err
	}
	if rows.HasCompanion() {
		table = rows.SQL()
	}
	return table, func() { _ = rows.Close() }, nil
}

func readStates(ctx context.Context, table *sqlstore.Admin, states ...relay.State) (twins, error) {
	found := twins{}
	if table == nil {
		return found, nil
	}
	return found, table.Walk(ctx, relay.Filter{States: states}, func(row *relay.EventRow) error {
		found.add(row)
		return nil
	})
}

// parkDiscarded copies discarded events, so that they can still be listed and retried.
func parkDiscarded(ctx context.Context, table, queue *sqlstore.Admin, stored twins, add func([]relay.EventRow) error) error {
	var events []*relay.Event
	for _, rows := range stored {
		for _, row := range rows {
			if row.Discarded {
				events = append(events, &row.Event)
			}
		}
	}
	copied, err := findTwins(ctx, queue, events)
	if events = slices.DeleteFunc(events, func(e *relay.Event) bool { return copied.of(e) != nil }); err != nil || len(events) == 0 {
		return err
	}
	ids := make([]string, len(events))
	for i, e := range events {
		ids[i] = string(e.Row)
	}
	if ids, err = table.Sorted(ctx, ids); err != nil {
		return err
	}
	return table.ReadRows(ctx, ids, func(row *relay.EventRow) error { return add([]relay.EventRow{*row}) })
}
