package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestInboxResume_RepeatsTheDiscardsThatTheDatabaseLacks(t *testing.T) {
	g := newPointsGroup(t)
	g.commit("orders", 15, true)
	g.save(10)
	parked := g.publishOrder("parked")
	g.parkRows(parked)
	for _, e := range []orderEvent{parked, g.publishOrder("o'clock"), g.publishOrder("kept")} {
		g.closeLetter(g.writeLetter(e), "discarded", 0)
	}
	g.closeLetter(g.writeLetter(g.publishOrder("replayed")), "replayed", 0)
	g.writeLetter(g.publishOrder("open"))
	execute(t, g.db, "INSERT INTO inbox_events (consumer_group, event_id) VALUES ('points', 'kept')")

	require.Contains(t, g.run(exitDone, "inbox", "resume", "--dry-run"), "would repeat 2 discards")
	require.Contains(t, g.run(exitUsage, "inbox", "resume"), "confirmation required")
	require.Equal(t, "kept", g.idsIn("inbox_events"))

	require.Regexp(t, `"repeated_discard_ids": \[\s+"parked",\s+"o'clock"\s+\]`, g.run(exitDone, "inbox", "resume", "--yes", "-o", "json"))
	require.Equal(t, []string{"kept o'clock parked", ""}, []string{g.idsIn("inbox_events"), g.idsIn("inbox_parked")})
	require.Regexp(t, `resume-group .*completed .*discards=`, g.run(exitDone, "events", "audit"))
	require.NotContains(t, g.run(exitDone, "inbox", "resume"), "discard")
	g.requireAt(15, 10)
}

func TestInboxResume_LeavesPrunedDiscardsAlone(t *testing.T) {
	g := newPointsGroup(t)
	g.save(10)
	g.closeLetter(g.writeLetter(g.publishOrder("pruned")), "discarded", 48*time.Hour)
	g.closeLetter(g.writeLetter(g.publishOrder("undone")), "discarded", time.Hour)
	execute(t, g.db, "INSERT INTO inbox_horizon (consumer_group, horizon) VALUES ('points', strftime('%Y-%m-%dT%H:%M:%fZ', 'now', '-1 day'))")
	g.run(exitDone, "inbox", "resume", "--yes")
	require.Equal(t, "undone", g.idsIn("inbox_events"))
}

func TestInboxResume_DiscardsNoEventThatHasInheritedAPosition(t *testing.T) {
	g := newPointsGroup(t)
	g.save(10)
	same, ofEarlierTopic := g.publishOrder(""), g.publishOrder("")
	ofEarlierTopic.Timestamp = ofEarlierTopic.Timestamp.Add(-time.Hour)
	g.closeLetter(g.writeLetter(same), "discarded", 0)
	g.closeLetter(g.writeLetter(ofEarlierTopic), "discarded", 0)
	g.run(exitDone, "inbox", "resume", "--yes")
	require.Equal(t, same.id, g.idsIn("inbox_events"))
}

func TestInboxResume_RepeatsDiscardsWithoutPositionsOnlyInTheGroupsDatabase(t *testing.T) {
	g := newPointsGroup(t)
	g.closeLetter(g.writeLetter(g.publishOrder("undone")), "discarded", 0)
	require.Contains(t, g.run(exitNotFound, "inbox", "resume", "--yes"), "has no positions")
	require.Empty(t, g.idsIn("inbox_events"))

	execute(t, g.db, "INSERT INTO inbox_events (consumer_group, event_id) VALUES ('points', 'applied')")
	g.run(exitDone, "inbox", "resume", "--yes")
	require.Equal(t, "applied undone", g.idsIn("inbox_events"))
}

func TestInboxResume_AcceptsAGapOfAnotherKindOfInbox(t *testing.T) {
	g := newPointsGroup(t)
	g.commit("orders", 8, true)
	g.save(3)
	g.expireBefore(5)
	g.closeLetter(g.writeLetter(g.publishOrder("undone")), "discarded", 0)
	execute(t, g.db, "DROP TABLE inbox_events")
	require.Contains(t, g.run(exitDone, "inbox", "resume", "--yes"), "discards are not repeated")
	g.requireAt(8, 5)
}

func TestInboxResume_RepeatsTheReplaysOfEventsWithoutAKey(t *testing.T) {
	g := newPointsGroup(t)
	g.save(10)
	undone, open, failedAgain, keyed := g.publishOrder("undone"), g.publishOrder("open"), g.publishOrder("failed-again"), g.publishOrder("keyed")
	g.parkRows(undone, open, failedAgain, keyed)
	execute(t, g.db, "UPDATE inbox_parked SET record_key = NULL WHERE event_id <> 'keyed'")
	undone.Key, open.Key, failedAgain.Key = nil, nil, nil
	for _, e := range []orderEvent{undone, failedAgain, keyed} {
		g.closeLetter(g.writeLetter(e), "replayed", 0)
	}
	g.writeLetter(open)
	g.writeLetter(failedAgain)

	require.Contains(t, g.run(exitDone, "inbox", "resume", "--dry-run"), "would repeat 1 replay missing from this database (undone)")
	require.Empty(t, g.replays())
	for range 2 { // The second time, the replay is unread.
		g.run(exitDone, "inbox", "resume", "--yes")
		require.Equal(t, []string{`undone {"of":"undone"}`}, g.replays())
	}
}
