package e2e

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// crashReleased has the released binary create the schema and deliver half of the events, then kills it while
// Kafka has committed records whose rows are not marked. It returns all events.
func crashReleased(r *rig) map[string][]string {
	const half, keys = 1000, 40
	r.set("relay.session_timeout", "6s")
	require.Zero(r.t, r.startBinary(released, "schema", "apply").wait())
	want := r.insert(half, keys)
	require.Zero(r.t, r.startBinary(released, "run", "--until-drained").wait())
	appendEvents(want, r.insert(half, keys))

	allowMarks := rejectMarks(r)
	old := r.startBinary(released, "run", "--set", "relay.batch=100")
	old.awaitLog("marks could not be written")
	old.kill()
	allowMarks()
	require.Less(r.t, r.count("status = 'SENT'"), 2*half)
	return want
}

// rejectMarks makes every UPDATE of the outbox fail until the returned function is called.
func rejectMarks(r *rig) (allow func()) {
	const trigger = "CREATE TRIGGER no_marks BEFORE UPDATE ON outbox_events FOR EACH ROW "
	drop := "DROP TRIGGER no_marks"
	switch r.server {
	case onPostgres:
		r.exec("CREATE OR REPLACE FUNCTION no_marks() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN RAISE 'no marks'; END$$")
		r.exec(trigger + "EXECUTE FUNCTION no_marks()")
		drop += " ON outbox_events"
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
	t.Parallel()
	eachDatabase(t, []string{onPostgres, onMySQL}, func(t *testing.T, r *rig) {
		want := crashReleased(r)
		relay := r.start("run")
		r.awaitCount("status <> 'SENT'", 0)
		relay.awaitMetric(`outbox_reclaimed_total [1-9]\d*`) // marked from the released relay's progress records
		require.Zero(t, relay.stop())
		require.Equal(t, want, r.published())
	})
}

func TestUpgrade_SharesLanesWithReleasedRelay(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres, onMySQL}, func(t *testing.T, r *rig) {
		want := crashReleased(r)
		relay := r.start("run", "--set", "relay.name=new")
		old := r.startBinary(released, "run", "--set", "relay.name=old")
		relay.awaitMetric("outbox_lanes_owned 8")
		old.awaitMetric("outbox_lanes_owned 8")
		appendEvents(want, r.insert(400, 40))
		r.awaitCount("status <> 'SENT'", 0)

		// A rollback: the released relay must understand what the new one left in Kafka.
		allowMarks := rejectMarks(r)
		appendEvents(want, r.insert(400, 40))
		relay.awaitLog("no marks|45000")
		relay.kill()
		allowMarks()
		r.awaitCount("status <> 'SENT'", 0)
		require.Zero(t, old.stop())
		require.Equal(t, want, r.published())
	})
}
