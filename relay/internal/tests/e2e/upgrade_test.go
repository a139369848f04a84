package e2e

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// crashReleased has the rig's release create the schema and deliver half of the events, then kills it while
// Kafka has committed records whose rows are not marked. It returns all events.
func crashReleased(r *rig) map[string][]string {
	const half, keys = 1000, 40
	r.set("relay.lanes", "16")
	r.ownTable()
	want := r.insert(half, keys)
	r.drainLog()
	appendEvents(want, r.insert(half, keys))

	allowMarks := rejectMarks(r)
	old := r.start("run", "--set", "relay.batch=100")
	old.awaitLog(marksRejected)
	old.Kill()
	allowMarks()
	require.Less(r.t, r.count("status = 'SENT'"), 2*half)
	return want
}

// marksRejected matches what a relay logs under rejectMarks.
const marksRejected = "no marks|45000"

// rejectMarks makes every UPDATE of the outbox fail until the returned function is called.
func rejectMarks(r *rig) (allow func()) {
	trigger := "CREATE TRIGGER no_marks BEFORE UPDATE ON " + r.table + " FOR EACH ROW "
	drop := "DROP TRIGGER no_marks"
	switch r.server {
	case onPostgres, onPostgresNewest:
		r.exec("CREATE OR REPLACE FUNCTION no_marks() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN RAISE 'no marks'; END$$")
		r.exec(trigger + "EXECUTE FUNCTION no_marks()")
		drop += " ON " + r.table
	case onSQLite:
		r.exec(trigger + "BEGIN SELECT RAISE(ABORT, 'no marks'); END")
	default:
		r.exec(trigger + "SIGNAL SQLSTATE '45000'")
	}
	return func() { r.exec(drop) }
}

func appendEvents(to, more map[string][]string) {
	for key, ids := range more {
		to[key] = append(to[key], ids...)
	}
}

func TestUpgrade_FinishesAfterReleasedRelayIsKilled(t *testing.T) {
	eachRelease(t, "run", func(t *testing.T, rel *release) {
		rel.on(t, everyDatabase, onPostgres, func(t *testing.T, r *rig) {
			want := crashReleased(r)
			r.upgrade()
			relay := r.start("run")
			r.awaitCount("status <> 'SENT'", 0)
			relay.awaitMetric(`outbox_reclaimed_total [1-9]\d*`) // marked from the released relay's progress records
			require.Zero(t, relay.stop())
			require.Equal(t, want, r.published())
		})
	})
}

func TestUpgrade_FinishesMappedTableAfterReleasedRelayIsKilled(t *testing.T) {
	eachMappedKey(t, func(t *testing.T, table eventTable) {
		table.write("a b a")
		allowMarks := rejectMarks(table.rig)
		old := table.start("run")
		old.awaitLog(marksRejected)
		old.Kill()
		allowMarks()
		table.write("b")
		table.upgrade()
		table.drainLog()
		require.Equal(t, map[string][]string{"a": {"e1", "e3"}, "b": {"e2", "e4"}}, table.published())
		require.Zero(t, table.count("sent_at IS NULL"))
	})
}

func TestUpgrade_SharesLanesWithReleasedRelay(t *testing.T) {
	withLastRelease(t, func(t *testing.T, rel *release) {
		rel.on(t, everyDatabase, onMySQL, func(t *testing.T, r *rig) {
			want := crashReleased(r)
			r.set("relay.min_active", "2") // Otherwise one of the two would stand by.
			old := r.start("run", "--set", "relay.name=old")
			r.upgrade()
			relay := r.start("run", "--set", "relay.name=new")
			relay.awaitMetric("outbox_lanes_owned 8")
			old.awaitMetric("outbox_lanes_owned 8")
			appendEvents(want, r.insert(400, 40))
			r.awaitCount("status <> 'SENT'", 0)

			// A rollback: the released relay must understand what the new one left in Kafka.
			allowMarks := rejectMarks(r)
			appendEvents(want, r.insert(400, 40))
			relay.awaitLog(marksRejected)
			relay.Kill()
			allowMarks()
			r.awaitCount("status <> 'SENT'", 0)
			require.Zero(t, old.stop())
			require.Equal(t, want, r.published())
		})
	})
}
