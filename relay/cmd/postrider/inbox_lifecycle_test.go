package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/position/offsetmeta"
)

func (g *pointsGroup) column(query string) (values []string) {
	rows, err := g.db.Query(query)
	require.NoError(g.t, err)
	defer rows.Close()
	for rows.Next() {
		var value string
		require.NoError(g.t, rows.Scan(&value))
		values = append(values, value)
	}
	require.NoError(g.t, rows.Err())
	return values
}

func (g *pointsGroup) inboxIDs() []string {
	return g.column("SELECT event_id FROM inbox_events WHERE consumer_group = 'points' ORDER BY 1")
}

// copyTo writes a dead letter, a retry or a replay of a group.
func (g *pointsGroup) copyTo(topic, group, id string) {
	r := &kgo.Record{Topic: topic, Key: []byte(id[:1]), Value: []byte("{}")}
	for _, h := range [][2]string{{"group", group}, {"topic", "refunds"}, {"class", "permanent"}, {"event_id", id}} {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: "postrider_dead_" + h[0], Value: []byte(h[1])})
	}
	require.NoError(g.t, g.client.ProduceSync(g.t.Context(), r).FirstErr())
}

func (h *history) apply(ids ...string) {
	for _, id := range ids {
		h.produce(id)
		execute(h.t, h.db, "INSERT OR IGNORE INTO inbox_events (consumer_group, event_id) VALUES ('points', '"+id+"')")
	}
	h.commit("refunds", h.offsets, true)
	h.setPosition(h.offsets)
}

func (h *history) park(id string) {
	execute(h.t, h.db, "INSERT INTO inbox_parked (consumer_group, event_id, topic, record_key, kafka_partition, kafka_offset) VALUES ('points', '"+id+"', 'refunds', '"+id[:1]+"', 0, 0)")
}

// instant lies between the timestamps of the records before and after it.
func instant() string {
	time.Sleep(2 * time.Millisecond)
	defer time.Sleep(2 * time.Millisecond)
	return time.Now().UTC().Format(time.RFC3339Nano)
}

func TestInboxForget_DeletesOnlyTheRowsOfThePeriod(t *testing.T) {
	h := newHistory(t)
	h.apply("a1")
	since := instant()
	h.run(exitDone, "inbox", "skip", "s1", "--yes")
	h.copyTo("points.dead", "points", "d1")
	h.run(exitDone, "deadletters", "discard", "--group", "points", "d1", "--yes")
	h.produce("a1", kgo.RecordHeader{Key: "postrider_replay"})
	h.apply("a2", "s1", "d1", "b1")
	h.setPosition(3) // b1 was applied while another key held the position back.
	forget := []string{"inbox", "rewind", "--to", since, "--forget"}

	require.Contains(t, h.run(exitDone, append(forget, "--dry-run")...), "2 events of the type Refunded")
	require.Contains(t, h.run(exitNotFound, append(forget, "--type", "Refund", "--yes")...), "has the type Refund")
	require.Len(t, h.inboxIDs(), 5)
	h.run(exitDone, "inbox", "rewind", "--to", since, "--yes")
	h.run(exitDone, append(forget, "--yes")...) // The position is already back.
	require.Equal(t, []string{"a1", "d1", "s1"}, h.inboxIDs())
	require.EqualValues(t, 1, h.position())
}

func TestInboxForget_RefusesWhatCouldNotRunAgainInOrder(t *testing.T) {
	for name, c := range map[string]struct {
		arrange func(h *history)
		refusal string
	}{
		"a parked key":       {func(h *history) { h.park("b9") }, "key b: has dead letters"},
		"another parked key": {func(h *history) { h.park("a9") }, ""},
		"a later horizon": {func(h *history) {
			execute(h.t, h.db, "INSERT INTO inbox_horizon (consumer_group, horizon) VALUES ('points', strftime('%Y-%m-%dT%H:%M:%fZ', 'now'))")
		}, "before the inbox's horizon"},
		"an earlier horizon": {func(h *history) {
			execute(h.t, h.db, "INSERT INTO inbox_horizon (consumer_group, horizon) VALUES ('points', '2025-01-01T00:00:00.000Z')")
		}, ""},
		"deleted records of the period": {func(h *history) { h.expire(); h.apply("b2") }, "Kafka may have deleted records"},
		"deleted records beside a partition that has all": {func(h *history) {
			h.save(10)
			h.expire()
		}, "Kafka may have deleted records"},
		"a quiet partition that has expired": {func(h *history) { h.save(10); h.expireBefore(10) }, ""},
		"a cascade": {func(h *history) {
			execute(h.t, h.db, "CREATE TABLE bookings (g TEXT, e TEXT, FOREIGN KEY (g, e) REFERENCES inbox_events ON DELETE CASCADE)")
		}, "would also delete rows of bookings"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHistory(t)
			h.apply("a1")
			since := instant()
			h.apply("b1")
			if c.arrange(h); c.refusal == "" {
				h.run(exitDone, "inbox", "rewind", "--to", since, "--forget", "--yes")
				require.Equal(t, []string{"a1"}, h.inboxIDs())
				return
			}
			require.Contains(t, h.run(exitConflict, "inbox", "rewind", "--to", since, "--forget", "--yes"), c.refusal)
			require.Contains(t, h.inboxIDs(), "b1")
		})
	}
}

func TestInboxForget_SaysThatOlderRecordsWereAppliedInThePeriod(t *testing.T) {
	h := newHistory(t)
	h.apply("a1", "a2")
	since := instant()
	h.apply("b1")
	require.NotContains(t, h.run(exitDone, "inbox", "rewind", "--to", since, "--forget", "--dry-run"), "warning")
	execute(t, h.db, "REPLACE INTO inbox_events (consumer_group, event_id) VALUES ('points', 'a2')")
	require.Contains(t, h.run(exitDone, "inbox", "rewind", "--to", since, "--forget", "--dry-run"), "1 event applied in that period will not run again")
}

func TestInboxForget_KeepsADiscardThatWasTrimmed(t *testing.T) {
	h := newHistory(t)
	h.apply("a1", "d1")
	h.copyTo("points.dead", "points", "d1")
	h.run(exitDone, "deadletters", "discard", "--group", "points", "d1", "--yes")
	require.NotContains(t, h.run(exitDone, "deadletters", "trim", "--group", "points", "--older-than", "0s", "--yes"), "count as applied")
	require.Empty(t, h.records("points.dead"))
	h.run(exitDone, "inbox", "rewind", "--to", "oldest", "--forget", "--yes")
	require.Equal(t, []string{"d1"}, h.inboxIDs())
}

func TestInboxForget_OldestNamesAnExpiredStart(t *testing.T) {
	h := newHistory(t)
	h.apply("a1")
	h.expire()
	h.apply("a2")
	h.run(exitDone, "inbox", "rewind", "--to", "oldest", "--forget", "--yes")
	require.Equal(t, []string{"a1"}, h.inboxIDs())
}

func TestInboxSkip_GivesUpOneEventWhileTheGroupRuns(t *testing.T) {
	h := newHistory(t)
	require.Contains(t, h.run(exitNotFound, "inbox", "skip", "a2", "--yes"), "no rows in this database")
	h.apply("a1")
	h.join()
	h.run(exitDone, "inbox", "skip", "a2'; --", "--dry-run")
	require.Equal(t, []string{"a1"}, h.inboxIDs())
	for range 2 {
		h.run(exitDone, "inbox", "skip", "a2'; --", "--yes")
	}
	require.Contains(t, h.run(exitConflict, "inbox", "skip", "a1", "--yes"), "already been applied")
	h.park("d1")
	h.copyTo("points.dead", "points", "d1")
	require.Contains(t, h.run(exitConflict, "inbox", "skip", "d1", "--yes"), "deadletters discard")
	require.Equal(t, []string{"a1", "a2'; --"}, h.inboxIDs())
	require.Regexp(t, `skip-event +outbox_events +1 +completed`, h.run(exitDone, "events", "audit"))
}

func TestInboxSkip_MovesAStoppedGroupPastARecord(t *testing.T) {
	g := newPointsGroup(t)
	g.commit("orders", 8, true) // The database was restored.
	g.save(3)
	require.Contains(t, g.run(exitDone, "inbox", "skip", "--past", "orders:0:5", "--dry-run"), "the offsets 3 to 5")
	g.run(exitNotFound, "inbox", "skip", "--past", "orders:0:10", "--yes")
	g.run(exitNotFound, "inbox", "skip", "--past", "orders:1:5", "--yes")
	g.run(exitUsage, "inbox", "skip", "--past", "orders:5", "--yes")
	leave := g.join()
	g.run(exitConflict, "inbox", "skip", "--past", "orders:0:5", "--yes")
	leave()
	g.requireAt(8, 3)
	g.run(exitDone, "inbox", "skip", "--past", "orders:0:5", "--yes")
	g.requireAt(6, 6)
	require.Contains(t, g.run(exitDone, "inbox", "skip", "--past", "orders:0:4", "--yes"), "already passed")
	g.requireAt(6, 6)
}

func (g *pointsGroup) offsetsOf(group string) kadm.OffsetResponses {
	offsets, _ := g.admin.FetchOffsets(g.t.Context(), group) // An unknown group is an error.
	return offsets
}

func TestInboxRename_MovesAllRowsAndCopiesTheOffsets(t *testing.T) {
	h := newHistory(t)
	h.apply("a1", "d1")
	execute(t, h.db, "INSERT INTO inbox_horizon (consumer_group, horizon) VALUES ('points', '2025-01-01T00:00:00.000Z')")
	rename := []string{"inbox", "rename", "--to", "prod.points", "--yes"}
	h.copyTo("points.dead", "points", "d1")
	require.Contains(t, h.run(exitConflict, rename...), "1 open dead letter")
	h.run(exitDone, "deadletters", "discard", "--group", "points", "d1", "--yes")
	require.Contains(t, h.run(exitConflict, rename...), "unread records in points.replay")
	h.commit("points.replay", 1, false) // Only the transaction's marker is left.
	h.park("p1")
	require.Contains(t, h.run(exitConflict, rename...), "1 parked event")
	execute(t, h.db, "UPDATE inbox_parked SET consumer_group = 'taken'")
	require.Contains(t, h.run(exitConflict, "inbox", "rename", "--to", "taken", "--yes"), "is in use")
	h.run(exitUsage, "inbox", "rename", "--to", "prod points", "--yes")
	h.run(exitDone, append(rename, "--dry-run")...)
	require.Len(t, h.inboxIDs(), 2)

	for range 2 { // The second run finds what an interruption would leave.
		h.run(exitDone, rename...)
		require.Equal(t, []string{"prod.points"}, h.column("SELECT consumer_group FROM inbox_events UNION SELECT consumer_group FROM inbox_horizon UNION SELECT consumer_group FROM inbox_watermarks"))
		copied := h.offsetsOf("prod.points")
		require.Len(t, copied, 1)
		require.Regexp(t, `"position":2,.*"dead_letter_topic":"prod.points.dead"`, copied["refunds"][0].Metadata)
		require.EqualValues(t, 2, h.offset("refunds").At)
		h.run(exitDone, rename...)
		_, err := h.admin.DeleteGroup(t.Context(), "prod.points")
		require.NoError(t, err)
	}
	code, out, errOut := postrider(t, "inbox", "rewind", "--group", "prod.points", "--to", "oldest", "--forget", "--yes", "--database-url", h.url, "--bootstrap-servers", h.brokers[0])
	require.Equal(t, exitDone, code, out+errOut)
	require.Equal(t, []string{"d1"}, h.column("SELECT event_id FROM inbox_events"), "the discard is still known")
}

func TestInboxRename_NeitherNameGetsItsEventsAgain(t *testing.T) {
	h := newHistory(t)
	h.apply("a1")
	execute(t, h.db, "INSERT INTO inbox_watermarks (consumer_group, stream, record_key, version) VALUES ('points', 'position *', 'since', 1)")
	rename, rewind := []string{"inbox", "rename", "--to", "prod.points", "--yes"}, []string{"inbox", "rewind", "--to", "oldest", "--topics", "refunds", "--yes"}
	rewindNew := func() (int, string, string) {
		return postrider(t, append(rewind, "--group", "prod.points", "--database-url", h.url, "--bootstrap-servers", h.brokers[0])...)
	}
	h.run(exitDone, rename...)
	require.Contains(t, h.run(exitConflict, rewind...), "was renamed to prod.points")
	require.Contains(t, h.backfill(exitConflict), "was renamed to prod.points")

	execute(t, h.db, "UPDATE inbox_events SET consumer_group = 'points'; UPDATE inbox_watermarks SET consumer_group = 'points'")
	h.park("p1") // A backup from before the rename is restored.
	code, _, errOut := rewindNew()
	require.Equal(t, exitConflict, code)
	require.Contains(t, errOut, "inbox rename --group points --to prod.points")
	h.run(exitDone, rename...)
	code, _, errOut = rewindNew()
	require.Equal(t, exitDone, code, errOut)

	h.run(exitDone, "inbox", "drop", "--yes")
	require.Empty(t, h.offsetsOf("points"))
	require.Equal(t, []string{"prod.points"}, h.column("SELECT consumer_group FROM inbox_events UNION SELECT consumer_group FROM inbox_parked"))
}

func TestInboxDrop_LeavesNothingOfTheGroupAndAllOfOthers(t *testing.T) {
	h := newHistory(t)
	_, err := h.admin.CreateTopics(t.Context(), 1, 1, nil, "slow-lane")
	require.NoError(t, err)
	h.commit("refunds", 0, true)
	require.Contains(t, h.run(exitNotFound, "inbox", "drop", "--yes"), "no rows in this database")
	h.apply("a1")
	h.park("d1")
	execute(t, h.db, "INSERT INTO inbox_horizon (consumer_group, horizon) VALUES ('points', '2025-01-01T00:00:00.000Z')")
	execute(t, h.db, `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 11000)
		INSERT INTO inbox_events (consumer_group, event_id) SELECT iif(i % 1000, 'points', 'search'), i FROM n`)
	copies := []string{"points.dead", "points.replay", "slow-lane"}
	for _, topic := range copies {
		h.copyTo(topic, "points", "d1")
	}
	h.commit("slow-lane", 1, false)
	leave := h.join()
	h.run(exitConflict, "inbox", "drop", "--yes")
	require.Contains(t, h.run(exitDone, "inbox", "drop", "--dry-run"), "10990 inbox rows and 1 open dead letter")
	leave()
	require.Len(t, h.records("points.dead"), 1)

	for range 2 {
		require.Contains(t, h.run(exitDone, "inbox", "drop", "--yes"), "every handler will run again")
	}
	require.Equal(t, []string{"search 11"}, h.column(`SELECT consumer_group || ' ' || count(*) FROM (SELECT consumer_group FROM inbox_events UNION ALL
		SELECT consumer_group FROM inbox_parked UNION ALL SELECT consumer_group FROM inbox_horizon UNION ALL SELECT consumer_group FROM inbox_watermarks) GROUP BY consumer_group`))
	require.Empty(t, h.offsetsOf("points"))
	for _, topic := range copies {
		require.Empty(t, h.records(topic), topic)
	}
	require.Len(t, h.records("refunds"), 1)
}

func TestInboxDrop_KeepsADeadLetterTopicThatIsShared(t *testing.T) {
	h := newHistory(t)
	h.apply("a1")
	h.copyTo("points.dead", "points", "d1")
	h.copyTo("points.dead", "search", "d2")
	require.Contains(t, h.run(exitConflict, "inbox", "drop", "--yes"), "others' records too")
	h.run(exitDone, "deadletters", "discard", "--group", "points", "d1", "--yes")
	h.run(exitDone, "inbox", "drop", "--yes")
	require.Len(t, h.records("points.dead"), 3)
}

func TestDeadLetters_AnAuditEntryByIDHasTheKey(t *testing.T) {
	g := newPointsGroup(t)
	g.copyTo("points.dead", "points", "k1")
	g.run(exitDone, "deadletters", "discard", "--group", "points", "k1", "--yes")
	require.Contains(t, g.column("SELECT selection FROM outbox_audit")[0], `"keys":["k"]`)
}

func TestInboxBlocked_DoesNotCallAnUnlistedKeyFree(t *testing.T) {
	g := newHistory(t)
	g.produce("a1")
	require.Contains(t, g.run(exitDone, "inbox", "blocked", "--key", "k"), "no blocked keys")
	now := time.Now()
	report := offsetmeta.Report{At: now, Partitions: []offsetmeta.Partition{{Keys: 30, Events: []offsetmeta.Event{
		{Since: now.Add(-time.Minute), Failure: offsetmeta.Failure{Kind: "retriable"}}}}}}
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: "refunds", LeaderEpoch: -1, Metadata: report.Encode()})
	require.NoError(t, g.admin.CommitAllOffsets(t.Context(), "points", offsets))
	g.join()
	require.Contains(t, g.run(exitDone, "inbox", "blocked", "--key", "k"), "cannot tell whether this key waits: 29 keys")
}

func TestInboxPrune_FindsItsTopicsByThePositions(t *testing.T) {
	g := newPointsGroup(t)
	require.Contains(t, g.run(exitNotFound, "inbox", "prune", "--older-than", "30d"), "--topics")
	g.save(3)
	require.Contains(t, g.run(exitUsage, "inbox", "prune", "--older-than", "2d"), "topics: orders")
	g.run(exitDone, "inbox", "prune", "--older-than", "30d")
	_, err := g.admin.DeleteTopic(t.Context(), "orders")
	require.NoError(t, err)
	require.Contains(t, g.run(exitNotFound, "inbox", "prune", "--older-than", "30d"), "topic orders: is deleted")
}
