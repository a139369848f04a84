package consumer

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/backlog/failure"
	"github.com/postrider/postrider/outbox"
)

// On MySQL, a handler's DDL commits the event's inbox row, and the process can die before it finds out. So a marker stands
// in the parked table for as long as the handler runs. It is only ever seen if such a commit has saved it.

var errUnfinished = errors.New("its handler committed, as TRUNCATE and other DDL do, and then did not finish; " +
	"repair the data, and delete the event's inbox row before you replay it")

func (a *applier) usesMarkers() bool {
	return (a.Dialect == outbox.MySQL || a.Dialect == outbox.MariaDB) && !a.holds()
}

// markers returns the events' ids in the parked table, as SQL literals. Arguments would cost the driver a round trip.
func (a *applier) markers(b batch) (ids []string) {
	for _, d := range b {
		if a.usesMarkers() && a.remembers(d) {
			ids = append(ids, fmt.Sprintf("'%x'", sha256.Sum256([]byte(a.Group+"\x00"+d.event.ID))))
		}
	}
	return ids
}

func (a *applier) markerRows(ids []string) string {
	return "FROM " + a.parked.name + " WHERE consumer_group = '' AND event_id IN (" + strings.Join(ids, ", ") + ")"
}

// deleteMarkers returns one statement that locks only these rows. Left to itself, a server scans a small table, and so waits
// for the markers of other handlers. MariaDB obeys no hint in a DELETE, but can run several in one round trip.
func (a *applier) deleteMarkers(ids []string) string {
	if len(ids) == 1 {
		return "DELETE " + a.markerRows(ids)
	} else if a.Dialect == outbox.MySQL {
		return "DELETE /*+ INDEX(m PRIMARY) */ FROM " + a.parked.name + " AS m WHERE consumer_group = '' AND event_id IN (" + strings.Join(ids, ", ") + ")"
	}
	var each strings.Builder
	for i := range ids {
		each.WriteString("DELETE " + a.markerRows(ids[i:i+1]) + "; ")
	}
	return "BEGIN NOT ATOMIC " + each.String() + "END"
}

// mark precedes the handler of these events.
func (t *attempt) mark(ctx context.Context, b batch) error {
	ids := t.markers(b)
	if len(ids) == 0 || t.leavesRowsOpen.Load() {
		return nil
	}
	t.marked = append(t.marked, ids...)
	return t.exec(ctx, "mark the event in "+t.ParkedTable, "INSERT INTO "+t.parked.name+" (consumer_group, event_id, topic, kafka_partition, kafka_offset) "+
		"VALUES ('', "+strings.Join(ids, ", '', 0, 0), ('', ")+", '', 0, 0) ON DUPLICATE KEY UPDATE topic = topic")
}

// unmark follows the last handler, and reports whether a rollback has removed a marker.
func (t *attempt) unmark(ctx context.Context) (rolledBack bool, err error) {
	result, err := t.tx.SQL.ExecContext(ctx, t.deleteMarkers(t.marked))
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
	found, failed := t.readParked(ctx, "SELECT event_id "+t.markerRows(ids))
	for i, d := range duplicates {
		if slices.Contains(found, strings.Trim(ids[i], "'")) {
			d.partlyApplied = partlyApplied(errUnfinished)
		}
		d.committed = failed == nil && d.partlyApplied == nil
	}
	for _, d := range duplicates {
		failed = cmp.Or(failed, d.partlyApplied)
	}
	return failed
}
