package pgdialect

import (
	"context"
	"fmt"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/source/db"
)

// Slot is a replication slot of Postrider's whose table no longer exists.
type Slot struct {
	Name          string
	RetainedBytes int64
}

// Problem describes the slot for an operator.
func (s Slot) Problem() *diagnosis.Diagnosis {
	return &diagnosis.Diagnosis{Reason: fmt.Sprintf("replication slot %s retains %d MiB of WAL, and its outbox table was dropped", s.Name, s.RetainedBytes>>20),
		Fix: diagnosis.Say("drop it, before it fills the disk: ").SQL("SELECT pg_drop_replication_slot('" + s.Name + "')")}
}

// retainedBytes is a column for pg_replication_slots.
const retainedBytes = "pg_wal_lsn_diff(CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END, restart_lsn)"

// AbandonedSlots lists those of the current PostgreSQL database. A slot has the name of its publication.
func AbandonedSlots(ctx context.Context, query db.Query) (slots []Slot, err error) {
	rows, err := query(ctx, `SELECT slot_name::text, `+retainedBytes+`::bigint FROM pg_replication_slots
		WHERE NOT active AND NOT temporary AND restart_lsn IS NOT NULL AND database = current_database() AND starts_with(slot_name, 'postrider_')
			AND NOT EXISTS (SELECT FROM pg_publication p JOIN pg_publication_rel r ON r.prpubid = p.oid WHERE p.pubname = slot_name)
		ORDER BY 1`)
	for _, r := range rows {
		slots = append(slots, Slot{r[0].String, r.Int(1)})
	}
	return slots, err
}

// UnlimitedSlots returns nil if PostgreSQL limits the WAL that a slot retains.
func UnlimitedSlots(ctx context.Context, query db.Query) (*diagnosis.Diagnosis, error) {
	if unlimited, err := query(ctx, "SELECT 1 WHERE current_setting('max_slot_wal_keep_size') = '-1'"); len(unlimited) == 0 {
		return nil, err
	}
	// The suggested limit must not invalidate a slot that is behind now.
	gigabytes := int64(10)
	slots, _ := query(ctx, "SELECT ceil(2 * bytes / 2^30)::int8::text FROM pg_replication_slots, "+retainedBytes+" bytes") // The WAL functions may be unavailable.
	for _, slot := range slots {
		gigabytes = max(gigabytes, slot.Int(0))
	}
	return &diagnosis.Diagnosis{
		Reason: "max_slot_wal_keep_size is unlimited, so while the relays or Kafka are down, the slot of log-only mode retains WAL until the disk is full",
		Fix: diagnosis.Say("choose a limit below the free disk space and above the WAL of your longest outage; any slot that exceeds it is lost, even a standby's\n" +
			"a relay that has lost its slot stops until you resume it from the table, and unpublished events whose rows were deleted are gone\n" +
			"set it in a managed service's parameters, or as a superuser: ").SQL(fmt.Sprintf("ALTER SYSTEM SET max_slot_wal_keep_size = '%dGB'", gigabytes)).Say("\n").
			SQL("SELECT pg_reload_conf()")}, nil
}
