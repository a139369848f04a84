package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

func (g *pointsGroup) trim(wantCode int, flags ...string) string {
	g.t.Helper()
	return g.run(wantCode, append([]string{"deadletters", "trim", "--group", "points"}, flags...)...)
}

func (g *pointsGroup) logStart(topic string) int64 {
	starts, err := g.admin.ListStartOffsets(g.t.Context(), topic)
	require.NoError(g.t, err)
	return starts[topic][0].Offset
}

func TestDeadLettersTrim_StopsAtTheFirstOpenLetterAndReopensNone(t *testing.T) {
	g := newPointsGroup(t)
	first := g.writeLetter(g.publishOrder("first"))
	open, later := g.writeLetter(g.publishOrder("open")), g.writeLetter(g.publishOrder("later"))
	g.closeLetter(first, "discarded", 48*time.Hour)
	g.closeLetter(later, "replayed", 48*time.Hour)

	preview := g.trim(exitDone, "--older-than", "1d", "--dry-run")
	require.Regexp(t, `(?s)points.dead +0 +1 +1 +open dead letter open\n.*1 discarded event will count as applied.*1 older closed dead letter kept`, preview)
	require.Contains(t, g.trim(exitUsage, "--older-than", "1d"), "confirmation required")
	require.Zero(t, g.logStart("points.dead"))

	g.trim(exitDone, "--older-than", "1d", "--yes")
	require.Regexp(t, `^POSITION.*\n0:1 +open .* open .*\n0:2 +later .* replayed .*\n$`, g.run(exitDone, "deadletters", "list", "--group", "points", "--all"))
	require.Regexp(t, `trim-letters .*completed .*offsets=points.dead:0:1`, g.run(exitDone, "events", "audit"))
	require.Contains(t, g.trim(exitDone, "--older-than", "1d"), "deleted 0 closed dead letters")

	g.closeLetter(open, "discarded", 48*time.Hour)
	g.trim(exitDone, "--older-than", "1d", "--yes")
	require.EqualValues(t, 6, g.logStart("points.dead"))
}

func TestDeadLettersTrim_CountsTheAgeFromTheClosing(t *testing.T) {
	g := newPointsGroup(t)
	old := &kgo.Record{Topic: "points.dead", Key: []byte("42"), Timestamp: time.Now().AddDate(0, 0, -3),
		Headers: []kgo.RecordHeader{{Key: "postrider_dead_class", Value: []byte("permanent")}, {Key: "postrider_dead_group", Value: []byte("points")}}}
	require.NoError(t, g.client.ProduceSync(t.Context(), old).FirstErr())
	g.closeLetter("0:0", "discarded", time.Hour)
	require.Contains(t, g.trim(exitDone, "--older-than", "1d", "--yes"), "recently closed")
	require.Zero(t, g.logStart("points.dead"))
	g.trim(exitDone, "--older-than", "0s", "--yes")
	require.EqualValues(t, 2, g.logStart("points.dead"))
}

func TestDeadLettersTrim_DeletesOnlyTheReplaysThatWereRead(t *testing.T) {
	g := newPointsGroup(t)
	for range 3 {
		require.NoError(t, g.client.ProduceSync(t.Context(), &kgo.Record{Topic: "points.replay"}).FirstErr())
	}
	for _, step := range []struct{ committed, start int64 }{{-1, 0}, {9, 0}, {2, 2}, {1, 2}, {3, 3}} { // 9 is of an earlier topic.
		if step.committed >= 0 {
			g.commit("points.replay", step.committed, false)
		}
		g.trim(exitDone, "--older-than", "1d", "--yes")
		require.Equal(t, step.start, g.logStart("points.replay"), "committed %d", step.committed)
	}
}

func TestDeadLettersTrim_LeavesOthersRecordsAlone(t *testing.T) {
	g := newPointsGroup(t)
	require.Contains(t, g.trim(exitDone, "--topic", "orders", "--older-than", "0s", "--yes"), "unknown record")
	require.Zero(t, g.logStart("orders"))

	g.closeLetter(g.writeLetter(g.publishOrder("packed")), "replayed", time.Hour)
	trim := []string{"deadletters", "trim", "--topic", "points.dead", "--older-than", "0s", "--yes"}
	require.Contains(t, g.run(exitDone, append(trim, "--group", "risk")...), "another group's dead letter packed")
	require.Zero(t, g.logStart("points.dead"))
	g.run(exitDone, trim...)
	require.EqualValues(t, 2, g.logStart("points.dead"))
}

func TestDeadLettersTrim_NeedsAnAge(t *testing.T) {
	g := newPointsGroup(t)
	require.Contains(t, g.trim(exitUsage, "--yes"), "--older-than")
	require.Contains(t, g.trim(exitUsage, "--older-than=-1h", "--yes"), "--older-than")
}
