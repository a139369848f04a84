package sqlite

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/engine"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/record"
	"github.com/postrider/postrider/relay/internal/tests/enginetest"
	"github.com/postrider/postrider/relay/internal/tests/relaytest"
	"github.com/postrider/postrider/schema"
)

const testLanes = 16

// eachLane returns the keys of a table, lane by lane.
func eachLane(t *testing.T, path string, table event.Table) []string {
	t.Helper()
	return relaytest.EachLane(t, open(t, path, table, func(o *event.StoreOptions) { o.Claim, o.Lanes = event.ClaimLanes, testLanes }), testLanes)
}

func TestLanes_Refused(t *testing.T) {
	t.Parallel()
	path, _ := newFile(t, "")
	_, err := openWithDriver(t.Context(), event.StoreOptions{URL: "sqlite:" + path, Table: ownTable(), Claim: event.ClaimLanes})
	require.Equal(t, diagnosis.Usage, diagnosis.As(err).Kind)
	s := open(t, path, ownTable())
	require.ErrorContains(t, s.Own(t.Context(), nil), "claim: single")
}

// TestLanes_Encodings: a lane is that of the key's UTF-8 bytes, also where the file keeps UTF-16.
func TestLanes_Encodings(t *testing.T) {
	t.Parallel()
	for _, encoding := range []string{"UTF-8", "UTF-16le", "UTF-16be"} {
		t.Run(encoding, func(t *testing.T) {
			t.Parallel()
			path, db := newFile(t, fmt.Sprintf("PRAGMA encoding = '%s'; %s", encoding, schema.Print(outbox.SQLite)))
			want := []string{"", " ", "a", "a ", "A", "é", "e\u0301", "世界", "\U0001f600", "a\x00b", "\x00"}
			for i, key := range want {
				_, err := db.ExecContext(t.Context(), "INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type) VALUES (?, 'order', ?, 'T')", fmt.Sprint(i), key)
				require.NoError(t, err)
			}
			require.ElementsMatch(t, want, eachLane(t, path, ownTable()))
		})
	}
}

// TestLanes_NoKey: rows without any key have the lane of their row's number; numbers and bytes as keys that of
// their text.
func TestLanes_NoKey(t *testing.T) {
	t.Parallel()
	path, db := newFile(t, `CREATE TABLE events (id INTEGER PRIMARY KEY AUTOINCREMENT, key, payload TEXT);
		INSERT INTO events (key, payload) SELECT NULL, '{}' FROM json_each('[1,2,3,4,5,6,7,8,9]');
		INSERT INTO events (key, payload) VALUES (42, '{}'), (x'6162', '{}'), (1.5, '{}')`)
	require.NoError(t, db.PingContext(t.Context()))
	table := event.Table{Name: "events", AfterSend: "delete", Columns: event.Columns{ID: "id", MessageKey: "key", Payload: "payload"}}
	require.ElementsMatch(t, []string{"1", "2", "3", "4", "5", "6", "7", "8", "9", "42", "ab", "1.5"}, eachLane(t, path, table))
}

// TestLanes_AllAreFree: with all lanes its own a store asks for no lane.
func TestLanes_AllAreFree(t *testing.T) {
	t.Parallel()
	path, _ := newFile(t, "")
	s := open(t, path, ownTable(), func(o *event.StoreOptions) { o.Claim, o.Lanes = event.ClaimLanes, 2 })
	require.NoError(t, s.Own(t.Context(), []event.OwnLane{{Lane: 0}, {Lane: 1}}))
	require.Empty(t, s.layout().Lanes.Filter("lane"))
	require.NoError(t, s.Own(t.Context(), []event.OwnLane{{Lane: 1}}))
	require.Contains(t, s.layout().Lanes.Filter("lane"), "IN (1)")
}

// TestLanes_Skips: a relay steps over the backlog of another one's lane too; what a scan knew of rows in front is
// forgotten when lanes change.
func TestLanes_Skips(t *testing.T) {
	t.Parallel()
	path, db := newFile(t, "")
	s := open(t, path, ownTable(), func(o *event.StoreOptions) { o.Claim, o.Lanes = event.ClaimLanes, 2 })
	hot := event.LaneOf("hot", 2)
	require.NoError(t, s.Own(t.Context(), []event.OwnLane{{Lane: 1 - hot}}))
	writeHot(t, db)
	stopClock(s)
	require.Empty(t, fetch(t, s, event.Fetch{}))
	_, err := db.ExecContext(t.Context(), "UPDATE outbox_events SET aggregate_id = 'k' WHERE id = 7")
	require.NoError(t, err)
	require.NotEqual(t, hot, event.LaneOf("k", 2))
	require.Empty(t, fetch(t, s, event.Fetch{}), "the row is skipped")
	require.NoError(t, s.Own(t.Context(), []event.OwnLane{{Lane: hot}}))
	require.Equal(t, []string{"hot-1"}, ids(fetch(t, s, event.Fetch{Limit: 1})))
}

// unmarking is a store whose marks never arrive.
type unmarking struct{ *testStore }

func (unmarking) Settle(context.Context, []event.Outcome) ([]event.RowID, error) {
	return nil, errors.New("not now")
}

// TestCase_C13_progress_does_not_meet_the_new_row: a relay dies between the commit in Kafka and the mark; then the row
// goes, and a new one gets its number. The next owner, who finds the number in the progress of the first, sends the
// new event.
func TestCase_C13_progress_does_not_meet_the_new_row(t *testing.T) {
	t.Parallel()
	path, db := newFile(t, `CREATE TABLE o (id INTEGER PRIMARY KEY, event_id TEXT UNIQUE, aggregate_id TEXT, payload TEXT,
status TEXT DEFAULT 'NEW', retry_count INT DEFAULT 0, next_retry_at TEXT)`)
	kafka := relaytest.NewFakeKafka(1)
	group := relaytest.NewFakeGroup(kafka, testLanes, 100*time.Millisecond, time.Second)
	run := func(wrap func(*testStore) event.Store) (kill func()) {
		s, err := openWithDriver(t.Context(), event.StoreOptions{URL: "sqlite:" + path, Name: "test", Table: plain("o"), Claim: event.ClaimLanes, Lanes: testLanes})
		require.NoError(t, err)
		member := group.Member()
		sink := member.Transactions(relaytest.FakeSinkOptions{}, nil)
		r := enginetest.New(engine.Options{Store: wrap(s), Claim: event.ClaimLanes, Lanes: member, LaneCount: testLanes, Flows: []event.Sink{sink},
			Router: record.Router{Default: record.MustTemplate("t")}, DrainTimeout: 100 * time.Millisecond})
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { _ = r.Run(ctx); close(done) }()
		return func() {
			member.Kill()
			sink.Kill()
			cancel()
			<-done
		}
	}
	arrives := func(want ...string) {
		t.Helper()
		require.Eventually(t, func() bool {
			var got []string
			for _, p := range kafka.Records("t") {
				for _, r := range p {
					got = append(got, r.Header("event_id"))
				}
			}
			return slices.Equal(want, got)
		}, 20*time.Second, 5*time.Millisecond)
	}
	_, err := db.ExecContext(t.Context(), "INSERT INTO o (event_id, aggregate_id, payload) VALUES ('old', 'k', '')")
	require.NoError(t, err)
	kill := run(func(s *testStore) event.Store { return unmarking{s} })
	arrives("old")
	kill()
	_, err = db.ExecContext(t.Context(), "DELETE FROM o; INSERT INTO o (event_id, aggregate_id, payload) VALUES ('new', 'k', '')")
	require.NoError(t, err)
	kill = run(func(s *testStore) event.Store { return s })
	defer kill()
	arrives("old", "new")
}
