package e2e

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/ops"
)

// scheduler writes events of the key k0 with the Go writer.
type scheduler struct {
	logOps
	options outbox.Options
}

func (s scheduler) write(id string, notBefore time.Time) {
	s.t.Helper()
	e := outbox.Event{ID: id, AggregateType: "Order", AggregateID: "k0", Type: "T", Payload: []byte(`"` + strings.Repeat("x", 3000) + `"`), NotBefore: notBefore}
	if s.options.Required.Topic {
		e.Topic = s.name
	}
	tx, err := s.db.Begin()
	require.NoError(s.t, err)
	require.NoError(s.t, outbox.New(outbox.Dialect(s.server), s.options).Write(s.t.Context(), tx, e))
	require.NoError(s.t, tx.Commit())
}

func (s scheduler) requireCounts(due, scheduled int64, args ...string) (age float64) {
	s.t.Helper()
	var status ops.Status
	require.NoError(s.t, json.Unmarshal([]byte(s.ok(append([]string{"status", "-o", "json", "--set=http.listen=off"}, args...)...)), &status))
	require.Equal(s.t, event.Count{Value: due, Exact: true}, status.Outbox.New)
	require.Equal(s.t, event.Count{Value: scheduled, Exact: true}, status.Outbox.Scheduled)
	var waiting int64
	for _, lane := range status.Lanes {
		waiting += lane.Waiting.Value
	}
	require.LessOrEqual(s.t, waiting, due)
	return status.Outbox.OldestPendingAge
}

// eachScheduler runs f on every kind of outbox that can hold a time. always names one of them for SQLite's wide tier.
func eachScheduler(t *testing.T, always string, f func(*testing.T, scheduler)) {
	t.Parallel()
	for kind, create := range map[string]func(*rig) outbox.Options{
		"own": func(r *rig) outbox.Options { r.ownTable(); return outbox.Options{} },
		"article": func(r *rig) outbox.Options {
			if r.articleTable(); r.isPostgres() {
				return outbox.ArticlePostgres()
			}
			return outbox.ArticleMySQL()
		},
		"shared status": func(r *rig) outbox.Options {
			r.set("outbox.states.failed", "NEW")
			return r.scheduleTable(legacyState + ", last_error TEXT")
		},
		"companion": func(r *rig) outbox.Options {
			return r.scheduleTable("status VARCHAR(16) DEFAULT 'NEW', next_retry_at DATETIME")
		},
	} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			var servers []string
			if kind == always {
				servers = []string{onSQLite}
			}
			eachDatabase(t, servers, func(t *testing.T, r *rig) {
				r.set("relay.lanes", "2")
				f(t, scheduler{logOps{r}, create(r)})
			})
		})
	}
	t.Run("log-only", func(t *testing.T) {
		eachLogOps(t, nil, func(t *testing.T, r logOps) {
			r.ownTable()
			r.drain()
			f(t, scheduler{logOps: r})
		})
	})
}

func (r *rig) scheduleTable(state string) outbox.Options {
	r.legacyTable("id SERIAL, " + legacyEvent + ", " + state + ", created_at DATETIME DEFAULT CURRENT_TIMESTAMP")
	return outbox.Options{PayloadType: outbox.Text, Columns: outbox.Columns{
		AggregateType: outbox.Omit, EventType: outbox.Omit, Topic: outbox.Omit, MessageKey: outbox.Omit, Headers: outbox.Omit, NextRetryAt: "next_retry_at",
	}}
}

func (s scheduler) logOnly() bool { return strings.Contains(s.t.Name(), "log-only") }

func TestScheduled_IsListedSentNowOrDiscarded(t *testing.T) {
	eachScheduler(t, "own", func(t *testing.T, s scheduler) {
		later := time.Now().Add(time.Hour).Truncate(time.Second)
		s.write("canceled", later)
		s.write("advanced", later)
		s.write("plain", time.Time{})
		written := time.Now()
		s.drain()
		require.Equal(t, []string{"plain"}, s.published()["k0"])
		require.Zero(t, s.requireCounts(0, 2))
		s.requireStates("canceled=NEW advanced=NEW", "--status=SCHEDULED")
		require.Regexp(t, `\(scheduled\).*due `+later.UTC().Format(time.DateTime), s.ok("events", "list", "--status=NEW"))
		_, findings, _ := s.diagnose()
		for _, id := range findings {
			require.NotRegexp(t, `^events\.|time-zone`, id)
		}

		require.Contains(t, s.ok("events", "retry", "--key=k0", "--yes"), "0 retried")
		require.Contains(t, s.ok("events", "discard", "--status=NEW", "--reason=test", "--yes"), "0 d")
		s.ok("events", "discard", "canceled", "--reason=test", "--yes")
		time.Sleep(time.Until(written.Add(2 * time.Second))) // some tables keep whole seconds
		require.Contains(t, s.ok("events", "retry", "--status=SCHEDULED", "--yes"), "1 retried")
		s.write("last", time.Time{})
		s.await("the event to be due", func() bool { return !strings.Contains(s.ok("events", "list", "--status=SCHEDULED"), "advanced") })
		s.drain()
		require.ElementsMatch(t, []string{"plain", "advanced", "last"}, s.published()["k0"])
		s.requireCounts(0, 0)
		s.ok("verify")
		if s.logOnly() {
			s.ok("mode", "apply", "--yes", withMarks)
			s.drain(withMarks)
			require.Len(t, s.published()["k0"], 3)
			require.Zero(t, s.count("status = 'SENT' AND next_retry_at IS NOT NULL"))
			s.ok("verify", withMarks)
		}
	})
}

func TestScheduled_IsPublishedOnTimeByARunningRelay(t *testing.T) {
	eachScheduler(t, "", func(t *testing.T, s scheduler) {
		relay := s.start("run")
		due := time.Now().Add(5 * time.Second)
		s.write("soon", due)
		s.write("advanced", due.Add(time.Hour))
		s.write("plain", time.Time{})
		s.await("the scheduled event", func() bool { return len(s.published()["k0"]) == 2 })
		s.ok("events", "retry", "advanced")
		s.await("the advanced event", func() bool { return len(s.published()["k0"]) == 3 })
		require.Zero(t, relay.stop())
		for _, record := range s.records() {
			if header(record, "event_id") == "soon" {
				require.GreaterOrEqual(t, record.Timestamp.UnixMilli(), due.UnixMilli())
			}
		}
		s.ok("verify")
	})
}

func TestScheduled_AgeStartsWhenDueAndVerifyRemembersAfterAFailure(t *testing.T) {
	t.Parallel()
	eachDatabase(t, nil, func(t *testing.T, r *rig) {
		r.ownTable()
		s := scheduler{logOps: logOps{r}}
		s.write("late", time.Date(2999, 1, 1, 0, 0, 0, 0, time.UTC))
		s.write("plain", time.Time{})
		s.drain()
		require.Contains(t, s.ok("events", "list"), "due 2999-01-01")
		r.exec(fmt.Sprintf("UPDATE outbox_events SET created_at = %s WHERE event_id = 'late'", r.inYear(2020)))
		s.ok("events", "retry", "late")
		require.Less(t, s.requireCounts(1, 0), waitLimit.Seconds())
		s.drain(smallRecords)
		s.requireStates("late=DEAD plain=SENT")
		s.ok("events", "retry", "late")
		s.drain()
		require.Equal(t, []string{"plain", "late"}, s.published()["k0"])
		require.Zero(t, s.count("next_retry_at IS NOT NULL"), "sent rows stay out of the retry index")
		s.ok("verify", "--since=2019-01-01T00:00:00Z")
		r.exec("UPDATE outbox_events SET last_error = NULL")
		s.refuses("published before", "verify", "--since=2019-01-01T00:00:00Z")
	})
}

func TestScheduled_IsToldFromAWrongTimeZone(t *testing.T) {
	t.Parallel()
	eachDatabase(t, nil, func(t *testing.T, r *rig) {
		if r.server == onSQLite {
			t.Skip("SQLite has only UTC")
		}
		r.articleTable()
		r.insert(12, 12)
		const delay = "UPDATE %s SET next_retry_at = created_at + INTERVAL '8' HOUR WHERE id %s"
		r.exec(fmt.Sprintf(delay, r.table, "> 1"))
		_, findings, _ := r.diagnose()
		require.NotContains(t, findings, "table.time-zone")
		r.exec(fmt.Sprintf(delay, r.table, "= 1"))
		_, findings, _ = r.diagnose()
		require.Contains(t, findings, "table.time-zone")
	})
}
