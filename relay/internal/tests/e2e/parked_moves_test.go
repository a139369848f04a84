package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// backUp copies the database, and returns a function that restores it in place.
func (r *rig) backUp() (restore func()) {
	if !r.isPostgres() {
		started := r.column("SELECT UNIX_TIMESTAMP()")[0]
		backup := r.transferDatabase(r.name+"_dump", false)
		return func() {
			r.await("the next second, as the catalog has no finer time", func() bool { return r.column("SELECT UNIX_TIMESTAMP()")[0] != started })
			for _, table := range r.column("SHOW TABLES") {
				r.exec("DROP TABLE " + table)
			}
			for _, statement := range backup.copyTables(r.column("SELECT DATABASE()")[0]) {
				r.exec(statement)
			}
		}
	}
	tables := r.column("SELECT tablename FROM pg_tables WHERE schemaname = current_schema() AND tablename LIKE '%parked%'")
	for _, table := range tables {
		r.exec("CREATE TABLE backup_" + table + " AS TABLE " + table)
	}
	return func() {
		r.await("the slot to be dropped", func() bool {
			_, err := r.db.Exec("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE database = current_database()")
			return err == nil
		})
		for _, table := range tables {
			r.exec("TRUNCATE " + table)
			r.exec("INSERT INTO " + table + " OVERRIDING SYSTEM VALUE TABLE backup_" + table)
		}
	}
}

func TestRestore_ParkedEventsPublishedAfterTheBackupAreNotRepeated(t *testing.T) {
	t.Parallel()
	for _, first := range []string{"resume", "run"} {
		t.Run(first, func(t *testing.T) {
			eachLogOps(t, []string{onPostgres}, func(t *testing.T, r logOps) {
				r.dropSlotsAtEnd()
				r.ownTable()
				r.drain()
				s := scheduler{logOps: r}
				s.write("scheduled", time.Now().Add(time.Hour))
				s.write("advanced", time.Now().Add(time.Hour))
				s.write("waiting", time.Now().Add(time.Hour))
				r.drain()
				const due = "UPDATE outbox_events_parked SET next_retry_at = created_at WHERE event_id = "
				r.exec(due + "'scheduled'")
				restore := r.backUp()
				r.exec(due + "'advanced'")
				r.drain()
				want := map[string][]string{"k0": {"scheduled", "advanced"}}
				require.Equal(t, want, r.published())

				restore()
				if first == "run" {
					r.refusedStart()
				}
				r.ok("source", "resume", "--yes")
				r.drain()
				require.Equal(t, want, r.published())
				require.Equal(t, []string{"waiting"}, r.column("SELECT event_id FROM outbox_events_parked WHERE status <> 'SENT'"))
			})
		})
	}
}

func TestRestore_ParkedReplayThatHasFailedIsStillPublished(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.dropSlotsAtEnd()
	r.useMode("log-only")
	r.set("relay.lanes", "2")
	r.ownTable()
	r.drainLog()
	want := r.insert(1, 1)
	r.drainLog()
	r.ok("events", "replay", "e1", "--yes")
	r.exec("UPDATE outbox_events_parked SET headers = NULL, retry_count = 1, last_error = 'rejected'")
	r.backUp()()
	r.expireOffsets()
	r.ok("source", "resume", "--yes")
	r.drainLog()
	require.Equal(t, followedBy(want, want), r.published())
}

func TestRestore_SnapshotThatAnOperatorChoseIsStillPublished(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.dropSlotsAtEnd()
	r.useMode("log-only")
	r.set("relay.lanes", "2")
	r.set("relay.snapshot", "initial")
	r.ownTable()
	want := r.insert(2, 1)
	r.drainLog()
	r.exec("DELETE FROM outbox_events_parked") // To a starting relay, pruning looks like a restore.
	r.ok("source", "reset", "--snapshot", "--yes")
	r.drainLog()
	require.Equal(t, followedBy(want, want), r.published())
}

func TestRestore_UnpublishedEventThatTheDumpLacksIsKeptAndReported(t *testing.T) {
	t.Parallel()
	r := newRig(t, onMySQL)
	r.useMode("log-only")
	r.set("relay.lanes", "2")
	r.ownTable()
	r.drainLog()
	r.insert(1, 1)
	restore := r.backUp()
	r.insert(1, 1)
	restore()
	_, warnings, code := r.run("source", "resume", "--dry-run")
	require.Zero(t, code, warnings)
	require.Regexp(t, `not in the restored table.*e2`, warnings)
	require.NotRegexp(t, `\be1\b`, warnings)
	r.ok("source", "resume", "--yes")
	r.drainLog()
	require.Equal(t, map[string][]string{"k0": {"e1", "e2"}}, r.published())
}

func TestRestore_AdviceKeepsAnEventThatTheDumpLacksFromBeingPublished(t *testing.T) {
	t.Parallel()
	r := newRig(t, onMySQL)
	r.useMode("log-only")
	r.set("relay.lanes", "2")
	r.ownTable()
	r.drainLog()
	r.insert(1, 1)
	restore := r.backUp()
	r.insert(1, 1)
	restore()
	_, warnings, code := r.run("source", "resume", "--yes")
	require.Zero(t, code, warnings)
	r.exec(strings.Replace(fromManual(t, "operate/moves.md", `(DELETE FROM outbox_events_parked WHERE .*);`), "EVENT_ID", "e2", 1))
	r.insert(1, 1)
	r.drainLog()
	require.Equal(t, map[string][]string{"k0": {"e1", "e3"}}, r.published())
	require.Contains(t, warnings, "docs/operate/moves.md#restoring-a-backup")
}

func TestRestore_AdviceKeepsAnUnmatchedEventFromBeingRepeated(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.set("relay.lanes", "2")
	r.ownTable()
	r.insert(1, 1)
	r.exec("CREATE TABLE backup AS SELECT * FROM outbox_events")
	r.drainLog()
	r.exec("DELETE FROM outbox_events")
	r.exec("INSERT INTO outbox_events SELECT * FROM backup")
	r.set("record.envelope", "json")
	_, warnings, code := r.run("lanes", "reset", "--yes")
	require.Zero(t, code, warnings)
	r.exec(strings.Replace(fromManual(t, "operate/moves.md", `(UPDATE outbox_events SET .*);`), "EVENT_ID", "e1", 1))
	r.insert(1, 1)
	r.drainLog()
	require.Equal(t, map[string][]string{"k0": {"e1", "e2"}}, r.published())
	require.Regexp(t, `may be repeats.*e1.*docs/operate/moves.md#restoring-a-backup`, warnings)
}

func TestRestore_DryRunCountsWhatTheResetMarks(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.set("relay.lanes", "2")
	r.ownTable()
	r.insert(3, 2)
	r.exec("CREATE TABLE backup AS SELECT * FROM outbox_events")
	r.drainLog()
	r.exec("DELETE FROM outbox_events")
	r.exec("INSERT INTO outbox_events SELECT * FROM backup")
	require.Contains(t, r.ok("lanes", "reset", "--dry-run"), "3 events would be marked")
	require.Zero(t, r.count("status = 'SENT'"))
	require.Regexp(t, `marked as sent +3`, r.ok("lanes", "reset", "--yes"))
}

func TestSourceResume_SaysThatANewOutboxHasNoPosition(t *testing.T) {
	eachLogOps(t, []string{onPostgres}, func(t *testing.T, r logOps) {
		r.ownTable()
		r.insert(1, 1)
		for _, flag := range []string{"--dry-run", "--yes"} {
			require.Contains(t, r.refuses("no log position to resume", "source", "resume", flag), "postrider run")
		}
	})
}

func TestTenants_RenameRepeatsNoParkedEvent(t *testing.T) {
	eachLogOps(t, []string{onPostgres}, func(t *testing.T, r logOps) {
		r.dropSlotsAtEnd()
		r.discoverTenants()
		r.set("relay.snapshot", "initial")
		r.set("relay.shutdown_timeout", "3s")
		before, _ := r.addTenant("a")
		r.ownTable()
		after := r.tenantNamed("z")
		want := before.insert(4, 4)
		r.exec("UPDATE " + before.table + " SET event_id = id WHERE event_id = 'e1'") // Such an id matches a row of any table.
		want["k1"] = []string{"1"}
		r.exec("ALTER TABLE " + before.table + "_parked ADD CONSTRAINT no_mark CHECK (event_id = '' OR status <> 'SENT')")
		relay := r.start("run")
		r.awaitWithin(30*time.Second, "the events", func() bool {
			return len(before.records()) == 4 && strings.Contains(relay.stderr.String(), "relaying from the log")
		})
		r.renameTenant(before, after)
		r.exec("ALTER TABLE " + after.table + "_parked DROP CONSTRAINT no_mark")
		r.awaitWithin(60*time.Second, "an error", func() bool {
			return strings.Contains(relay.stderr.String(), `the others continue","outbox":"`+after.name)
		})
		relay.stop()
		r.ok("source", "resume", "--outbox", after.name, "--yes")
		r.drain()
		require.Equal(t, want, followedBy(before.published(), after.published()))
		require.NotContains(t, relay.stderr.String(), "incompatible settings")
		require.NotContains(t, relay.stderr.String(), "older than the checkpoint")
	})
}
