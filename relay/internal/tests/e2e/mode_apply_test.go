package e2e

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

const (
	withMarks    = "--set=relay.after_send=mark"
	smallRecords = "--set=kafka.max.request.size=2000"
)

// eachTableKind runs f with our own table, and with one that has only a sent time.
func eachTableKind(t *testing.T, always []string, f func(*testing.T, logOps)) {
	t.Parallel()
	t.Run("own", func(t *testing.T) {
		eachLogOps(t, always[:1], func(t *testing.T, r logOps) { r.ownTable(); f(t, r) })
	})
	t.Run("sent time", func(t *testing.T) {
		eachLogOps(t, always[len(always)-1:], func(t *testing.T, r logOps) { r.sentTimeTable("TIMESTAMP(6) NULL", "CURRENT_TIMESTAMP(6)"); f(t, r) })
	})
}

func (r logOps) sentTimeTable(timeType, now string) {
	r.exec(fmt.Sprintf("CREATE TABLE outbox_events (id SERIAL PRIMARY KEY, event_id VARCHAR(40), aggregate_type TEXT, aggregate_id TEXT, event_type TEXT, "+
		"payload TEXT, ready INT DEFAULT 1, created_at %[1]s DEFAULT %[2]s, sent_at %[1]s)", timeType, now))
	r.set("outbox.preset", "none")
	r.set("outbox.table", "outbox_events")
	for _, column := range strings.Fields("id event_id aggregate_type aggregate_id event_type payload created_at sent_at") {
		r.set("outbox.columns."+column, column)
	}
}

// insertLarge writes the next event of key k0 with a payload that smallRecords rejects.
func (r logOps) insertLarge() {
	r.written++
	r.exec(fmt.Sprintf(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload) VALUES ('e%d', 'Order', 'k0', 'Large', '"%s"')`,
		r.written, strings.Repeat("x", 3000)))
}

// requireStates compares what events list shows with pairs such as e1=SENT.
func (r logOps) requireStates(want string, args ...string) {
	r.t.Helper()
	var events []struct {
		EventID   string `json:"event_id"`
		State     string `json:"state"`
		Discarded bool   `json:"discarded"`
	}
	require.NoError(r.t, json.Unmarshal([]byte(r.ok(append([]string{"events", "list", "-o", "json"}, args...)...)), &events))
	var got []string
	for _, e := range events {
		if e.Discarded {
			e.State = "DISCARDED"
		}
		got = append(got, e.EventID+"="+e.State)
	}
	require.Equal(r.t, want, strings.Join(got, " "))
}

func TestModeApply_EventsKeepTheirStateBothWays(t *testing.T) {
	eachTableKind(t, []string{onPostgres, onMySQL}, func(t *testing.T, r logOps) {
		r.insertLarge()
		r.insert(1, 1)
		r.insertLarge()
		r.insert(1, 1)
		r.drain(withMarks, smallRecords)
		r.ok("events", "discard", "e1", "--reason=test", withMarks)
		r.drain(withMarks, smallRecords)
		const before = "e1=DISCARDED e2=SENT e3=DEAD e4=NEW"
		r.requireStates(before, withMarks)

		r.refuses("would skip", "mode", "apply", "--yes", "--set=relay.snapshot=never")
		require.Equal(t, true, r.result("mode", "apply", "--dry-run")["changed"])
		require.Equal(t, true, r.result("mode", "apply", "--yes")["changed"])
		require.Equal(t, false, r.result("mode", "apply", "--yes")["changed"])
		r.drain(smallRecords)
		r.requireStates(before)
		r.requireStates("e1=DISCARDED", "--status=DISCARDED")

		r.ok("events", "retry", "e3")
		r.drain()
		r.insertLarge()
		r.insert(1, 1)
		r.insertLarge()
		r.insert(1, 1)
		r.drain(smallRecords)
		r.ok("events", "discard", "e5", "--reason=test")
		r.drain(smallRecords)
		r.insert(1, 1)
		const after = "e1=DISCARDED e2=SENT e3=SENT e4=SENT e5=DISCARDED e6=SENT e7=DEAD e8=NEW e9=NEW"
		r.requireStates(after)

		r.refuses("mode apply", "run", "--until-drained", withMarks)
		_, stderr, _ := r.run("events", "list", withMarks)
		require.Contains(t, stderr, "the table is in log-only mode")
		require.EqualValues(t, 3, r.result("mode", "apply", "--yes", withMarks)["marked"])
		require.Equal(t, false, r.result("mode", "apply", "--yes", withMarks)["changed"])
		r.drain(withMarks)
		r.requireStates(after, withMarks)
		r.ok("events", "retry", "e7", withMarks)
		r.drain(withMarks)
		r.ok("verify", "--repair", "--yes", withMarks)
		r.requirePublished("e2 e3 e4 e6 e7 e8 e9")
	})
}

func TestLogOnly_DiscardedEventSurvivesTheReleasedCommands(t *testing.T) {
	tier.Full(t)
	eachTableKind(t, []string{onMySQL, onPostgres}, func(t *testing.T, r logOps) {
		r.insertLarge()
		r.insert(1, 1)
		r.drain(withMarks, smallRecords)
		r.ok("events", "discard", "e1", "--reason=test", withMarks)
		r.drain(withMarks)
		r.insertLarge()
		r.ok("lanes", "reset", "--yes")
		r.refuses("would skip", "run", "--until-drained", "--set=relay.snapshot=never")
		r.drain("--set=relay.snapshot=initial", smallRecords)
		r.ok("events", "discard", "e3", "--reason=test")

		r.ok("source", "reset", "--snapshot", "--yes")
		r.insert(1, 1)
		r.drain()
		r.ok("source", "drop", "--yes")
		r.ok("lanes", "reset", "--yes", withMarks)
		r.ok("verify", "--repair", "--yes", withMarks)
		r.drain(withMarks)
		r.requireStates("e1=DISCARDED e2=SENT e3=DISCARDED e4=SENT", withMarks)
		r.requirePublished("e2 e4")
	})
}

func TestModeApply_AsksAboutRowsThatAnotherReaderMayHavePublished(t *testing.T) {
	eachLogOps(t, []string{onPostgres}, func(t *testing.T, r logOps) {
		r.ownTable()
		r.insert(1, 1)
		r.refuses("relay.snapshot", "mode", "apply", "--yes")
		r.refuses("relay.snapshot", "run", "--until-drained")
		r.refuses("relay.snapshot", "mode", "apply", "--yes")
		r.ok("mode", "apply", "--yes", "--set=relay.snapshot=never")
		r.insert(1, 1)
		relay := r.start("run")
		relay.awaitLog("relaying from the log")
		r.refuses("a relay is running", "mode", "apply", "--yes", withMarks)
		require.Equal(t, false, r.result("mode", "apply", "--yes")["changed"])
		r.requireStates("e1=SENT e2=SENT")
		require.Zero(t, relay.stop())
		r.requirePublished("e2")
	})
}

func TestLogOnly_RowsWithOtherStatusesBehaveAsWithPolling(t *testing.T) {
	eachLogOps(t, []string{onPostgres}, func(t *testing.T, r logOps) {
		r.sentTimeTable("TIMESTAMP(6) NULL", "CURRENT_TIMESTAMP(6)")
		r.exec("ALTER TABLE outbox_events ADD status VARCHAR(20) DEFAULT 'Scheduled'")
		for key, value := range map[string]string{"columns.status": "status", "states.new": "Scheduled", "states.sent": "Succeeded", "states.failed": "Failed"} {
			r.set("outbox."+key, value)
		}
		r.drain()
		for i, status := range []string{"Delayed", "Failed", "Scheduled"} {
			r.exec(fmt.Sprintf("INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload, status) VALUES ('e%d', 'Order', 'k0', 'T', '{}', '%s')", i+1, status))
		}
		r.drain()
		r.requireStates("e1=UNKNOWN", "--status=UNKNOWN")
		r.requirePublished("e2 e3")

		r.exec("UPDATE outbox_events SET status = 'Scheduled' WHERE event_id = 'e1'")
		r.drain()
		r.requirePublished("e2 e3 e1")
		r.ok("mode", "apply", "--yes", withMarks)
		r.drain(withMarks)
		r.requirePublished("e2 e3 e1")
	})
}

func TestLogOnly_ScheduledEventIsNeverEarly(t *testing.T) {
	eachLogOps(t, []string{onPostgres, onMariaDB}, func(t *testing.T, r logOps) {
		r.ownTable()
		schedule := func(id, at string) {
			r.exec("INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload, next_retry_at) VALUES ('" + id + "', 'Order', 'k0', 'T', '{}', " + at + ")")
		}
		schedule("snapshot", "'2999-01-01'")
		r.drain("--set=relay.snapshot=initial")
		schedule("far", "'2999-01-01'")
		soon := "UTC_TIMESTAMP(6) + INTERVAL 8 SECOND"
		if r.isPostgres() {
			soon = "now() + INTERVAL '8 seconds'"
		}
		schedule("soon", soon)
		r.insert(1, 1)
		relay := r.start("run")
		r.await("the scheduled event", func() bool { return len(r.published()["k0"]) == 2 })
		require.Zero(t, relay.stop())
		for _, record := range r.records() {
			if header(record, "event_id") == "soon" {
				now := map[bool]string{true: "to_timestamp(%d / 1000.0)", false: "TIMESTAMP '1970-01-01 00:00:00' + INTERVAL %d * 1000 MICROSECOND"}[r.isPostgres()]
				require.Equal(t, 1, r.count("event_id = 'soon' AND next_retry_at <= "+fmt.Sprintf(now, record.Timestamp.UnixMilli()+1)))
			}
		}
		r.ok("mode", "apply", "--yes", withMarks)
		r.drain(withMarks)
		require.ElementsMatch(t, []string{"e1", "soon"}, r.published()["k0"])
	})
}

func TestLogOnly_CommandsSeePublishedEvents(t *testing.T) {
	eachLogOps(t, []string{onPostgres}, func(t *testing.T, r logOps) {
		r.ownTable()
		r.drain()
		r.insert(2, 1)
		r.drain()
		r.insert(1, 1)
		r.requireStates("e1=SENT e2=SENT e3=NEW")
		r.requireStates("e2=SENT", "--status=SENT", "--after=1")
		require.Equal(t, "SENT", r.result("events", "show", "e1")["state"])
		require.Contains(t, r.ok("trace", "--key", "k0"), "identical")
		require.EqualValues(t, 2, r.result("verify")["checked"])
		r.ok("plan", "--rate", "10/s")
		r.refusal(5, "events", "replay", "e3")

		r.ok("events", "replay", "e1")
		r.requireStates("e1=FAILED e2=SENT e3=NEW")
		r.drain()
		r.requirePublished("e1 e2 e1 e3")
		r.ok("verify")
		r.exec("UPDATE outbox_events SET payload = '{}' WHERE event_id = 'e2'")
		require.Contains(t, r.refusal(3, "verify"), "differs in value")

		r.insert(1, 1)
		r.exec("UPDATE outbox_events SET created_at = '2020-01-01', updated_at = '2020-01-01'")
		r.ok("prune", "--yes", "--set=retention.sent=7d", "--set=retention.mode=archive", "--set=retention.archive_dir="+r.dir+"/archive")
		require.Equal(t, 1, r.count("TRUE"))
		require.EqualValues(t, 3, r.result("archive", "restore", r.dir+"/archive")["restored"])
		r.drain()
		r.requirePublished("e1 e2 e1 e3 e4")
	})
}

func TestLogOnly_KeepsARowThatAnUpdateBroughtIn(t *testing.T) {
	eachLogOps(t, []string{onPostgres}, func(t *testing.T, r logOps) {
		r.sentTimeTable("BIGINT", "NULL")
		r.set("outbox.where", `{"ready": 1}`)
		r.drain()
		r.exec("INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload, ready, created_at) VALUES " +
			"('e1', 'Order', 'k0', 'T', '{}', 0, 1600000000000), ('e2', 'Order', 'k0', 'T', '{}', 1, 1600000000000)")
		r.exec("UPDATE outbox_events SET ready = 1")
		r.written = 2
		r.insert(1, 1)
		r.drain()
		_, stderr, code := r.run("prune", "--yes", "--set=retention.sent=7d")
		require.Zero(t, code, stderr)
		require.Contains(t, stderr, "Kafka has no record")
		require.Equal(t, 2, r.count("event_id IN ('e1', 'e3')"))
		require.Equal(t, 2, r.count("TRUE"))

		r.ok("mode", "apply", "--yes", withMarks)
		require.Equal(t, 1, r.count("sent_at > 1600000000000"))
		r.drain(withMarks)
		r.requirePublished("e2 e3 e1")
	})
}

func TestLogOnly_RetentionDeletesADiscardedRowBeforeItsState(t *testing.T) {
	eachLogOps(t, []string{onPostgres}, func(t *testing.T, r logOps) {
		r.ownTable()
		r.drain()
		r.insertLarge()
		r.drain(smallRecords)
		r.ok("events", "discard", "e1", "--reason=test")
		r.exec("UPDATE outbox_events SET created_at = '2020-01-01', updated_at = '2020-01-01'")
		r.exec("UPDATE outbox_events_parked SET updated_at = '2020-01-01'")
		r.ok("prune", "--yes", "--set=retention.sent=7d")
		r.requireStates("e1=DISCARDED")
		r.ok("prune", "--yes", "--set=retention.dead=7d")
		r.requireStates("")
		require.Zero(t, r.count("TRUE"))
	})
}

func TestDiscardSurvivesAChangeOfStore(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres, onSQLite}, func(t *testing.T, base *rig) {
		const where = `--set=outbox.where={"aggregate_type": "Order"}`
		r := logOps{base}
		r.ownTable()
		r.insertLarge()
		r.drain(smallRecords)
		r.ok("events", "discard", "e1", "--reason=test")
		r.insertLarge()
		r.drain(where, smallRecords)
		r.requireStates("e1=DISCARDED e2=DEAD", where)
		r.ok("events", "discard", "e2", "--reason=test")
		r.insert(1, 1)
		r.drain(where)
		r.requireStates("e1=DISCARDED e2=DISCARDED e3=SENT", where)
		r.requirePublished("e3")
	})
}

func TestDiscardSurvivesARenameAndANewIDColumn(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(r logOps){
		"new id column": func(r logOps) {
			r.exec("CREATE UNIQUE INDEX by_event ON outbox_events (event_id)")
			r.set("outbox.columns.id", "event_id")
		},
		"rename": func(r logOps) {
			r.exec("ALTER TABLE outbox_events RENAME TO renamed")
			r.table = "renamed"
			r.set("outbox.table", "renamed")
		},
	} {
		t.Run(name, func(t *testing.T) {
			eachLogOps(t, []string{onMySQL}, func(_ *testing.T, r logOps) {
				r.sentTimeTable("TIMESTAMP(6) NULL", "CURRENT_TIMESTAMP(6)")
				r.set("relay.after_send", "mark")
				r.insertLarge()
				r.drain(smallRecords)
				r.ok("events", "discard", "e1", "--reason=test")
				change(r)
				r.requireStates("e1=DISCARDED", "--status=DISCARDED")
				r.ok("lanes", "reset", "--yes")
				r.insert(1, 1)
				r.drain()
				r.requireStates("e1=DISCARDED e2=SENT")
				r.requirePublished("e2")
			})
		})
	}
}

func TestRelayStopsWhenADiscardedRowCannotBeIdentified(t *testing.T) {
	eachLogOps(t, []string{onPostgres}, func(_ *testing.T, r logOps) {
		r.sentTimeTable("TIMESTAMP(6) NULL", "CURRENT_TIMESTAMP(6)")
		r.set("relay.after_send", "mark")
		r.insertLarge()
		r.drain(smallRecords)
		r.ok("events", "discard", "e1", "--reason=test")
		r.exec("CREATE UNIQUE INDEX by_event ON outbox_events (event_id)")
		r.exec("ALTER TABLE outbox_events DROP COLUMN id")
		r.set("outbox.columns.id", "event_id")
		_, remedy, _ := strings.Cut(r.refusal(5, "run", "--until-drained"), "to keep it discarded:\n")
		remedy, _, _ = strings.Cut(remedy, "\n")
		r.exec(remedy)
		r.insert(1, 1)
		r.drain()
		r.requirePublished("e2")
	})
}

func TestModeApply_AListingSaysThatItIsStillToCome(t *testing.T) {
	tier.Full(t)
	eachLogOps(t, []string{onPostgres}, func(t *testing.T, r logOps) {
		r.dropSlotsAtEnd()
		r.ownTable()
		r.insertLarge()
		r.drain(withMarks, smallRecords)
		_, warning, code := r.run("events", "list", "--status", "DEAD")
		require.Zero(t, code)
		require.Regexp(t, `(?s)log-only mode has not started.*wait for it.*mode apply`, warning)
		r.pasteCommand(warning, "mode apply", "--yes")
		listed, warning, _ := r.run("events", "list", "--status", "DEAD")
		require.Contains(t, listed, "e1")
		require.Empty(t, warning)
	})
}

func TestModeApply_IsNotSuggestedDuringAFirstStart(t *testing.T) {
	t.Parallel()
	r := newTLSPostgres(t).rig // On a shared server, the open transaction would hold up other tests' slots.
	r.set("relay.source", "tail")
	r.set("relay.after_send", "leave")
	r.ownTable()
	tx, err := r.db.Begin()
	require.NoError(t, err)
	defer tx.Rollback()
	_, err = tx.Exec("SELECT txid_current()")
	require.NoError(t, err)
	r.start("run").awaitLog("no stored log position")
	stdout, warning, _ := r.run("status")
	require.NotContains(t, stdout+warning, "mode apply")
	require.Contains(t, warning, "a relay has begun the first start")
}

// The guide creates the parked tables before it stops the relays.
func TestModeApply_PollingContinuesBesidePreparedParkedTables(t *testing.T) {
	onlyOn(t, []string{onPostgres, onMySQL}, func(t *testing.T, r *rig) {
		r.ownTable()
		relay := r.start("run")
		want := idHistory(r.insert(2, 1))
		r.awaitCount("status = 'SENT'", 2)
		r.ok("schema", "apply", "--set=relay.source=tail", "--set=relay.after_send=leave")
		require.Empty(t, r.column("SELECT event_id FROM outbox_events_parked"))
		want.add(r.insert(2, 1))
		r.awaitCount("status = 'SENT'", 4)
		require.Zero(t, relay.stop())
		want.add(r.insert(2, 1))
		r.drainLog()

		want.add(r.insert(2, 1))
		r.dropSlotsAtEnd()
		r.useSettings("relay.source=tail relay.after_send=leave")
		r.ok("mode", "apply", "--yes")
		r.drainLog()
		require.EqualValues(t, want, r.published())
	})
}
