package e2e

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// oldOutbox creates a table with these further columns, and leaves its mapping to config init.
func (r *rig) oldOutbox(columns string) {
	id := "BIGINT AUTO_INCREMENT"
	if r.isPostgres() {
		id = "BIGSERIAL"
	} else if r.server == onSQLite {
		id = "INTEGER"
	}
	r.table = "outbox"
	r.exec("CREATE TABLE outbox (id " + id + " PRIMARY KEY, event_id VARCHAR(9) UNIQUE, aggregate_id VARCHAR(9) DEFAULT 'k', payload TEXT, " + columns + ")")
}

// insertInBlocks writes the events 8, 9, 10 and so on with these ids. The first three are sent.
func (r *rig) insertInBlocks(ids ...int) {
	now := daysAgo(0)
	for i, id := range ids {
		r.exec(fmt.Sprintf("INSERT INTO outbox (id, event_id, payload, status, created_at) VALUES (%d, 'e%d', '%[2]d', '%s', %s.0%02[2]d')",
			id, 8+i, []string{"SENT", "NEW"}[min(i/3, 1)], now[:len(now)-1]))
	}
}

var logOnlyFlags = []string{"--set", "relay.source=tail", "--set", "relay.after_send=leave"}

func TestTakeover_SnapshotDoesNotTakeIDsInBlocksForTheOrder(t *testing.T) {
	t.Parallel()
	for name, answer := range map[string]string{"answered": "created_at", "answer removed": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, onPostgres)
			r.oldOutbox("status VARCHAR(9) DEFAULT 'NEW', created_at TIMESTAMP(3) NULL")
			r.insertInBlocks(1, 51, 2, 52, 3, 53, 4, 54)
			require.Contains(t, r.asked(logOnlyFlags...), "--set outbox.order_by=created_at")
			r.initFromTable("postrider.yaml", r.table, append([]string{"--set", "outbox.order_by=created_at"}, logOnlyFlags...)...)
			r.set("config", "postrider.yaml")
			_, log, code := r.run("run", "--until-drained", "--set", "outbox.order_by="+answer)
			require.Zero(t, code, log)
			if answer == "" {
				require.Contains(t, log, "allocated in blocks")
			} else {
				require.Equal(t, []string{"e11", "e12", "e13", "e14", "e15"}, r.published()["k"])
			}
		})
	}
}

func TestTakeover_FirstLogOnlyDrainPublishesAFailedRowWithoutATime(t *testing.T) {
	t.Parallel()
	r := newRig(t, onMySQL)
	r.oldOutbox("status VARCHAR(9) DEFAULT 'PENDING', created_at DATETIME DEFAULT CURRENT_TIMESTAMP")
	r.exec("INSERT INTO outbox (event_id, payload, status) VALUES ('e0', '0', 'SENT'), ('e1', '1', 'FAILED'), ('e2', '2', 'PENDING')")
	require.Equal(t, []string{"1", "2"}, r.initAndRun(append([]string{"--set", "outbox.states.failed=FAILED"}, logOnlyFlags...)...))
}

func TestTakeover_IDsInBlocksAreNotTakenForTheOrder(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onSQLite}, func(t *testing.T, r *rig) {
		r.oldOutbox("status VARCHAR(9) DEFAULT 'NEW', created_at TIMESTAMP(3) NULL")
		r.insertInBlocks(1, 51, 2, 52, 3, 53)
		require.Contains(t, r.asked(), "--set outbox.order_by=created_at")

		r.initFromTable("by-id.yaml", r.table, "--set", "outbox.order_by=id")
		_, findings, _ := r.diagnose("-c", "by-id.yaml")
		require.NotContains(t, findings, "order.id-blocks")
		_, findings, _ = r.diagnose("-c", "by-id.yaml", "--set", "outbox.order_by=")
		require.Contains(t, findings, "order.id-blocks")

		require.Equal(t, []string{"11", "12", "13"}, r.initAndRun("--set", "outbox.order_by=created_at"))
		relay := r.start("run", "--set", "outbox.order_by=")
		relay.awaitLog("allocated in blocks")
	})
}

func TestTakeover_FirstStartAsksAboutAStateThatTheOldRelayLeft(t *testing.T) {
	t.Parallel()
	for value, state := range map[string]string{"FAILED": "failed", "DISPATCHING": "sending"} {
		t.Run(value, func(t *testing.T) {
			t.Parallel()
			eachDatabase(t, []string{map[string]string{"FAILED": onSQLite}[value]}, func(t *testing.T, r *rig) {
				r.oldOutbox("status VARCHAR(16) DEFAULT 'PENDING', attempt_count INT DEFAULT 0, last_error TEXT")
				r.exec("INSERT INTO outbox (event_id, payload, status) VALUES ('e0', '0', 'SENT'), ('e1', '1', 'PENDING')")
				r.initFromTable("postrider.yaml", r.table)
				r.set("config", "postrider.yaml")
				r.exec("UPDATE outbox SET status = '" + value + "' WHERE event_id = 'e1'")
				r.exec("INSERT INTO outbox (event_id, payload) VALUES ('e2', '2'), ('e3', '3')")

				_, notes, _ := r.run("run", "--dry-run")
				require.Contains(t, notes, "will not start")
				report, _, _ := r.diagnose()
				require.Contains(t, fmt.Sprint(report.Findings), "will not start")
				require.Contains(t, r.refusal(2, "run", "--until-drained"), value)
				require.Empty(t, r.records())
				r.ok("run", "--until-drained", "--set", "outbox.states."+state+"="+value)
				require.Equal(t, []string{"e1", "e2", "e3"}, r.published()["k"])

				r.exec("INSERT INTO outbox (event_id, payload, status) VALUES ('e4', '4', '" + value + "'), ('e5', '5', 'PENDING')")
				require.Contains(t, r.drainLog(), "do not hold back their keys", "an outbox that has run keeps running")
				r.exec("INSERT INTO outbox (event_id, payload) VALUES ('e6', '6')")
				report, _, _ = r.diagnose()
				require.NotContains(t, fmt.Sprint(report.Findings), "will not start")
			})
		})
	}
}

// Each row's transaction began before that of the row before it, and then waited for a lock.
func TestTakeover_DefaultRetryTimeIsNoScheduleBesideABusinessTime(t *testing.T) {
	t.Parallel()
	for name, columns := range map[string]string{
		"created_at from the writer": "retry_count INT DEFAULT 0, created_at TIMESTAMP",
		"default overridden":         "retry_count INT DEFAULT 0, created_at TIMESTAMP DEFAULT now()",
		"companion":                  "created_at TIMESTAMP DEFAULT now()",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, onPostgres)
			r.oldOutbox("status VARCHAR(16) DEFAULT 'NEW', next_retry_at TIMESTAMP NOT NULL DEFAULT now(), " + columns)
			r.exec(`INSERT INTO outbox (event_id, payload, created_at, next_retry_at)
				SELECT 'e' || n, n, now() - interval '1 minute', now() - n * interval '1 ms' FROM generate_series(1, 60) n`)
			var want []string
			for n := range 60 {
				want = append(want, fmt.Sprint(n+1))
			}
			require.Equal(t, want, r.initAndRun())
		})
	}
}

func TestTakeover_AsksWhetherTheDefaultStatusIsPending(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onSQLite}, func(t *testing.T, r *rig) {
		r.oldOutbox("status VARCHAR(16) DEFAULT 'PREPARED'")
		r.exec("INSERT INTO outbox (event_id, payload, status) VALUES ('e0', '0', 'SENT'), ('e1', '1', 'READY'), ('e2', '2', 'PREPARED')")
		require.Contains(t, r.asked(), "--set outbox.states.new=READY")
		require.Equal(t, []string{"1"}, r.initAndRun("--set", "outbox.states.new=READY"))
	})
}

// MariaDB joins a table this small through a buffer.
func TestTakeover_SnapshotOfASmallTableWithTextIDsIsInOrder(t *testing.T) {
	t.Parallel()
	r := newRig(t, onMariaDB)
	r.table = "outbox"
	r.exec("CREATE TABLE outbox (id VARCHAR(36) PRIMARY KEY, seq BIGINT NOT NULL, aggregate_id VARCHAR(9) DEFAULT 'k', payload TEXT, status VARCHAR(9) DEFAULT 'NEW')")
	r.exec("INSERT INTO outbox (id, seq, payload) VALUES ('c', 1, '1'), ('b', 2, '2'), ('a', 3, '3')")
	require.Equal(t, []string{"1", "2", "3"}, r.initAndRun(append([]string{"--set", "outbox.order_by=seq", "--set", "relay.snapshot=initial"}, logOnlyFlags...)...))
}

func TestTakeover_SnapshotAsksAboutAStateThatTheOldRelayLeft(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.oldOutbox("status VARCHAR(16) DEFAULT 'PENDING', created_at TIMESTAMP DEFAULT now()")
	r.exec("INSERT INTO outbox (event_id, payload, status) VALUES ('e0', '0', 'SENT'), ('e1', '1', 'PENDING'), ('e2', '2', 'PENDING')")
	r.initFromTable("postrider.yaml", r.table, logOnlyFlags...)
	r.set("config", "postrider.yaml")
	r.exec("UPDATE outbox SET status = 'DISPATCHING' WHERE event_id = 'e1'")

	_, notes, _ := r.run("run", "--dry-run")
	require.Contains(t, notes, "will not start")
	report, _, _ := r.diagnose()
	require.Contains(t, fmt.Sprint(report.Findings), "will not start")
	require.Contains(t, r.refusal(2, "run", "--until-drained"), "DISPATCHING")
	const mapped = "--set=outbox.states.sending=DISPATCHING"
	r.ok("run", "--until-drained", mapped)
	require.Equal(t, []string{"e1", "e2"}, r.published()["k"])

	r.exec("INSERT INTO outbox (event_id, payload, status) VALUES ('e3', '3', 'DISPATCHING')")
	r.drainLog()
	r.ok("run", "--until-drained", mapped)
	require.Equal(t, []string{"e1", "e2", "e3"}, r.published()["k"], "a parked row is published once its status is mapped")
}

func TestTakeover_OverdueScheduledEventPrecedesALaterFailedOne(t *testing.T) {
	t.Parallel()
	for name, flags := range map[string][]string{"polling": nil, "snapshot": slices.Concat(logOnlyFlags, []string{"--set=relay.snapshot=initial"})} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			eachDatabase(t, []string{map[string]string{"polling": onSQLite, "snapshot": onPostgres}[name]}, func(t *testing.T, r *rig) {
				if r.server == onSQLite && flags != nil {
					t.Skip("SQLite has no log-only mode")
				}
				r.ownTable()
				s := scheduler{logOps: logOps{r}}
				s.writeInThePast("before", 100*time.Minute, 10*time.Minute)
				s.writeInThePast("after", 100*time.Minute, 80*time.Minute)
				s.writeInThePast("failed", 50*time.Minute, 0)
				r.exec("UPDATE outbox_events SET status = 'FAILED', retry_count = 1, next_retry_at = created_at WHERE event_id = 'failed'")
				s.drain(flags...)
				require.Equal(t, []string{"before", "failed", "after"}, r.published()["k0"])
			})
		})
	}
}

// Some of the due times pass between the relay's start and its snapshot.
func TestTakeover_EventThatComesDueAsTheSnapshotBeginsKeepsItsTime(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.ownTable()
	const keys = 600
	r.exec(fmt.Sprintf(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, next_retry_at)
		SELECT kind || n, 'Order', n, 'T', CASE kind WHEN 'scheduled' THEN now() + n * interval '10 ms' END
		FROM generate_series(1, %d) n, unnest(ARRAY['scheduled', 'plain']) kind ORDER BY kind DESC`, keys))
	scheduler{logOps: logOps{r}}.shift(-time.Minute, "TRUE", "created_at", "updated_at")
	relay := r.start(slices.Concat([]string{"run", "--set=relay.snapshot=initial"}, logOnlyFlags)...)
	r.await("every event", func() bool { return len(r.records()) == 2*keys })
	require.Zero(t, relay.stop())
	for key, ids := range r.published() {
		require.Equal(t, []string{"plain" + key, "scheduled" + key}, ids)
	}
}

func TestTakeover_SchemaCommandsAcceptTheArticlesTable(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.articleTable()
	logOps{r}.refuses("is not Postrider's", "schema", "apply", "--set=outbox.preset=postrider")
	r.ok("schema", "apply")
	r.ok("schema", "status")
	require.Equal(t, []string{"outbox_audit", "outbox_events"}, r.column("SELECT tablename FROM pg_tables WHERE schemaname = 'public' ORDER BY 1"))
}
