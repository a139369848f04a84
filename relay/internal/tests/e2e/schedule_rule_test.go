package e2e

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// backlogRows are in table order. Their times are seconds after a start that lies in the past, and updated_at is NULL where it can be.
var backlogRows = []struct {
	key, id      string
	created, due int
}{
	{"reminders", "r3", 0, 68}, {"reminders", "r2", 0, 65}, {"reminders", "r1", 0, 0},
	// The second transaction began while the first was still at work.
	{"slow", "s1", 0, 40}, {"slow", "s2", 1, 1},
	{"at the margin", "m1", 0, 60}, {"at the margin", "m2", 1, 1},
	// A long transaction of another key has written an event that was due even earlier.
	{"due first", "d1", 0, 64}, {"due first", "d2", 65, 65}, {"long", "l1", 0, 62},
	// Another key's event was created after the due time, and this key's before it.
	{"due last", "t2", 0, 100}, {"bystander", "b1", 110, 110}, {"due last", "t1", 90, 90},
}

func TestSchedule_MarginDecidesTheOrderOfABacklog(t *testing.T) {
	t.Parallel()
	const byDefault = "r1 r2 r3 s1 s2 m1 m2 d1 d2 l1 b1 t1 t2"
	for setting, order := range map[string]string{
		"log.level=info":               byDefault,
		"relay.batch=1":                byDefault,
		"outbox.schedule_margin=1s":    "r1 r2 r3 s2 s1 m2 m1 d1 d2 l1 b1 t1 t2",
		"outbox.schedule_margin=90s":   "r3 r2 r1 s1 s2 m1 m2 d1 d2 l1 b1 t1 t2",
		"outbox.schedule_margin=never": "r3 r2 r1 s1 s2 m1 m2 d1 d2 l1 b1 t2 t1",
	} {
		t.Run(strings.Replace(setting, "log.level=info", "default", 1), func(t *testing.T) {
			eachUserTable(t, eachReader[:4], func(_ *testing.T, u userTable) {
				start, keyOf := time.Now().Add(-10*time.Minute).Truncate(time.Second), map[string]string{}
				for _, row := range backlogRows {
					u.write(row.id, row.key, start.Add(time.Duration(row.created)*time.Second), start.Add(time.Duration(row.due)*time.Second))
					keyOf[row.id] = row.key
				}
				want := map[string][]string{}
				for id := range strings.FieldsSeq(order) {
					want[keyOf[id]] = append(want[keyOf[id]], id)
				}
				u.drain("--set", setting)
				u.requireOrder(want)
				u.ok("verify", "--set", setting)
			})
		})
	}
}

func TestSchedule_EventDatedAheadBlocksItsKeyVisibly(t *testing.T) {
	eachUserTable(t, eachReader, func(t *testing.T, u userTable) {
		relay, ahead := u.startRelay(), time.Now().Add(wrongZone)
		u.writeNow("e0", "k")
		u.write("e1", "k", ahead, ahead)
		u.write("mistake", "discarded", ahead, ahead)
		u.write("reminder", "scheduled", time.Now(), ahead)
		relay.awaitLog("dated in the future")
		relay.awaitMetric(`outbox_blocked_keys\S* 2`)
		require.Zero(t, relay.stop())

		u.writeNow("e2", "k")
		u.writeNow("after the mistake", "discarded")
		u.writeNow("unhindered", "scheduled")
		require.Contains(t, u.drainLog(), "blocked keys remain: 2")
		want := map[string][]string{"k": {"e0"}, "scheduled": {"unhindered"}}
		u.requireOrder(want)

		var status ops.Status
		require.NoError(t, json.Unmarshal([]byte(u.ok("status", "-o", "json", "--set=http.listen=off")), &status))
		require.Equal(t, []int64{4, 1, 2}, []int64{status.Outbox.New.Value, status.Outbox.Scheduled.Value, status.Outbox.BlockedKeys.Value})
		u.requireStates("reminder=NEW", "--status=SCHEDULED")
		u.requireStates("e1=NEW mistake=NEW", "--status=AHEAD")
		require.Contains(t, u.ok("run", "--dry-run"), "behind future event e1")
		require.Contains(t, u.ok("trace", "e2"), "blocked by the older event e1")
		_, findings, _ := u.diagnose()
		require.Contains(t, findings, "events.dated-ahead")
		require.Contains(t, u.ok("events", "retry", "--key=k", "--yes"), "0 retried")

		relay = u.startRelay()
		u.ok("events", "discard", "mistake", "--reason=test", "--yes")
		require.Contains(t, u.ok("events", "retry", "--status=AHEAD", "--yes"), "1 retried")
		u.awaitPublished("k", "e2")
		u.awaitPublished("discarded", "after the mistake")
		relay.awaitMetric(`outbox_blocked_keys\S* 0`)
		require.Zero(t, relay.stop())
		want["k"], want["discarded"] = []string{"e0", "e1", "e2"}, []string{"after the mistake"}
		u.requireOrder(want)
	})
}

// A host whose clock is ahead writes its own time to next_retry_at, and the database fills in created_at.
func TestSchedule_EventDueWithinTheMarginHoldsItsKey(t *testing.T) {
	eachUserTable(t, eachReader, func(t *testing.T, u userTable) {
		relay, now := u.startRelay(), time.Now()
		u.write("reminder", "scheduled", now, now.Add(10*time.Minute))
		u.write("ahead", "k", now, now.Add(59*time.Second))
		u.write("a little ahead", "waits", now, now.Add(4*time.Second))
		for _, key := range []string{"k", "scheduled", "waits"} {
			u.writeNow("after "+key, key)
		}
		u.awaitPublished("waits", "after waits")
		want := map[string][]string{"scheduled": {"after scheduled"}, "waits": {"a little ahead", "after waits"}}
		u.requireOrder(want)
		_, findings, _ := u.diagnose()
		require.NotContains(t, findings, "events.dated-ahead")
		require.Zero(t, relay.stop())
		require.NotContains(t, relay.stderr.String(), "dated in the future")

		relay = u.startRelay()
		u.requireOrder(want)
		u.ok("events", "retry", "ahead")
		u.awaitPublished("k", "after k")
		require.Zero(t, relay.stop())
		want["k"] = []string{"ahead", "after k"}
		u.requireOrder(want)
	})
}

func TestSchedule_MarginHoldsAKeyInATableWithoutACreationTime(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres, onMySQL}, func(t *testing.T, r *rig) {
		r.legacyTable("id SERIAL, " + legacyEvent + ", " + legacyState)
		r.exec("CREATE INDEX pending ON outbox_events (status, next_retry_at, id)")
		in := func(d time.Duration) string { return wallTime(time.Now().Add(d)) }
		r.exec("INSERT INTO outbox_events (event_id, aggregate_id, payload, next_retry_at) VALUES ('ahead', 'k', '{}', " + in(55*time.Second) + "), " +
			"('held', 'k', '{}', NULL), ('reminder', 'other', '{}', " + in(time.Hour) + "), ('unhindered', 'other', '{}', NULL)")
		r.drainLog()
		require.Equal(t, map[string][]string{"other": {"unhindered"}}, r.published())
	})
}

func TestSchedule_WiderMarginHoldsAKeyForLonger(t *testing.T) {
	eachUserTable(t, eachReader, func(t *testing.T, u userTable) {
		u.set("outbox.schedule_margin", "10m")
		relay, now := u.startRelay(), time.Now()
		u.write("ahead", "k", now, now.Add(9*time.Minute))
		require.Zero(t, relay.stop())
		u.drain()
		u.writeNow("held", "k")
		u.writeNow("unhindered", "other")
		u.drain()
		u.requireOrder(map[string][]string{"other": {"unhindered"}})
	})
}

func TestSchedule_ShortDelayCanBeExtended(t *testing.T) {
	eachUserTable(t, []string{"log-only/postgres"}, func(t *testing.T, u userTable) {
		u.drain()
		now := time.Now().Truncate(time.Second)
		u.write("postponed", "k", now, now.Add(4*time.Second))
		u.write("kept", "other", now, now.Add(4*time.Second))
		u.exec("UPDATE " + u.table + " SET next_retry_at = " + wallTime(now.Add(time.Hour)) + " WHERE event_id = 'postponed'")
		relay := u.start("run")
		u.awaitPublished("other", "kept")
		require.Zero(t, relay.stop())
		u.drain()
		u.requireOrder(map[string][]string{"other": {"kept"}})
	})
}

func TestSchedule_OlderScheduledEventPrecedesOneDatedAhead(t *testing.T) {
	eachUserTable(t, eachReader[:1], func(t *testing.T, u userTable) {
		if u.logOnly() {
			t.Skip("the log shows that the first event has only a short delay")
		}
		relay, now := u.startRelay(), time.Now()
		u.write("reminder", "k", now.Add(-time.Hour), now.Add(2*time.Second))
		u.write("e1", "k", now.Add(4*time.Second), now.Add(4*time.Second))
		u.writeNow("e2", "k")
		u.awaitPublished("k", "e2")
		require.Zero(t, relay.stop())
		u.requireOrder(map[string][]string{"k": {"reminder", "e1", "e2"}})
	})
}

// PostgreSQL's scan remembers the rows with a short delay that it has passed. These are the two ways in which it can lack one.
func TestSchedule_ShortDelayKeepsItsPlaceBelowTheCursor(t *testing.T) {
	t.Parallel()
	const insert = "INSERT INTO outbox_events (event_id, aggregate_id, payload, next_retry_at) "
	for name, delay := range map[string]func(u userTable){
		"brought forward": func(u userTable) {
			u.exec(insert + "VALUES ('delayed', 'k', '{}', now() + interval '1 hour')")
			u.write("last scheduled", "other", time.Now().Add(-time.Hour), time.Now().Add(3*time.Second))
			u.writeNow("passed", "probe")
			u.awaitPublished("probe", "passed")
			u.exec("UPDATE outbox_events SET updated_at = now(), next_retry_at = now() + interval '5 s' WHERE event_id = 'delayed'")
		},
		"too many": func(u userTable) {
			tier.Full(u.t)
			u.exec(insert + "SELECT n, n, '{}', now() + interval '20 s' FROM generate_series(1, 110000) n; " +
				insert + "VALUES ('delayed', 'k', '{}', now() + interval '20 s')")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			u := userTable{logOps{newRig(t, onPostgres)}, "indexed by time"}
			u.create()
			relay := u.startRelay()
			delay(u)
			u.exec("SELECT pg_sleep_until(next_retry_at) FROM outbox_events WHERE event_id = 'delayed'")
			u.writeNow("later", "k")
			u.awaitCount("status <> 'SENT'", 0)
			require.Zero(t, relay.stop())
			require.Equal(t, []string{"delayed", "later"}, u.published()["k"])
		})
	}
}

func TestSchedule_ClockSkewIsSeenAmongManyScheduledEvents(t *testing.T) {
	eachUserTable(t, []string{"indexed by time/mysql", "companion/postgres"}, func(t *testing.T, u userTable) {
		statements := []string{"BEGIN"}
		for n := range 2_500 {
			statements = append(statements, u.insertion(fmt.Sprint("s", n), fmt.Sprint(n), rowValues{"next_retry_at": wallTime(time.Now().Add(24 * time.Hour))}))
		}
		u.exec(strings.Join(statements, "; ") + "; COMMIT")
		relay := u.startRelay()
		ahead := time.Now().Add(2 * time.Second)
		u.write("e1", "k", ahead, ahead)
		u.writeNow("e2", "k")
		u.awaitPublished("k", "e2")
		require.Zero(t, relay.stop())
		u.requireOrder(map[string][]string{"k": {"e1", "e2"}})
	})
}

func TestVerify_FailsOnAnOvertakenEventWhoseWriterSetTheCurrentTime(t *testing.T) {
	t.Parallel()
	u := userTable{logOps{newRig(t, onPostgres)}, "article"}
	u.create()
	past := time.Now().Add(-time.Minute)
	u.write("e1", "k", past, past.Add(500*time.Millisecond))
	u.exec("UPDATE outbox_events SET status = 'HIDDEN'")
	u.write("e2", "k", past, past.Add(5*time.Second))
	u.drain()
	u.exec("UPDATE outbox_events SET status = 'NEW' WHERE event_id = 'e1'")
	u.drain()
	u.refuses("published before the older event e1", "verify")
}
