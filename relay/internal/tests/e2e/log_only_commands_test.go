package e2e

import (
	"encoding/json"
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// logOps is a rig in log-only mode.
type logOps struct{ *rig }

func eachLogOps(t *testing.T, always []string, f func(*testing.T, logOps)) {
	t.Parallel()
	eachDatabase(t, always, func(t *testing.T, r *rig) {
		if r.server == onSQLite {
			t.Skip("SQLite has no change log")
		}
		r.set("relay.source", "tail")
		r.set("relay.after_send", "leave")
		r.set("relay.lanes", "2")
		f(t, logOps{r})
	})
}

func (r logOps) drain(args ...string) {
	r.t.Helper()
	r.ok(append([]string{"run", "--until-drained"}, args...)...)
}

func (r logOps) refuses(reason string, args ...string) string {
	r.t.Helper()
	stdout, stderr, code := r.run(args...)
	require.NotZero(r.t, code, stdout+stderr)
	require.Contains(r.t, stdout+stderr, reason)
	return stderr
}

func (r logOps) result(args ...string) (doc map[string]any) {
	r.t.Helper()
	require.NoError(r.t, json.Unmarshal([]byte(r.ok(append(args, "-o", "json")...)), &doc))
	return doc
}

func (r logOps) requirePublished(ids string) {
	r.t.Helper()
	require.Equal(r.t, map[string][]string{"k0": strings.Fields(ids)}, r.published())
}

// uuidTable creates a table without a status, and returns a function that inserts a row of some age.
func (r logOps) uuidTable() (insert func(days int)) {
	id, value := "BINARY(16)", "UNHEX(REPLACE(UUID(), '-', ''))"
	if r.isPostgres() {
		id, value = "uuid", "gen_random_uuid()"
	}
	r.table = "outboxevent"
	r.set("outbox.preset", "debezium")
	r.exec("CREATE TABLE outboxevent (id " + id + " PRIMARY KEY, aggregatetype TEXT, aggregateid TEXT, type TEXT, payload TEXT, at TIMESTAMP NULL)")
	return func(days int) {
		r.exec(fmt.Sprintf("INSERT INTO outboxevent VALUES (%s, 'Order', 'k0', 'Created', '{}', NOW() - INTERVAL '%d' DAY)", value, days))
	}
}

func TestModeChangesPublishEachEventOnce(t *testing.T) {
	eachLogOps(t, []string{onPostgres}, func(t *testing.T, r logOps) {
		const mark, snapshot = "--set=relay.after_send=mark", "--set=relay.snapshot=initial"
		r.ownTable()
		r.insert(2, 1)
		marking := r.start("run", mark)
		r.awaitCount("status = 'SENT'", 2)
		r.refuses("published twice", "run", "--until-drained", snapshot)
		require.Zero(t, marking.stop())

		r.insert(1, 1)
		r.refuses("mode apply", "source", "reset", "--snapshot", "--yes")
		r.ok("lanes", "reset", "--yes")
		r.refuses("would skip", "run", "--until-drained", "--set=relay.snapshot=never")
		r.drain(snapshot)
		r.insert(1, 1)
		r.drain()
		r.requirePublished("e1 e2 e3 e4")

		r.insert(1, 1)
		r.refuses("would republish", "run", "--until-drained", mark, "--set=relay.claim=single", "--set=outbox.name=other")
		r.refuses("would republish", "lanes", "reset", "--yes", mark)
		r.refuses("cannot be lowered", "lanes", "reset", "--yes", "--set=relay.lanes=1")
		require.EqualValues(t, 2, r.result("source", "drop", "--dry-run")["rows"])
		require.EqualValues(t, 2, r.result("source", "drop", "--yes")["rows"])
		if r.isPostgres() {
			require.Zero(t, r.count("EXISTS (SELECT FROM pg_replication_slots WHERE database = current_database() AND NOT temporary)"))
		}
		r.ok("lanes", "reset", "--yes", mark)
		r.drain(mark)
		r.requirePublished("e1 e2 e3 e4 e5")

		r.insert(1, 1)
		r.ok("lanes", "reset", "--yes")
		r.drain(snapshot)
		r.requirePublished("e1 e2 e3 e4 e5 e6")
	})
}

func TestModeChangesOnATableWithoutStatus(t *testing.T) {
	eachLogOps(t, nil, func(t *testing.T, r logOps) {
		const deletes = "--set=relay.after_send=delete"
		r.exec("CREATE TABLE outbox_events (id SERIAL PRIMARY KEY, event_id TEXT, aggregate_type TEXT, aggregate_id TEXT, event_type TEXT, payload TEXT)")
		r.set("outbox.preset", "article-postgres")
		for _, column := range []string{"status", "retry_count", "next_retry_at"} {
			r.set("outbox.columns."+column, "-")
		}
		r.insert(1, 1)
		r.drain(deletes)
		r.insert(1, 1)
		r.ok("lanes", "reset", "--yes")
		r.drain("--set=relay.snapshot=initial")
		r.insert(1, 1)
		r.exec("DELETE FROM outbox_events WHERE event_id = 'e3'")
		r.refuses("polling would not find: 1", "source", "drop", "--yes")
		r.drain()
		r.insert(1, 1)
		r.refuses("--delete-published", "source", "drop", "--yes")
		r.ok("source", "drop", "--yes", "--delete-published")
		r.ok("lanes", "reset", "--yes", deletes)
		r.drain(deletes)
		r.requirePublished("e1 e2 e3 e4")
	})
}

func TestSourceDropGuardsATableThatCannotBePolledYet(t *testing.T) {
	eachLogOps(t, nil, func(t *testing.T, r logOps) {
		r.exec("CREATE TABLE outbox_events (event_id VARCHAR(36) PRIMARY KEY, aggregate_type TEXT, aggregate_id TEXT, event_type TEXT, payload TEXT)")
		r.set("outbox.preset", "article-postgres")
		r.set("outbox.columns.id", "event_id")
		for _, column := range []string{"status", "retry_count", "next_retry_at"} {
			r.set("outbox.columns."+column, "-")
		}
		r.insert(2, 1)
		r.drain("--set=relay.snapshot=initial")
		r.refuses("--delete-published", "source", "drop", "--yes")
		r.ok("source", "drop", "--yes", "--force")
		r.refuses("has no log position", "source", "drop", "--yes", "--delete-published")
		require.Equal(t, 2, r.count("TRUE"))
	})
}

func TestEventsCommandsRepairParkedEvents(t *testing.T) {
	eachLogOps(t, nil, func(t *testing.T, r logOps) {
		r.ownTable()
		const malformed = "INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload, headers) VALUES ('%s', 'Order', 'k0', 'Created', '\"body\"', '[1,  2]')"
		r.exec(fmt.Sprintf(malformed, "old"))
		r.drain("--set=relay.after_send=mark")
		r.refuses("would skip", "run", "--until-drained")
		r.ok("events", "discard", "old", "--reason=test", "--set=relay.after_send=mark")
		r.ok("lanes", "reset", "--yes")
		r.drain()

		r.exec(fmt.Sprintf(malformed, "fixed"))
		r.exec(fmt.Sprintf(malformed, "dropped"))
		r.insert(1, 1)
		r.drain()
		require.Contains(t, r.ok("events", "list", "--status=DEAD", "--key=k0"), "not a JSON object")
		require.Equal(t, `"body"`, r.result("events", "show", "fixed", "--payload")["payload"])
		require.Regexp(t, `(?s)log position +ok.*dead +1`, r.ok("status"))
		r.refuses("parked events", "source", "drop", "--yes")
		r.exec("UPDATE outbox_events_parked SET headers = NULL WHERE event_id = 'fixed' AND headers = '[1,  2]'")
		r.ok("events", "retry", "fixed")
		r.ok("lanes", "reset", "--yes", "--set=relay.lanes=3")
		r.set("relay.lanes", "3")
		r.drain()
		r.ok("events", "discard", "dropped", "--reason=test")
		r.drain()
		r.requirePublished("fixed e1")
		r.exec("UPDATE outbox_events_parked SET sent_at = '2020-01-01'")
		require.EqualValues(t, 2, r.result("prune", "--yes", "--set=retention.sent=1d")["rows"])
	})
}

func TestSourceResetRecoversALostPosition(t *testing.T) {
	eachLogOps(t, nil, func(t *testing.T, r logOps) {
		r.articleTable()
		require.Equal(t, "none", r.result("source", "show")["state"])
		r.insert(1, 1)
		r.refuses("--no-snapshot", "source", "reset", "--yes")
		r.refuses("may be missing", "source", "reset", "--no-snapshot")
		r.ok("source", "reset", "--no-snapshot", "--yes")
		r.insert(1, 1)
		running := r.start("run")
		r.await("the event", func() bool { return len(r.records()) > 0 })
		r.refuses("a relay is running", "source", "reset", "--snapshot", "--yes")
		r.refuses("a relay is running", "source", "drop", "--force", "--yes")
		require.Zero(t, running.stop())
		r.requirePublished("e2")

		r.insert(1, 1)
		if r.isPostgres() {
			r.exec("SELECT pg_drop_replication_slot($1)", r.result("source", "show")["slot"])
		} else { // purging the binlog would affect other tests
			r.exec("UPDATE " + r.table + "_parked_state SET seq = seq + 10")
		}
		require.Contains(t, r.result("source", "reset", "--dry-run")["may_be_duplicated"], "still in the table")
		r.refuses("lost", "source", "show")
		require.Equal(t, "lost", r.result("status")["source"].(map[string]any)["state"])
		r.refuses("position is lost", "source", "drop", "--yes")
		r.exec("UPDATE " + r.table + " SET created_at = '2020-01-01'")
		r.refuses("position is lost", "prune", "--yes", "--set=retention.sent=1d")
		r.ok("source", "reset", "--snapshot", "--yes")
		r.drain()
		r.requirePublished("e2 e1 e2 e3")
		require.EqualValues(t, 0, r.result("source", "drop", "--force", "--yes")["rows"])
		require.Equal(t, "none", r.result("source", "show")["state"])
	})
}

func TestLogOnlyRetentionKeepsUnpublishedRows(t *testing.T) {
	eachLogOps(t, nil, func(t *testing.T, r logOps) {
		const keep = "--set=retention.sent=7d"
		insert := r.uuidTable()
		require.Equal(t, []any{"outboxevent_parked", "outboxevent_parked_state", "outbox_audit"}, r.result("schema", "apply")["applied"])
		insert(30)
		insert(0)
		r.refuses("needs a time column", "prune", "--yes", keep)
		r.set("outbox.columns.created_at", "at")
		require.EqualValues(t, 0, r.result("prune", "--yes", keep)["rows"], "before the snapshot")
		r.drain("--set=relay.snapshot=initial")
		insert(20)
		require.EqualValues(t, 1, r.result("prune", "--dry-run", keep)["rows"])
		require.EqualValues(t, 1, r.result("prune", "--yes", keep)["rows"])
		require.Equal(t, 2, r.count("at > NOW() - INTERVAL '25' DAY"))

		running := r.start("run", keep)
		r.awaitCount("TRUE", 1)
		insert(10)
		r.ok("prune", "--yes", keep)
		require.Equal(t, 1, r.count("TRUE"))
		require.Zero(t, running.stop())
		require.Len(t, r.records(), 4)
	})
}

func TestRelayThatCannotCreateTheParkedTableSaysWhatToRun(t *testing.T) {
	eachLogOps(t, nil, func(t *testing.T, r logOps) {
		r.uuidTable()
		create, drop := "CREATE USER %[1]s IDENTIFIED BY 'test'; GRANT SELECT ON outboxevent TO %[1]s", "DROP USER %[1]s"
		if r.isPostgres() {
			create, drop = "CREATE USER %[1]s PASSWORD 'test'; GRANT SELECT ON outboxevent TO %[1]s", "DROP OWNED BY %[1]s; DROP USER %[1]s"
		}
		r.exec(fmt.Sprintf(create, r.name))
		t.Cleanup(func() { r.exec(fmt.Sprintf(drop, r.name)) })
		u, err := url.Parse(r.url)
		require.NoError(t, err)
		u.User = url.UserPassword(r.name, "test")
		r.set("database.url", u.String())
		r.refuses("outboxevent_parked", "schema", "status")
		advice := r.refuses("postrider schema apply", "run", "--until-drained")
		r.exec(r.ok("schema", "print"))
		for _, grant := range regexp.MustCompile(`GRANT [^;\n]+`).FindAllString(advice, -1) {
			r.exec(grant)
		}
		r.ok("schema", "status")
		r.ok("events", "retry", "--status=DEAD", "--yes")
	})
}

func TestModeChangesAfterAKillAndDuringWrites(t *testing.T) {
	eachLogOps(t, nil, func(t *testing.T, r logOps) {
		const mark, snapshot = "--set=relay.after_send=mark", "--set=relay.snapshot=initial"
		r.set("relay.session_timeout", "6s")
		r.ownTable()
		r.exec("ALTER TABLE outbox_events ADD CONSTRAINT no_marks CHECK (sent_at IS NULL)")
		want := r.insert(20, 3)
		killed := r.start("run", mark)
		r.await("the records", func() bool { return len(r.records()) == 20 })
		killed.Kill()
		r.exec("ALTER TABLE outbox_events DROP CONSTRAINT no_marks")
		r.refuses("mode apply", "run", "--until-drained", snapshot)
		require.EqualValues(t, 20, r.result("lanes", "reset", "--yes")["unmarked"])
		want = followedBy(want, r.insert(20, 3))
		r.drain(snapshot)

		drop := r.start("source", "drop", "--yes")
		r.await("the drop", func() bool {
			want = followedBy(want, r.insert(3, 3))
			return r.count("status = 'SENT'") >= 40
		})
		require.Zero(t, drop.wait())
		r.ok("lanes", "reset", "--yes", mark)
		r.drain(mark)
		require.Equal(t, want, r.published())
	})
}
