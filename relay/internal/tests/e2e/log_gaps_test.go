package e2e

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func (r *rig) insertInto(table string) idHistory {
	outbox := r.table
	defer func() { r.table = outbox }()
	r.table = table
	return r.insert(1, 1)
}

func TestLogOnly_StopsAtAGapUntilResumed(t *testing.T) {
	eachLogRelay(t, []string{onPostgres, onMySQL}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.ok("run", "--until-drained")
		want := idHistory(r.insert(1, 1))
		if r.isPostgres() {
			r.exec("CREATE TABLE copy (LIKE outbox_events INCLUDING ALL); ALTER TABLE outbox_events RENAME TO away; ALTER TABLE copy RENAME TO outbox_events")
			r.insert(1, 1)
			r.exec("ALTER TABLE outbox_events RENAME TO copy; ALTER TABLE away RENAME TO outbox_events")
		} else {
			r.exec("CREATE TABLE copy LIKE outbox_events")
			r.insertInto("copy")
			r.exec("RENAME TABLE outbox_events TO away, copy TO outbox_events")
		}
		require.Contains(t, r.refusal(5, "source", "drop", "--yes"), "source resume", "before any relay has seen the gap")
		require.Contains(t, r.refusal(5, "run", "--until-drained"), "source resume")
		r.exec("DELETE FROM outbox_events WHERE event_id = 'e2'") // the stop must outlast its evidence
		r.refusal(5, "run", "--until-drained")
		require.Contains(t, r.refusal(3, "source", "show", "-o", "json"), `"resumable": true`)
		require.Contains(t, r.refusal(3, "doctor"), "source resume")
		require.Contains(t, r.refusal(2, "source", "reset", "--yes", "--set=relay.snapshot=never"), "--no-snapshot")

		r.written--
		want.add(r.insert(2, 1))
		r.ok("source", "resume", "--dry-run")
		r.refusal(5, "run", "--until-drained")
		r.ok("source", "resume", "--yes")
		r.ok("run", "--until-drained")
		require.EqualValues(t, want, r.published())
		r.refusal(5, "source", "resume", "--yes")
	})
}

func TestLogOnly_SaysThatResumingIsEnoughAfterAnOwnerChangedBack(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.ownTable()
	r.useLogOnly()
	r.drainLog()
	r.exec("ALTER TABLE outbox_events OWNER TO pg_monitor")
	want := r.insert(2, 1)
	r.exec("ALTER TABLE outbox_events OWNER TO CURRENT_USER")
	require.Regexp(t, `(?s)or owner of table \S+ changed and changed back.*if only the owner changed[^\n]*source resume`, r.refusal(5, "run", "--until-drained"))
	r.ok("source", "resume", "--yes")
	r.drainLog()
	require.Equal(t, want, r.published())
}

func TestLogOnly_RemembersAnUnloggedPartition(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.ok("schema", "apply", "--partitioned")
	r.set("relay.source", "tail")
	r.set("relay.after_send", "leave")
	r.dropSlotsAtEnd()
	r.ok("run", "--until-drained")
	r.exec("ALTER TABLE outbox_events_p0 SET UNLOGGED")
	want := r.insert(1, 1)
	require.Contains(t, r.refusal(5, "run", "--until-drained"), "--snapshot")
	r.exec("ALTER TABLE outbox_events_p0 SET LOGGED; GRANT SELECT ON outbox_events_p0 TO PUBLIC")
	r.refusal(5, "run", "--until-drained")
	r.ok("source", "reset", "--snapshot", "--yes")
	r.ok("run", "--until-drained")
	require.Equal(t, want, r.published())
}

func TestLogOnly_FollowsARenamedTableWithItsParkedEvents(t *testing.T) {
	eachLogRelay(t, []string{onMariaDB}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.limitRecords("20000")
		r.ok("run", "--until-drained")
		want := r.insertOversized("k0")
		want.add(r.insert(1, 1))
		r.ok("run", "--until-drained")
		want.add(r.insert(1, 1))
		r.exec("ALTER TABLE outbox_events RENAME TO events")
		require.NotContains(t, r.refusal(4, "run", "--until-drained"), "schema apply")

		r.table = "events"
		r.set("outbox.table", r.table)
		want.add(r.insert(1, 1))
		r.ok("lanes", "reset", "--yes")
		r.ok("run", "--until-drained")
		require.Empty(t, r.published(), "the dead event still blocks its key")
		r.limitRecords("1000000")
		r.ok("events", "retry", "e1")
		r.ok("run", "--until-drained")
		require.EqualValues(t, want, r.published())
	})
}

func TestHiddenColumnsAndVersioningAreRelayedInEveryMode(t *testing.T) {
	t.Parallel()
	const columns = "payload TEXT, k VARCHAR(9), sent_at DATETIME"
	for name, c := range map[string]struct{ server, id, ddl string }{
		"generated key": {onMySQL, "my_row_id", "SET sql_generate_invisible_primary_key = ON; CREATE TABLE outbox_events (" + columns + ")"},
		"invisible id":  {onMariaDB, "id", "CREATE TABLE outbox_events (id SERIAL INVISIBLE, " + columns + ")"},
		"versioned":     {onMariaDB, "id", "CREATE TABLE outbox_events (id SERIAL, " + columns + ") WITH SYSTEM VERSIONING"},
		"named period": {onMariaDB, "id", "CREATE TABLE outbox_events (id SERIAL, " + columns +
			", s TIMESTAMP(6) AS ROW START, e TIMESTAMP(6) AS ROW END, PERIOD FOR SYSTEM_TIME (s, e)) WITH SYSTEM VERSIONING"},
	} {
		for _, mode := range []string{"mark", "leave"} {
			t.Run(name+"/"+mode, func(t *testing.T) {
				t.Parallel()
				r := newRig(t, c.server)
				r.exec(c.ddl)
				for key, value := range map[string]string{"preset": "none", "table": r.table, "columns.id": c.id, "columns.payload": "payload",
					"columns.message_key": "k", "columns.sent_at": "sent_at", "event_id_prefix": "none"} {
					r.set("outbox."+key, value)
				}
				if mode == "leave" {
					r.set("relay.source", "tail")
					r.set("relay.after_send", "leave")
					r.set("relay.snapshot", "initial")
				}
				for range 2 {
					r.exec("INSERT INTO outbox_events (payload, k) VALUES ('a', 'k'); UPDATE outbox_events SET payload = CONCAT(payload, 'b')")
					r.ok("run", "--until-drained")
				}
				require.Equal(t, map[string][]string{"k": strings.Fields("1 2")}, r.published())
			})
		}
	}
}
