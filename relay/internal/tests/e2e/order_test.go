package e2e

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOrder_RefusedEventHoldsBackItsKeyInOtherTopics(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"own table", "log-only", "companion"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			eachDatabase(t, []string{map[string]string{"own table": onSQLite}[name]}, func(t *testing.T, r *rig) {
				r.createMisrouted(name)
				r.set("topic", "${aggregate_type}")
				r.set("relay.unknown_topic_grace", "0s")
				r.exec(fmt.Sprintf(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload)
					VALUES ('e1', '%[1]s-typo', 'k', 'T', '{}'), ('e2', '%[1]s', 'k', 'T', '{}'), ('e3', '%[1]s', 'other', 'T', '{}')`, r.name))
				if name == "log-only" {
					r.set("relay.snapshot", "initial")
				}
				r.drainLog()
				require.Equal(t, map[string][]string{"other": {"e3"}}, r.published())
				r.ok("events", "retry", "e1", "--to-topic", r.name)
				r.drainLog()
				require.Equal(t, []string{"e1", "e2"}, r.published()["k"])
			})
		})
	}
}

// writeInThePast writes an event as if that had happened so long ago. It is scheduled if it has a delay.
func (s scheduler) writeInThePast(id string, ago, delay time.Duration) {
	s.t.Helper()
	var due time.Time
	if delay > 0 {
		due = time.Now().Add(delay)
	}
	s.write(id, due)
	s.shift(-ago, "event_id = '"+id+"'", "created_at", "updated_at", "next_retry_at")
}

// shift moves those of the time columns that the table has.
func (s scheduler) shift(by time.Duration, where string, columns ...string) {
	s.t.Helper()
	rows, err := s.db.Query("SELECT * FROM " + s.table + " WHERE FALSE")
	require.NoError(s.t, err)
	defer rows.Close()
	present, err := rows.Columns()
	require.False(s.t, rows.Next())
	require.NoError(s.t, errors.Join(err, rows.Err()))
	format := "%[1]s = %[1]s + INTERVAL '%[2]d' SECOND"
	if s.server == onSQLite {
		format = "%[1]s = strftime('%%Y-%%m-%%dT%%H:%%M:%%fZ', %[1]s, '%[2]d seconds')"
	}
	var set []string
	for _, column := range columns {
		if slices.Contains(present, column) {
			set = append(set, fmt.Sprintf(format, column, int(by.Seconds())))
		}
	}
	s.exec("UPDATE " + s.table + " SET " + strings.Join(set, ", ") + " WHERE " + where)
}

func TestOrder_ScheduledEventJoinsItsKeyAtItsDueTimeWithoutARelay(t *testing.T) {
	for name, flags := range map[string][]string{
		"one batch":    nil,
		"batches of 1": {"--set=relay.batch=1"},
		"claimed rows": {"--set=relay.batch=2", "--set=relay.claim=rows", "--set=relay.delivery=at-least-once"},
		"snapshot":     {"--set=relay.source=tail", "--set=relay.after_send=leave", "--set=relay.snapshot=initial"},
	} {
		t.Run(name, func(t *testing.T) {
			eachScheduler(t, map[string]string{"one batch": "own"}[name], func(t *testing.T, s scheduler) {
				kind := strings.Split(t.Name(), "/")[2]
				if name == "claimed rows" && kind != "own" || name == "snapshot" && (kind != "own" || s.server == onSQLite) {
					t.Skip("the mode does not apply")
				}
				want := []string{"created", "reminder", "paid", "expired", "closed"}
				if s.logOnly() { // The log has the time of each commit, so the test must wait.
					now := map[bool]string{true: "now()", false: "UTC_TIMESTAMP(6)"}[s.isPostgres()]
					s.exec(fmt.Sprintf(`INSERT INTO outbox_events (event_id, next_retry_at, aggregate_type, aggregate_id, event_type) VALUES
						('expired', %[1]s + INTERVAL '10' SECOND, %[2]s), ('reminder', %[1]s + INTERVAL '3' SECOND, %[2]s), ('created', NULL, %[2]s)`, now, "'Order', 'k0', 'T'"))
					longDue := "next_retry_at < " + now + " - INTERVAL '1' SECOND" // A binary log has whole seconds.
					s.await("the first due time", func() bool { return s.count(longDue) > 0 })
					s.write("paid", time.Time{})
					if s.count("next_retry_at > "+now) == 0 {
						t.Skip("the machine is too slow to write an event between the due times")
					}
					s.awaitCount(longDue, 2)
				} else {
					s.writeInThePast("expired", 100*time.Minute, 80*time.Minute)
					s.writeInThePast("reminder", 100*time.Minute, 30*time.Minute)
					s.writeInThePast("created", 100*time.Minute, 0)
					s.writeInThePast("paid", 50*time.Minute, 0)
				}
				s.write("closed", time.Time{})
				s.drain(flags...)
				require.Equal(t, want, s.published()["k0"])
				s.ok(append([]string{"verify"}, flags...)...)
			})
		})
	}
}

func TestOrder_ParkedScheduledEventWaitsForTheLogThatPrecedesIt(t *testing.T) {
	eachLogOps(t, nil, func(t *testing.T, r logOps) {
		r.ownTable()
		r.drain()
		s, due := scheduler{logOps: r}, time.Now().Add(20*time.Second)
		s.write("reminder", due)
		s.drain()
		r.insert(5_000, 1)
		if time.Now().After(due) {
			t.Skip("the machine is too slow to write the events before the due time")
		}
		time.Sleep(time.Until(due))
		s.drain()
		require.Equal(t, 5_000, slices.Index(s.published()["k0"], "reminder"))
	})
}

func TestScheduled_PostponedByAnUpdateIsSentAtItsNewTime(t *testing.T) {
	eachScheduler(t, "", func(t *testing.T, s scheduler) {
		s.set("outbox.schedule_margin", "2s")
		due := time.Now().Add(4 * time.Second)
		s.write("postponed", due)
		s.write("kept", due)
		s.shift(6*time.Second, "event_id = 'postponed'", "next_retry_at")
		if s.table == "outbox_event" {
			t.Skip("this table cannot tell so short a delay from a retry")
		}
		relay := s.start("run")
		s.await("both events", func() bool { return len(s.records()) == 2 })
		require.Zero(t, relay.stop())
		require.Equal(t, []string{"kept", "postponed"}, s.published()["k0"])
		require.GreaterOrEqual(t, s.records()[1].Timestamp.UnixMilli(), due.Add(6*time.Second).UnixMilli())
	})
}

func TestScheduled_ManyEventsGetAnIndexThatKeepsTheOrder(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.exec(`WITH RECURSIVE g (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM g WHERE n < 10000)
		INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, next_retry_at) SELECT 's' || n, 'Order', n, 'T', datetime('now', '+1 day') FROM g`)
	relay := r.start("run")
	relay.awaitLog("many scheduled events")
	require.Zero(t, relay.stop())
	advice, _, _ := r.run("doctor", "--set=http.listen=off")
	r.exec(regexp.MustCompile(`(?s)CREATE INDEX postrider_scheduled .* END\)`).FindString(advice))

	for id, due := range []string{"strftime('%Y-%m-%dT%H:%M:%S+09:00', 'now', '+9 hours', '-1 minute')", "datetime('now', '-2 minutes')", "unixepoch() - 180", "unixepoch() + 3600", "NULL"} {
		r.exec(fmt.Sprintf(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, next_retry_at, created_at, updated_at)
			VALUES ('e%d', 'Order', 'k', 'T', %s, datetime('now', '-1 hour'), datetime('now', '-1 hour'))`, id, due))
	}
	require.NotContains(t, r.drainLog(), "many scheduled events")
	require.Equal(t, map[string][]string{"k": {"e4", "e2", "e1", "e0"}}, r.published())
}

func TestOrder_EventSentEarlyPrecedesThoseWrittenAfterTheCommand(t *testing.T) {
	eachScheduler(t, "own", func(t *testing.T, s scheduler) {
		if strings.Contains(t.Name(), "shared_status/postgres") {
			s.exec("CREATE INDEX ON " + s.table + " (status)")
		}
		for _, id := range []string{"reminder 1", "reminder 2", "reminder 3"} {
			s.write(id, time.Now().Add(time.Hour))
		}
		relay := s.start("run")
		var want []string
		publish := func(id string) {
			s.write(id, time.Time{})
			want = append(want, id)
			s.await(id, func() bool { return slices.Contains(s.published()["k0"], id) })
		}
		for _, n := range []string{"1", "2"} {
			publish("before " + n) // The relay has just read which keys are blocked.
			_, warnings, code := s.run("events", "retry", "reminder "+n)
			require.Zero(t, code)
			require.NotContains(t, warnings, "out of order")
			want = append(want, "reminder "+n)
			publish("after " + n)
		}
		if s.isPostgres() && !s.logOnly() { // A service can do the same.
			s.exec("UPDATE " + s.table + " SET next_retry_at = now() WHERE event_id = 'reminder 3'")
			want = append(want, "reminder 3")
			publish("after 3")
		}
		require.Zero(t, relay.stop())
		require.Equal(t, want, s.published()["k0"])
	})
}
