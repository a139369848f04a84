package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/tests/tier"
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

// Each relay learns of the partitions at another time, and so does each of its flows.
func TestOrder_KeyMovesOnceWhenItsTopicGainsPartitions(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	r := newRig(t, onPostgres)
	r.ownTable()
	const keys = 20
	write := func(n int) {
		r.insert(n, keys)
		r.awaitCount("status <> 'SENT'", 0)
	}
	first := r.start("run")
	write(5_000)
	_, err := r.admin.UpdatePartitions(t.Context(), 8, r.name)
	require.NoError(t, err)
	second := r.start("run")
	r.await("the second relay to use a new partition", func() bool {
		write(keys)
		return r.count("kafka_partition >= 3") > 0
	})
	require.Zero(t, second.stop())
	write(keys)
	write(5_000)
	write(keys)
	require.Zero(t, first.stop())

	records := r.records()
	number := func(record *kgo.Record) (n int) {
		_, err := fmt.Sscanf(header(record, "event_id"), "e%d", &n)
		require.NoError(t, err)
		return n
	}
	slices.SortFunc(records, func(a, b *kgo.Record) int { return number(a) - number(b) })
	visited := map[string][]int32{}
	for _, record := range records {
		visited[string(record.Key)] = slices.Compact(append(visited[string(record.Key)], record.Partition))
	}
	for key, partitions := range visited {
		require.LessOrEqual(t, len(partitions), 2, "key %s went to partitions %v", key, partitions)
	}
	require.Contains(t, first.stderr.String(), "has gained partitions")
	require.NotContains(t, first.stderr.String()+second.stderr.String(), "partitioning choice")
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
				switch {
				case s.table == "outbox_event":
					t.Skip("this table cannot tell so short a delay from a retry")
				case name == "claimed rows" && kind != "own", name == "snapshot" && (kind != "own" || s.server == onSQLite):
					t.Skip("the mode does not apply")
				}
				start := time.Now()
				s.write("expired", start.Add(8*time.Second))
				s.write("reminder", start.Add(4*time.Second))
				s.write("created", time.Time{})
				if time.Since(start) > 1500*time.Millisecond {
					t.Skip("the machine is too slow to write the events before they are due")
				}
				time.Sleep(time.Until(start.Add(6 * time.Second)))
				s.write("paid", time.Time{})
				if time.Since(start) > 7400*time.Millisecond {
					t.Skip("the machine is too slow to write an event between the due times")
				}
				time.Sleep(time.Until(start.Add(10 * time.Second)))
				s.write("closed", time.Time{})
				s.drain(flags...)
				require.Equal(t, []string{"created", "reminder", "paid", "expired", "closed"}, s.published()["k0"])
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
		due := time.Now().Add(4 * time.Second)
		s.write("postponed", due)
		s.write("kept", due)
		later := "next_retry_at + INTERVAL '6' SECOND"
		if s.server == onSQLite {
			later = "strftime('%Y-%m-%dT%H:%M:%fZ', next_retry_at, '+6 seconds')"
		}
		s.exec("UPDATE " + s.table + " SET next_retry_at = " + later + " WHERE event_id = 'postponed'")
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
