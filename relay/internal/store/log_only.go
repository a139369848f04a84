package store

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/retention"
	"github.com/postrider/postrider/relay/internal/source/cdc/parked"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/drivers"
	"github.com/postrider/postrider/relay/internal/source/table"
)

// logOnly is an outbox whose rows are published from the change log and never marked. The first of these that applies
// gives an event's state: its parked row; what its row says, if that is sent, dead, discarded or unknown; sent, once
// the log position has passed the row.
type logOnly struct {
	marked              // the parked table
	table  *table.Store // its queue
	role   Role

	mu      sync.Mutex
	rows    *table.Unmarked // opened on first use: relaying needs no privilege on the outbox table
	passage passage
}

func openLogOnly(ctx context.Context, cfg *Target, role Role, o event.StoreOptions) (_ Outbox, err error) {
	table, err := OpenParked(ctx, cfg)
	if err != nil {
		return nil, err
	}
	defer func() { _ = table.Close() }()
	defer func() { err = explainHidden(ctx, cfg, err) }()
	if role == Relay {
		if err := checkParkedEarly(ctx, cfg, table); err != nil {
			return nil, err
		}
	}
	var missing []string
	if role >= Repair {
		_, err = table.Create(ctx)
	} else {
		missing, err = table.Missing(ctx)
	}
	if len(missing) > 0 {
		return nil, parkedTablesMissing(ctx, cfg, table, role, missing)
	}
	if err == nil && role == Check {
		err = cmp.Or(table.CheckPrivileges(ctx), checkSnapshotAccess(ctx, cfg, table))
	}
	if err != nil {
		return nil, withOtherPrivileges(ctx, cfg, table, role, err)
	}
	q, err := openParkedQueue(ctx, o)
	if err != nil {
		return nil, withOtherPrivileges(ctx, cfg, table, role, err)
	}
	return &logOnly{marked: marked{q, cfg}, table: q, role: role}, nil
}

// OpenParked connects to the parked table of the configured outbox table, which need not exist.
func OpenParked(ctx context.Context, cfg *Target) (*parked.Table, error) {
	if err := Tail.RuledOut(&cfg.Config); err != nil {
		return nil, err
	}
	pool, err := OpenDatabase(ctx, cfg.StoreURL(), false)
	if _, hidden := errors.AsType[*db.HiddenError](err); hidden {
		return nil, explainHidden(ctx, cfg, err)
	} else if err != nil {
		return nil, err
	}
	return parked.New(pool, Options(cfg, Repair)), nil
}

func (l *logOnly) withParked(ctx context.Context, f func(*parked.Table) error) error {
	table, err := OpenParked(ctx, l.cfg)
	if err != nil {
		return err
	}
	defer func() { _ = table.Close() }()
	return f(table)
}

// NotStarted returns a warning for a log-only configuration that no relay has started with, or nil.
func NotStarted(ctx context.Context, o Outbox) diagnosis.Text {
	l, ok := o.(*logOnly)
	if !ok {
		return nil
	}
	var seq int64
	err := l.withParked(ctx, func(table *parked.Table) (err error) {
		seq, _, err = table.State(ctx)
		return err
	})
	if err != nil || seq > 0 { // The command reports its own errors.
		return nil
	}
	const warning = "log-only mode has not started, so unsent, failed and dead events in the outbox table may be left out\n"
	if l.firstStartBegun(ctx) {
		return diagnosis.Say(warning + "  a relay has begun the first start; wait for it, or see its log if it has stopped")
	}
	return diagnosis.Say(warning + "  if a relay is starting on a table that was never polled, wait for it\n" +
		"  if the table was polled, use its former configuration, or stop the relays and run: ").Run("postrider mode apply")
}

// firstStartBegun looks for the checkpoint without a position that a relay commits before its snapshot.
func (l *logOnly) firstStartBegun(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second) // The command may not need Kafka.
	defer cancel()
	st, err := ShowSource(ctx, l.cfg)
	return err == nil && st.State == PositionNone && st.checkpoint != nil
}

func (l *logOnly) outboxRows(ctx context.Context) (_ *table.Unmarked, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.rows == nil {
		l.rows, err = table.OpenUnmarked(ctx, drivers.Connect, Options(l.cfg, Read))
	}
	return l.rows, err
}

func (l *logOnly) Table(ctx context.Context) (retention.Table, error) {
	rows, err := l.outboxRows(ctx)
	if err != nil {
		return nil, err
	}
	return rows, nil
}

func (l *logOnly) Can(ctx context.Context, op Operation) error {
	if op == RetryOrDiscard { // these change the parked table
		return l.marked.Can(ctx, op)
	}
	return op.check(ctx, &l.cfg.Config, l)
}

func (l *logOnly) Position(ctx context.Context) (*SourceStatus, error) {
	st, err := ShowSource(ctx, l.cfg)
	return &st, err
}

func (l *logOnly) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.rows != nil {
		_ = l.rows.Close()
		l.rows = nil
	}
	return l.queue.Close()
}

// CountUnknown counts the events that were parked with an unknown status. A relay first releases those whose rows have
// been corrected since, because the log reader sees no updates.
func (l *logOnly) CountUnknown(ctx context.Context) (event.Count, error) {
	n, err := l.queue.CountUnknown(ctx)
	if err != nil || n.Value == 0 || l.role != Relay {
		return n, err
	}
	if err := l.resolveUnknown(ctx); err != nil && !unreadable(err) {
		return n, err
	}
	return l.queue.CountUnknown(ctx)
}

func (l *logOnly) resolveUnknown(ctx context.Context) error {
	unknown, err := l.SQL().Newest(ctx, event.Filter{States: []event.State{event.StateUnknown}, Limit: lookupRows})
	if err != nil {
		return err
	}
	rows, err := l.outboxRows(ctx)
	if err != nil {
		return err
	}
	current, err := findTwins(ctx, rows.SQL(), eventsOf(unknown))
	if err != nil {
		return err
	}
	var due, sent []event.RowID
	for i := range unknown {
		switch row := current.of(&unknown[i].Event); {
		case row == nil:
		case row.State == event.StateSent:
			sent = append(sent, unknown[i].Row)
		case row.State == event.StateNew, row.State == event.StateFailed, row.State == event.StateSending:
			due = append(due, unknown[i].Row)
		}
	}
	return l.withParked(ctx, func(table *parked.Table) error {
		if err := table.Resolve(ctx, sent, event.StateSent); err != nil {
			return err
		}
		return table.Resolve(ctx, due, event.StateFailed) // every read looks for due retries
	})
}

// unreadable reports whether err means that this user may not read the outbox table, or that it has gone.
func unreadable(err error) bool {
	setup := diagnosis.As(err)
	return setup != nil && (setup.Kind == diagnosis.Permission || setup.Kind == diagnosis.NotFound)
}

// OpenLog fails if log-only mode would duplicate or strand events.
func (l *logOnly) OpenLog(ctx context.Context, logger *slog.Logger) (_ *LogReader, err error) {
	r := &LogReader{cfg: l.cfg}
	if r.Table, err = OpenParked(ctx, l.cfg); err != nil {
		return nil, err
	}
	if err = withOtherPrivileges(ctx, l.cfg, r.Table, Relay, r.CheckPrivileges(ctx)); err == nil {
		err = r.excludeMarking(ctx)
	}
	if err == nil {
		err = r.checkEntry(ctx, l.cfg.Relay.Snapshot != config.SnapshotInitial)
	}
	if err == nil {
		r.Log, err = r.openLog(ctx, logger)
	}
	if err != nil {
		r.Close()
		return nil, err
	}
	return r, nil
}
