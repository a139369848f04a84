package store

import (
	"context"
	"log/slog"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/retention"
	"github.com/postrider/postrider/relay/internal/source/cdc/parked"
	"github.com/postrider/postrider/relay/internal/source/db/partition"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// marked is an outbox whose relays mark or delete the rows that they send.
type marked struct {
	queue
	cfg *Target
}

// queue lets an Outbox embed a Queue beside its method of that name.
type queue = Queue

// Marked returns the outbox of a table that is already open.
func Marked(cfg *Target, q Queue) Outbox { return &marked{q, cfg} }

func openMarked(ctx context.Context, cfg *Target, role Role, o event.StoreOptions) (Outbox, error) {
	if role == Relay {
		if err := checkMissingCompanion(ctx, cfg); err != nil {
			return nil, err
		}
	}
	q, err := openQueue(ctx, o)
	if err == nil && role >= Repair {
		if err = parked.CheckReleased(ctx, q.SQL()); err == nil && cfg.Relay.AfterSend == "delete" {
			err = q.SQL().CheckCascade(ctx)
		}
		if err != nil {
			_ = q.Close()
		}
	}
	if err != nil {
		return nil, err
	}
	return Marked(cfg, q), nil
}

func (m *marked) Queue() Queue { return m.queue }

func (m *marked) Table(context.Context) (retention.Table, error) { return m.queue, nil }

func (m *marked) Position(context.Context) (*SourceStatus, error) { return nil, nil }

func (m *marked) OpenLog(context.Context, *slog.Logger) (*LogReader, error) { return nil, nil }

func (m *marked) Can(ctx context.Context, op Operation) error { return op.check(ctx, &m.cfg.Config, m) }

func (m *marked) Browse(ctx context.Context, f event.Filter, w sqlstore.Window) (sqlstore.Listing, error) {
	return m.SQL().Browse(ctx, f, w)
}

func (m *marked) Scan(ctx context.Context, p event.Period, visit func(*event.EventRow) error) error {
	return m.SQL().ScanEvents(ctx, p, visit)
}

func (m *marked) Precedes(ctx context.Context, a, b *event.EventRow) (bool, error) {
	ids, err := m.SQL().Sorted(ctx, []string{string(a.Row), string(b.Row)})
	return a.Row != b.Row && len(ids) == 2 && ids[0] == string(a.Row), err
}

func (m *marked) Overtaken(ctx context.Context, rows []event.EventRow) ([]string, error) {
	return m.SQL().Overtaken(ctx, RowIDs(rows))
}

func (m *marked) Sorted(ctx context.Context, ids []string) ([]string, error) {
	return m.SQL().Sorted(ctx, ids)
}

func (m *marked) Requeue(ctx context.Context, ids []string, addHeader bool) (int64, error) {
	return m.SQL().Requeue(ctx, ids, addHeader)
}

func (m *marked) Pruner(_ context.Context, o PruneOptions) (*retention.Pruner, error) {
	return retention.New(&m.cfg.Config, m.queue, func(ctx context.Context) (*partition.Table, error) { return OpenPartitions(ctx, &m.cfg.Config) }, o.Logger), nil
}

// RowIDs returns the row ids of events.
func RowIDs(rows []event.EventRow) []string {
	ids := make([]string, len(rows))
	for i := range rows {
		ids[i] = string(rows[i].Row)
	}
	return ids
}

// CheckMode fails with a conflict if the configuration that the outbox was opened with would misread it.
func CheckMode(ctx context.Context, o Outbox) error {
	if m, ok := o.(*marked); ok {
		return parked.CheckReleased(ctx, m.SQL())
	}
	return nil
}

// WrongMode is CheckMode as a warning, for commands that only read.
func WrongMode(ctx context.Context, o Outbox) string {
	if setup := diagnosis.As(CheckMode(ctx, o)); setup != nil && setup.Kind == diagnosis.Conflict {
		return "the table is in log-only mode, so this configuration shows published events as unsent; set relay.source: tail and relay.after_send: leave"
	}
	return ""
}
