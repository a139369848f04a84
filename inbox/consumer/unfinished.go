package consumer

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/postrider/postrider/internal/backlog/failure"
	"github.com/postrider/postrider/internal/inbox/parked"
	"github.com/postrider/postrider/outbox"
)

// On MySQL, a handler's DDL commits the event's inbox row, and the process can die before it finds out. So a marker stands
// in the parked table for as long as the handler runs. It is only ever seen if such a commit has saved it.

var errUnfinished = errors.New("its handler committed, as TRUNCATE and other DDL do, and then did not finish; " +
	"repair the data, and delete the event's inbox row before you replay it")

func (a *applier) usesMarkers() bool {
	return (a.Dialect == outbox.MySQL || a.Dialect == outbox.MariaDB) && !a.holds()
}

func (a *applier) markers(b batch) (ids []parked.Marker) {
	for _, d := range b {
		if a.usesMarkers() && a.remembers(d) {
			ids = append(ids, a.parked.MarkerOf(d.event.ID))
		}
	}
	return ids
}

// mark precedes the handler of these events.
func (t *attempt) mark(ctx context.Context, b batch) error {
	ids := t.markers(b)
	if len(ids) == 0 || t.leavesRowsOpen.Load() {
		return nil
	}
	t.marked = append(t.marked, ids...)
	return t.parked.Mark(ctx, t.tx, ids)
}

// unmark follows the last handler, and reports whether a rollback has removed a marker.
func (t *attempt) unmark(ctx context.Context) (rolledBack bool, err error) {
	result, err := t.tx.SQL.ExecContext(ctx, t.parked.Unmarking(t.marked))
	if err != nil {
		return false, err
	}
	rows, err := result.RowsAffected()
	return rows < int64(len(t.marked)), err
}

// findUnfinished fails the duplicates that have a marker. It runs after their transaction, because a read within it would
// take gap locks or start a handler's snapshot.
func (t *attempt) findUnfinished(ctx context.Context) (failed error) {
	var duplicates batch
	for _, d := range t.deliveries {
		if !d.fresh && !d.discard && t.remembers(d) {
			duplicates = append(duplicates, d)
		}
	}
	ids := t.markers(duplicates)
	if len(ids) == 0 {
		return nil
	}
	t.tx.Enter(failure.Own)
	found, failed := t.parked.Marked(ctx, ids)
	for i, d := range duplicates {
		if slices.Contains(found, string(ids[i])) {
			d.partlyApplied = partlyApplied(errUnfinished)
		}
		d.committed = failed == nil && d.partlyApplied == nil
	}
	for _, d := range duplicates {
		failed = cmp.Or(failed, d.partlyApplied)
	}
	return failed
}
