package e2e

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/store"
)

// These tests run on all four stores. They are not in relaytest, which would then demand more of users' own stores.

// queueOfAllLanes opens the table of createMapped as a relay does.
func (r *rig) queueOfAllLanes() store.Queue {
	r.set("relay.lanes", "1")
	loaded, err := config.Load(config.Options{File: filepath.Join(r.dir, "c.yaml"), Environ: r.env})
	require.NoError(r.t, err)
	outbox, err := store.Open(r.t.Context(), store.NewTarget(&loaded.Config), store.Relay)
	require.NoError(r.t, err)
	r.t.Cleanup(func() { _ = outbox.Close() })
	require.NoError(r.t, outbox.Queue().Own(r.t.Context(), []event.OwnLane{{}}))
	return outbox.Queue()
}

// sharedStatusTables have no status value for failed rows.
var sharedStatusTables = map[string]string{
	"last error":    retryColumns + ", last_error text",
	"always a time": strings.Replace(retryColumns, " NULL", " NOT NULL DEFAULT '2020-01-01 00:00:00'", 1) + ", last_error text",
	"updated at":    retryColumns + ", updated_at timestamp NULL DEFAULT CURRENT_TIMESTAMP",
	"companion":     "status varchar(9) DEFAULT 'NEW', next_retry_at timestamp NULL",
}

func TestUncountedFailure_BlocksItsKeyAndAScheduledEventDoesNot(t *testing.T) {
	t.Parallel()
	for name, columns := range sharedStatusTables {
		t.Run(name, func(t *testing.T) {
			eachDatabase(t, map[string][]string{"last error": {onPostgres}}[name], func(t *testing.T, r *rig) {
				r.set("outbox.states.failed", "NEW")
				r.createMapped(columns)
				r.exec("INSERT INTO outbox_events (event_id, aggregate_id, payload) VALUES ('e1', 'k', '{}'), ('e2', 'k', '{}')")
				r.exec("INSERT INTO outbox_events (event_id, aggregate_id, next_retry_at) VALUES ('e3', 'later', '2037-01-01 00:00:00')")
				q := r.queueOfAllLanes()
				lost, err := q.Settle(t.Context(), []event.Outcome{{Row: "1", EventID: "e1", From: event.StateNew,
					State: event.StateFailed, RetryAfter: 30 * time.Second, LastError: "the topic does not exist"}})
				require.NoError(t, err)
				require.Empty(t, lost)

				blocking, err := q.StillBlocking(t.Context(), []event.RowID{"1", "2", "3"})
				require.NoError(t, err)
				require.Equal(t, []event.RowID{"1"}, blocking)
				c, err := q.Counts(t.Context(), 100)
				require.NoError(t, err)
				require.Equal(t, []int64{1, 1, 1, 1}, []int64{c.New.Value, c.Scheduled.Value, c.Failed.Value, c.BlockedKeys.Value})
			})
		})
	}
}

func TestUncountedFailure_KeepsTheOrderOfItsKeyAcrossARestart(t *testing.T) {
	t.Parallel()
	for name, columns := range sharedStatusTables {
		t.Run(name, func(t *testing.T) {
			eachDatabase(t, nil, func(t *testing.T, r *rig) {
				topic := r.name + "-late"
				r.set("topic", topic)
				r.set("outbox.states.failed", "NEW")
				r.createMapped(columns)
				r.exec("INSERT INTO outbox_events (event_id, aggregate_id, payload) VALUES ('e1', 'k', '{}')")
				p := r.start("run")
				r.awaitCount("next_retry_at > created_at", 1)
				require.Zero(t, p.stop())
				r.createTopic(topic, 1, nil)
				r.exec("INSERT INTO outbox_events (event_id, aggregate_id, payload) VALUES ('e2', 'k', '{}'), ('e3', 'k', '{}')")
				r.start("run")
				r.awaitCount("status = 'SENT'", 3)
				require.Equal(t, []string{"e1", "e2", "e3"}, idsByKey(r.recordsIn(topic))["k"])
			})
		})
	}
}

func TestTakeover_MarksARowWithoutAnEventID(t *testing.T) {
	t.Parallel()
	for name, always := range map[string]string{"last error": onSQLite, "companion": ""} {
		for _, prefix := range []string{"", "shop-"} {
			t.Run(name+"/prefix "+prefix, func(t *testing.T) {
				eachDatabase(t, []string{always}, func(t *testing.T, r *rig) {
					r.set("outbox.event_id_prefix", prefix)
					r.createMapped(sharedStatusTables[name])
					r.exec("INSERT INTO outbox_events (aggregate_id, payload) VALUES ('k', '{}')")
					q := r.queueOfAllLanes()
					read, err := q.Fetch(t.Context(), event.Fetch{Limit: 1, MaxBytes: 1 << 20})
					require.NoError(t, err)
					e := read.Events[0]
					rows, err := q.Unsettled(t.Context(), []event.RowID{e.Row})
					require.NoError(t, err)
					require.Equal(t, []event.UnsettledRow{{Row: e.Row, EventID: e.ID, Tag: e.Tag, State: e.State}}, rows)
					_, err = q.Settle(t.Context(), []event.Outcome{{Row: e.Row, EventID: e.ID, Tag: e.Tag, From: e.State, State: event.StateSent}})
					require.NoError(t, err)
					require.Equal(t, 1, r.count("status = 'SENT'"))
				})
			})
		}
	}
}
