package e2e

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// misrouted are outboxes in which the topic of e1 will be its aggregate type, which is misspelled.
var misrouted = map[string]struct{ always, columns, mapping string }{
	"own table":                {always: onPostgres},
	"log-only":                 {},
	"no topic column":          {onSQLite, "status varchar(9) DEFAULT 'NEW', retry_count int DEFAULT 0, next_retry_at timestamp NULL, last_error text", "status: status, retry_count: retry_count, next_retry_at: next_retry_at, last_error: last_error}, states: {new: NEW, sent: SENT, failed: FAILED, dead: DEAD"},
	"companion":                {onMariaDB, "sent_at timestamp NULL", "sent_at: sent_at"},
	"companion, topic column":  {"", "sent_at timestamp NULL, topic varchar(99)", "sent_at: sent_at, topic: topic"},
	"topic in a shared column": {"", "sent_at timestamp NULL", "sent_at: sent_at, topic: aggregate_type"},
}

func (r *rig) createMisrouted(name string) {
	t, c := r.t, misrouted[name]
	if name == "log-only" && r.server == onSQLite {
		t.Skip("SQLite has no change log")
	} else if name == "log-only" {
		r.useLogOnly()
	}
	if c.columns != "" {
		id := map[bool]string{true: "INTEGER", false: "SERIAL"}[r.server == onSQLite]
		r.exec("CREATE TABLE outbox_events (id " + id + " PRIMARY KEY, event_id varchar(9) NOT NULL UNIQUE, aggregate_type varchar(99), aggregate_id varchar(9), event_type text, payload text, " + c.columns + ")")
		require.NoError(t, os.WriteFile(filepath.Join(r.dir, "c.yaml"), []byte("outbox: {preset: none, table: outbox_events, columns: {id: id, event_id: event_id, "+
			"aggregate_type: aggregate_type, aggregate_id: aggregate_id, payload: payload, "+c.mapping+"}}"), 0o600))
		r.set("config", "c.yaml")
	}
	r.ok("schema", "apply")
}

func TestRetryToTopic_OnEveryKindOfOutbox(t *testing.T) {
	t.Parallel()
	for name, c := range misrouted {
		t.Run(name, func(t *testing.T) {
			eachDatabase(t, []string{c.always}, func(t *testing.T, r *rig) {
				r.createMisrouted(name)
				r.ok("schema", "apply", "--only", "audit")
				r.set("topic", "${aggregate_type}")
				r.set("relay.unknown_topic_grace", "1s")
				r.exec(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload)
					VALUES ('e1', 'mis spelled', 'k', 'Created', '{}'), ('e2', '` + r.name + `', 'k', 'Created', '{}')`)
				require.Regexp(t, `is DEAD.*"event_id":"e1".*"topic":"mis spelled"`, r.drainLog())
				require.Contains(t, r.ok("events", "show", "e1"), "--to-topic")

				require.Contains(t, r.refusal(2, "events", "retry", "e1", "--to-topic", "a'b"), "Kafka allows only")
				preview, warning, _ := r.run("events", "retry", "e1", "--to-topic", r.name, "--dry-run", "-o", "json")
				require.Contains(t, preview, `"selected": 1`)
				require.Contains(t, warning, "no order between topics")

				_, warning, _ = r.run("events", "retry", "e1", "--to-topic", r.name+"-typo")
				require.Contains(t, warning, "-typo does not exist")
				p := r.start("run")
				p.awaitLog(`is DEAD.*-typo`)
				r.await("the mark", func() bool { return len(r.listedIDs("DEAD")) == 1 })
				r.ok("events", "retry", "e1") // the choice lasts
				p.awaitLog(`(?s)(is DEAD[^\n]*-typo.*){2}`)
				r.await("the mark", func() bool { return len(r.listedIDs("DEAD")) == 1 })
				r.ok("events", "retry", "--status", "DEAD", "--to-topic", r.name, "--yes")
				r.await("both events", func() bool { return len(r.records()) == 2 })
				require.Equal(t, map[string][]string{"k": {"e1", "e2"}}, r.published())
				require.Equal(t, "mis spelled", header(r.records()[0], "aggregate_type"))
				require.Contains(t, string(r.auditEntries()[0].Selection), `"to_topic": "`+r.name+`"`)
			})
		})
	}
}

func TestRetryToTopic_TakesWaitingEventsWithTheSameWrongTopicAlong(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"own table", "log-only", "companion, topic column"} {
		t.Run(kind, func(t *testing.T) {
			eachDatabase(t, []string{misrouted[kind].always}, func(t *testing.T, r *rig) {
				r.createMisrouted(kind)
				r.exec(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload, topic) VALUES ('e1', 'Order', 'k', 'T', '{}', 'mis spelled'),
					('e2', 'Order', 'k', 'T', '{}', 'mis spelled'), ('e3', 'Order', 'k', 'T', '{}', '` + r.name + `'), ('e4', 'Order', 'k', 'T', '{}', 'mis spelled'),
					('o1', 'Order', 'other', 'T', '{}', 'mis spelled'), ('o2', 'Order', 'other', 'T', '{}', 'mis spelled')`)
				r.drainLog()
				_, warning, _ := r.run("events", "retry", "e1", "--to-topic", r.name, "--dry-run")
				require.Contains(t, warning, "later events (2)")
				require.Len(t, r.listedIDs("NEW", "--topic", "mis spelled"), 3)

				r.ok("events", "retry", "e1", "--to-topic", r.name)
				r.drainLog()
				require.Equal(t, map[string][]string{"k": {"e1", "e2", "e3", "e4"}}, r.published())
				require.Equal(t, []string{"o2"}, r.listedIDs("NEW", "--topic", "mis spelled"))
			})
		})
	}
}

func TestOversizeEvent_ErrorGivesTheCommand(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.limitRecords("20000")
	r.insertOversized("k")
	r.drainLog()
	require.Regexp(t, `kafka-configs.sh .*'`+r.name+`' --add-config max.message.bytes=\d+(?s:.*)--to-topic`, r.ok("events", "show", "e1"))
	_, said, _ := r.run("events", "list", "--topic", r.name)
	require.Contains(t, said, "--error")
	require.Contains(t, r.ok("events", "list", "--error", "topic "+r.name+":"), "e1")
}
