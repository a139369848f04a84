package e2e

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// latencyInDays waits until the relay has published so many events, and returns the sum of their latencies in whole days.
func (p *process) latencyInDays(events int) int {
	p.r.t.Helper()
	p.awaitMetric(fmt.Sprint("outbox_publish_latency_seconds_count ", events))
	_, body := p.get("/metrics")
	sum, err := strconv.ParseFloat(regexp.MustCompile(`outbox_publish_latency_seconds_sum (\S+)`).FindStringSubmatch(body)[1], 64)
	require.NoError(p.r.t, err)
	return int(sum/86400 + .5)
}

// writeOld inserts an event that was written, and became due, so many days ago. Whole days keep a slow machine from mattering.
func (s scheduler) writeOld(id, topic string, written, due float64) {
	s.t.Helper()
	now := time.Now()
	ago := func(days float64) string { return wallTime(now.Add(time.Duration(-days * 24 * float64(time.Hour)))) }
	values := map[string]string{"event_id": "'" + id + "'", "aggregate_type": "'Order'", "aggregate_id": "'" + id + "'", "event_type": "'T'",
		"topic": "'" + topic + "'", "message_key": "'" + id + "'", "payload": "'{}'", "retry_count": "0",
		"created_at": ago(written), "updated_at": ago(written), "next_retry_at": ago(due), "next_retry_time": ago(due)}
	if s.table == "outbox_event" {
		values["status"] = "'PENDING'"
	}
	rows, err := s.db.Query("SELECT * FROM " + s.table + " WHERE 1 = 0")
	require.NoError(s.t, err)
	defer rows.Close()
	columns, err := rows.Columns()
	require.NoError(s.t, err)
	require.False(s.t, rows.Next())
	require.NoError(s.t, rows.Err())
	var names, list []string
	for _, name := range columns {
		if value, ok := values[name]; ok {
			names, list = append(names, name), append(list, value)
		}
	}
	s.exec(fmt.Sprintf("INSERT INTO %s (%s) VALUES (%s)", s.table, strings.Join(names, ", "), strings.Join(list, ", ")))
}

func TestLatency_CountsFromTheDueTimeOrTheReplay(t *testing.T) {
	eachScheduler(t, "own", requireLatencies)
}

func TestLatency_CountsFromTheDueTimeOrTheReplayWithRowClaims(t *testing.T) {
	t.Parallel()
	eachDatabase(t, nil, func(t *testing.T, r *rig) {
		r.ownTable()
		r.set("relay.claim", "rows")
		r.set("relay.delivery", "at-least-once")
		requireLatencies(t, scheduler{logOps: logOps{r}})
	})
}

func requireLatencies(t *testing.T, s scheduler) {
	s.writeOld("backlog", s.name, 1, 1)
	s.writeOld("overdue", s.name, 100, 2)
	relay := s.start("run")
	require.Equal(t, 1+2, relay.latencyInDays(2))

	s.await("the marks", func() bool {
		list := s.ok("events", "list", "--status=SENT")
		return strings.Contains(list, "backlog") && strings.Contains(list, "overdue")
	})
	s.ok("events", "replay", "backlog", "--no-header")
	s.ok("events", "replay", "overdue", "--no-header")
	require.Equal(t, 1+2, relay.latencyInDays(4), "replays add nothing")
}

func TestLatency_IncludesFailedAttempts(t *testing.T) {
	eachScheduler(t, "", func(t *testing.T, s scheduler) {
		topic := s.name + ".late"
		s.set("topic", topic)
		awaitFailure := func(id string) {
			s.await("a failure", func() bool { return strings.Contains(s.ok("events", "list", "--status=FAILED"), id) })
		}
		s.writeOld("ordinary", topic, 1, 1)
		relay := s.start("run")
		awaitFailure("ordinary")
		require.Zero(t, relay.stop()) // The next relay has only the row to go by.

		const inFiveSeconds = -5.0 / 86400
		s.writeOld("scheduled", topic, 100, inFiveSeconds)
		relay = s.start("run")
		awaitFailure("scheduled")
		s.createTopic(topic, 1, nil)
		require.Equal(t, 1, relay.latencyInDays(2))
	})
}
