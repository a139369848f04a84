package store

import (
	"context"
	"log/slog"
	"sync"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/source/cdc/parked"
	"github.com/postrider/postrider/relay/internal/source/drivers"
	"github.com/postrider/postrider/relay/internal/source/table"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/store/dropped"
)

// LogReader is the change log and the parked table of a log-only outbox. It implements logrelay.Parked.
type LogReader struct {
	*parked.Table
	Log cdc.Log

	cfg      *Target
	logger   *slog.Logger   // nil until the log is opened, and for commands that do not log
	polled   Queue          // the outbox table, locked by excludeMarking; nil if it cannot be polled
	polledAs string         // the relay.after_send with which it can
	guard    *dropped.Guard // set for a relay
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

// openLog keeps to the replication slot of a table that is already in log-only mode, whatever it is named after.
func (r *LogReader) openLog(ctx context.Context, logger *slog.Logger) (cdc.Log, error) {
	r.logger = logger
	seq, _, _ := r.State(ctx) // Whatever needs the state reports why it cannot be read.
	return changeLog(ctx, r.cfg, logger, seq > 0)
}

// excludeMarking keeps relays that mark or delete rows on standby until Close. It fails if one is running.
func (r *LogReader) excludeMarking(ctx context.Context) error {
	q, mode, err := openPolled(ctx, r.cfg)
	if q == nil {
		return err
	}
	err = acquire(ctx, q, r.refusal("a relay with relay.after_send: mark or delete is running on it, so every event would be published twice",
		diagnosis.Say("stop those relays first, then run: ").Run("postrider mode apply")))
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
	if !stranded && counts.New.Value+counts.Scheduled.Value > 0 { // without any sent row, another log reader may have published the rest
		if stranded, err = r.hasMarks(ctx); err != nil {
			return err
		}
	}
	if !stranded {
		return nil
	}
	return r.refusal("has unsent events, which a start without a snapshot would skip",
		diagnosis.Say("to carry them over, without republishing sent rows, run: ").Run("postrider mode apply --set relay.snapshot=initial").
			Say("\nto skip them anyway: ").Run("postrider source reset --no-snapshot"))
}

func (r *LogReader) hasMarks(ctx context.Context) (bool, error) {
	if r.polled == nil || !r.polled.SQL().KeepsSent() {
		return false, nil
	}
	sent, err := r.polled.List(ctx, event.Filter{States: []event.State{event.StateSent}, Limit: 1})
	return len(sent) > 0, err
}

func (r *LogReader) refusal(reason string, fix diagnosis.Text) error {
	return diagnosis.Conflict.New("table "+r.cfg.Outbox.Table, reason).Then(fix)
}

// Snapshot parks existing rows in the state that their events have, and leaves out those that wait there already.
func (r *LogReader) Snapshot(ctx context.Context, seq int64, fill func(add func([]*event.Event) error) (string, error)) error {
	queue, err := openExclusive(ctx, r.cfg, parked.Mapping(r.cfg.Outbox.Table), Read)
	if err != nil {
		return err
	}
	defer func() { _ = queue.Close() }()
	waiting := twins{}
	err = queue.SQL().Walk(ctx, event.Filter{States: unsentStates}, func(row *event.EventRow) error {
		waiting[row.ID] = append(waiting[row.ID], &event.EventRow{Event: event.Event{CreatedAt: row.CreatedAt}})
		return nil
	})
	if err != nil {
		return err
	}
	table, release, err := r.storedStates(ctx)
	if err != nil {
		return err
	}
	defer release()
	stored, first, err := carriedStates(ctx, table, queue.SQL())
	if err != nil {
		return err
	}
	return r.ParkRows(ctx, seq, func(add func([]event.EventRow) error) (string, error) {
		addFirst := sync.OnceValue(func() error { // not before fill has created the slot, which would wait for the transaction
			if table == nil {
				return nil
			}
			// The snapshot has begun, and has the due times that were then in the future. It cannot tell the others from
			// those of ordinary rows, and it does not read updated_at.
			err := table.WalkOverdue(ctx, func(row *event.EventRow) error {
				stored.add(row)
				return nil
			})
			if err != nil {
				return err
			}
			return table.ReadRows(ctx, first, func(row *event.EventRow) error {
				waiting.add(row)
				return add([]event.EventRow{*row})
			})
		})
		checkOrder := r.snapshotOrderCheck()
		start, err := fill(func(events []*event.Event) error {
			checkOrder(events)
			if err := addFirst(); err != nil {
				return err
			}
			rows := make([]event.EventRow, 0, len(events))
			for _, e := range events {
				row := parked.RowOf(e)
				if state := stored.of(e); state != nil {
					row.State, row.RetryCount, row.NextRetryAt, row.LastError = state.State, state.RetryCount, state.NextRetryAt, state.LastError
					row.UpdatedAt = state.UpdatedAt
					row.Headers, row.Topic = state.Headers, state.Topic // these include a replay's header and a redirect
				}
				if waiting.of(e) == nil {
					rows = append(rows, row)
				}
			}
			return add(rows)
		})
		if err != nil {
			return "", err
		}
		return start, addFirst()
	})
}

// storedStates returns the table as a polling relay sees it, or nil if none can have left a state.
func (r *LogReader) storedStates(ctx context.Context) (stored *sqlstore.Admin, release func(), err error) {
	if r.polled != nil {
		return r.polled.SQL(), func() {}, nil
	}
	rows, err := table.OpenUnmarked(ctx, drivers.Connect, Options(r.cfg, Read))
	if err != nil {
		if setup := diagnosis.As(err); setup != nil && setup.Kind != diagnosis.Unreachable && !table.AboutCompanion(setup) {
			err = nil // the snapshot reports what it needs
		}
		return nil, func() {}, err
	}
	if rows.HasCompanion() {
		stored = rows.SQL()
	}
	return stored, func() { _ = rows.Close() }, nil
}

// carriedStates returns the failed, dead and discarded events that a polling relay left. A snapshot omits rows that
// show a discard, so those are to be parked first, in order with the other events of their keys; first has their row ids.
func carriedStates(ctx context.Context, table, queue *sqlstore.Admin) (stored twins, first []string, err error) {
	if stored = (twins{}); table == nil {
		return stored, nil, nil
	}
	var rows []event.EventRow
	hasDiscard := map[string]bool{}
	err = table.Walk(ctx, event.Filter{States: []event.State{event.StateFailed, event.StateDead, event.StateDiscarded}}, func(row *event.EventRow) error {
		if row.Payload = nil; row.Discarded && row.Key != nil {
			hasDiscard[*row.Key] = true
		}
		rows = append(rows, *row)
		return nil
	})
	if err != nil {
		return nil, nil, err
	}
	copied, err := findTwins(ctx, queue, eventsOf(rows))
	for i := range rows {
		switch row := &rows[i]; {
		case copied.of(&row.Event) != nil: // before an earlier snapshot, so its state is out of date
			row.State, row.RetryCount, row.LastError = event.StateNew, 0, ""
			stored.add(row)
		case row.Discarded || row.Key != nil && hasDiscard[*row.Key]:
			first = append(first, string(row.Row))
		default:
			stored.add(row)
		}
	}
	return stored, first, err
}
