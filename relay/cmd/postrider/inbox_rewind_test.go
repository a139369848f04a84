package main

import (
	"database/sql"
	"encoding/hex"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/store"
)

// pointsGroup reads one partition of orders, whose ten records were written one a day from January 1.
type pointsGroup struct {
	t            *testing.T
	db           *sql.DB
	client       *kgo.Client
	admin        *kadm.Client
	brokers      []string
	url, topicID string
}

func newPointsGroup(t *testing.T) *pointsGroup {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders", "refunds", "points.replay", "points.dead"))
	require.NoError(t, err)
	t.Cleanup(cluster.Close)
	g := &pointsGroup{t: t, brokers: cluster.ListenAddrs(), url: "sqlite:" + t.TempDir() + "/points.db"}
	g.client, err = kgo.NewClient(kgo.SeedBrokers(g.brokers...), kgo.DisableClientMetrics())
	require.NoError(t, err)
	t.Cleanup(g.client.Close)
	g.admin = kadm.NewClient(g.client)
	for day := range 10 {
		r := &kgo.Record{Topic: "orders", Timestamp: time.Date(2025, 1, 1+day, 0, 0, 0, 0, time.UTC)}
		require.NoError(t, g.client.ProduceSync(t.Context(), r).FirstErr())
	}
	g.topicID = g.idOf("orders")
	g.run(exitDone, "schema", "apply")
	g.db, err = store.OpenDatabase(t.Context(), g.url, store.ExistingFile)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, g.db.Close()) })
	return g
}

func (g *pointsGroup) idOf(topic string) string {
	topics, err := g.admin.ListTopics(g.t.Context(), topic)
	require.NoError(g.t, err)
	id := topics[topic].ID
	return hex.EncodeToString(id[:])
}

// run returns all that a command prints.
func (g *pointsGroup) run(wantCode int, args ...string) string {
	g.t.Helper()
	if args[0] == "inbox" {
		args = append(args, "--group", "points")
	}
	code, out, errOut := postrider(g.t, append(args, "--database-url", g.url, "--bootstrap-servers", strings.Join(g.brokers, ","), "--timeout", "30s")...)
	require.Equal(g.t, wantCode, code, out+errOut)
	return out + errOut
}

func (g *pointsGroup) commit(topic string, offset int64, marked bool) {
	o := kadm.Offset{Topic: topic, At: offset, LeaderEpoch: -1}
	if marked {
		o.Metadata = fmt.Sprintf(`postrider waiting={"position":%d,"topic_id":%q,"dead_letter_topic":"points.dead"}`, offset, g.idOf(topic))
	}
	var offsets kadm.Offsets
	offsets.Add(o)
	require.NoError(g.t, g.admin.CommitAllOffsets(g.t.Context(), "points", offsets))
}

func (g *pointsGroup) save(position int64) {
	execute(g.t, g.db, fmt.Sprintf("REPLACE INTO inbox_watermarks (consumer_group, stream, record_key, version) VALUES ('points', 'position orders', '%s:0', %d)", g.topicID, position))
}

func (g *pointsGroup) offset(topic string) kadm.OffsetResponse {
	offsets, err := g.admin.FetchOffsets(g.t.Context(), "points")
	require.NoError(g.t, err)
	return offsets[topic][0]
}

// requireAt takes -1 for a missing position.
func (g *pointsGroup) requireAt(offset, position int64) {
	g.t.Helper()
	var saved int64
	require.NoError(g.t, g.db.QueryRow("SELECT coalesce(max(version), -1) FROM inbox_watermarks WHERE stream = 'position orders'").Scan(&saved))
	require.Equal(g.t, []int64{offset, position}, []int64{g.offset("orders").At, saved})
}

func (g *pointsGroup) expireBefore(offset int64) {
	var offsets kadm.Offsets
	offsets.AddOffset("orders", 0, offset, -1)
	_, err := g.admin.DeleteRecords(g.t.Context(), offsets)
	require.NoError(g.t, err)
}

func (g *pointsGroup) join() (leave func()) {
	member, err := kgo.NewClient(kgo.SeedBrokers(g.brokers...), kgo.ConsumerGroup("points"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	require.NoError(g.t, err)
	g.t.Cleanup(member.Close)
	require.NoError(g.t, member.PollFetches(g.t.Context()).Err())
	return member.Close
}

func TestInboxRewind_MovesTheOffsetAndThePositionBack(t *testing.T) {
	g := newPointsGroup(t)
	g.commit("orders", 8, true)
	g.commit("points.replay", 0, false)
	g.save(8)
	require.Regexp(t, `orders +0 +8 +4\n`, g.run(exitDone, "inbox", "rewind", "--to", "2025-01-05", "--dry-run"))
	require.Contains(t, g.run(exitUsage, "inbox", "rewind", "--to", "2025-01-05"), "confirmation required")
	g.requireAt(8, 8)

	g.run(exitDone, "inbox", "rewind", "--to", "2025-01-05T08:00:00+08:00", "--yes")
	g.requireAt(4, 4)
	require.Regexp(t, `"position":4,.*"dead_letter_topic":"points.dead"`, g.offset("orders").Metadata)
	require.Regexp(t, `rewind-group .*completed .*group=points offsets=orders:0:4`, g.run(exitDone, "events", "audit"))

	g.expireBefore(2)
	g.run(exitDone, "inbox", "rewind", "--to", "oldest", "--yes")
	g.requireAt(2, 2)
}

func TestInboxRewind_MovesNothingForward(t *testing.T) {
	g := newPointsGroup(t)
	g.commit("orders", 3, true)
	g.save(3)
	require.Contains(t, g.run(exitDone, "inbox", "rewind", "--to", "1h", "--yes"), "has read nothing from then on")
	g.requireAt(3, 3)

	g.commit("orders", 9, true) // The database was restored.
	g.run(exitDone, "inbox", "rewind", "--to", "2025-01-07", "--yes")
	g.requireAt(9, 3)

	g.expireBefore(6) // That leaves a gap, which only resume may accept.
	g.run(exitDone, "inbox", "rewind", "--to", "oldest", "--yes")
	g.requireAt(9, 3)
}

func TestInboxRewind_FinishesAnInterruptedRun(t *testing.T) {
	g := newPointsGroup(t)
	g.commit("orders", 4, true)
	g.save(8)
	g.run(exitDone, "inbox", "rewind", "--to", "2025-01-05", "--yes")
	g.requireAt(4, 4)
}

func TestInboxRewind_RefusesAGroupWithMembers(t *testing.T) {
	g := newPointsGroup(t)
	g.commit("orders", 8, true)
	g.save(8)
	leave := g.join()
	require.Contains(t, g.run(exitConflict, "inbox", "rewind", "--to", "oldest", "--yes"), "has members")
	require.Contains(t, g.run(exitDone, "inbox", "rewind", "--to", "oldest", "--dry-run"), "has members")
	g.requireAt(8, 8)
	leave()
	g.run(exitDone, "inbox", "rewind", "--to", "oldest", "--yes")
	g.requireAt(0, 0)
}

func TestInboxRewind_GivesANewDatabaseItsPositions(t *testing.T) {
	g := newPointsGroup(t)
	g.commit("orders", 8, true)
	g.commit("refunds", 0, true)
	require.Contains(t, g.run(exitNotFound, "inbox", "rewind", "--to", "oldest", "--yes"), "--topics")
	require.Contains(t, g.run(exitDone, "inbox", "rewind", "--to", "oldest", "--topics", "orders", "--dry-run"), "has also read refunds")
	require.NotContains(t, g.run(exitDone, "inbox", "rewind", "--to", "oldest", "--topics", "orders,refunds", "--yes"), "warning")
	g.requireAt(0, 0)
}

func TestInboxRewind_GivesNoPositionsToAGroupThatKeepsNone(t *testing.T) {
	g := newPointsGroup(t)
	g.commit("orders", 8, false)
	g.run(exitDone, "inbox", "rewind", "--to", "2025-01-03", "--topics", "orders", "--yes")
	g.requireAt(2, -1)
	require.Empty(t, g.offset("orders").Metadata)
}

func TestInboxRewind_RefusesBadInput(t *testing.T) {
	g := newPointsGroup(t)
	g.commit("orders", 8, true)
	g.save(8)
	for _, to := range []string{"yesterday", "-1h", "9999-01-01"} {
		require.Contains(t, g.run(exitUsage, "inbox", "rewind", "--to="+to, "--yes"), "needs a past time")
	}
	require.Contains(t, g.run(exitUsage, "inbox", "rewind", "--to", "oldest", "--topics", "orders,points.replay", "--yes"), "overtake")
	require.Contains(t, g.run(exitNotFound, "inbox", "rewind", "--to", "oldest", "--topics", "orders,odrers", "--yes"), "odrers")
	g.requireAt(8, 8)
}

func TestInboxResume_TakesKafkasOffsetsForANewDatabase(t *testing.T) {
	g := newPointsGroup(t)
	g.commit("orders", 8, false)
	require.Contains(t, g.run(exitNotFound, "inbox", "resume", "--yes"), "has no positions")

	g.commit("orders", 8, true)
	leave := g.join()
	require.Contains(t, g.run(exitConflict, "inbox", "resume", "--yes"), "has members")
	leave()
	g.giveUp("packed")
	require.Contains(t, g.run(exitConflict, "inbox", "resume", "--yes"), "has 1 open dead letter")
	g.run(exitDone, "deadletters", "discard", "--group", "points", "packed", "--yes")
	require.Regexp(t, `orders +0 +8\n`, g.run(exitDone, "inbox", "resume", "--dry-run"))
	g.requireAt(8, -1)

	g.run(exitDone, "inbox", "resume", "--yes")
	g.requireAt(8, 8)
	require.Regexp(t, `resume-group .*completed`, g.run(exitDone, "events", "audit"))
}

func (g *pointsGroup) giveUp(id string) {
	letter, now := &kgo.Record{Topic: "points.dead", Key: []byte("42")}, time.Now().UTC().Format("2006-01-02T15:04:05.000Z")
	letter.Headers = []kgo.RecordHeader{{Key: "event_id", Value: []byte(id)}}
	for _, h := range [][2]string{{"dead_group", "points"}, {"dead_topic", "orders"}, {"dead_partition", "0"}, {"dead_offset", "7"},
		{"dead_event_id", id}, {"dead_class", "permanent"}, {"dead_reason", "no"}, {"dead_attempts", "1"}, {"dead_first", now},
		{"dead_last", now}, {"origin_time", now}} {
		letter.Headers = append(letter.Headers, kgo.RecordHeader{Key: "postrider_" + h[0], Value: []byte(h[1])})
	}
	require.NoError(g.t, g.client.ProduceSync(g.t.Context(), letter).FirstErr())
}

func TestInboxResume_RefusesANewDatabaseUntilReplaysAreRead(t *testing.T) {
	g := newPointsGroup(t)
	g.commit("orders", 8, true)
	g.giveUp("packed")
	g.run(exitDone, "deadletters", "replay", "--group", "points", "packed", "--yes")
	require.Contains(t, g.run(exitConflict, "inbox", "resume", "--yes"), "unread replays or retries for 1 key")
	g.requireAt(8, -1)

	g.commit("points.replay", 1, false)
	g.run(exitDone, "inbox", "resume", "--yes")
	g.requireAt(8, 8)
}

func TestInboxResume_LeavesARestoredDatabaseToCatchUp(t *testing.T) {
	g := newPointsGroup(t)
	g.commit("orders", 8, true)
	g.commit("refunds", 0, true)
	g.save(3)
	g.join()
	require.Contains(t, g.run(exitDone, "inbox", "resume", "--yes"), "has deleted nothing")
	g.requireAt(8, 3)

	g.expireBefore(5)
	g.run(exitDone, "inbox", "resume", "--yes")
	g.requireAt(8, 5)
}
