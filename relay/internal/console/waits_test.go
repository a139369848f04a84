package console

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/internal/kafka/copytopic"
	"github.com/postrider/postrider/relay/internal/ops/waits"
)

func TestEveryKindOfWaitHasAMessage(t *testing.T) {
	t.Parallel()
	for kind := range waits.Causes {
		require.Contains(t, messages(), "waits.kind."+kind)
	}
}

func TestBlocked_NeverCallsAKeyFreeThatMayWait(t *testing.T) {
	f := newRunningFixture(t)
	f.produce("orders", "listed", f.now.Add(-time.Hour))
	f.produce("orders", "unlisted", f.now)
	const search, none, unknown = "/blocked?group=points&key=unlisted", "No blocked keys", "Cannot tell whether this key waits"
	f.get(search).want(200, unknown, "Whole partitions wait").without(none)

	f.startConsumers()
	f.commit("orders", 0, 2, failing(0, ""))
	f.get(search).want(200, unknown, "1 waiting key is not listed").without(none)
	f.get("/api/v1"+search).want(200, `"more":true`, `"unlisted_keys":1`)
	f.get("/blocked?group=points&key=listed").want(200, "KeyError at points.py:42").without(unknown)
	f.firstVerdict()
	f.get("/").want(200, "names only a few waiting keys", "KeyError at points.py:42").without("Open a group")

	f.commit("orders", 0, 1, failing(0, ""))
	f.get(search).want(200, none).without(unknown)
}

func TestWait_CountsFromItsRecordUnlessThatIsBackdated(t *testing.T) {
	t.Parallel()
	for timestamp, want := range map[string]time.Duration{"": time.Hour, "created_at": 0} {
		t.Run("timestamp "+timestamp, func(t *testing.T) {
			f := newRunningFixture(t)
			f.server.Config.Record.Timestamp = timestamp
			f.startConsumers()
			published := f.now.Add(-time.Hour)
			f.produce("orders", "retried", published)
			f.commit("orders", 0, 1, failing(0, ""))
			f.produce("points.dead", "dead", f.now, copyHeaders("e1", 1, "retriable", "failed", copytopic.HeaderTime, published.Format(time.RFC3339))...)
			var list blockedList
			f.get("/api/v1/blocked?group=points").want(200).decode(&list)
			dead, err := time.Parse(time.RFC3339, *list.Keys[0].BlockedAt)
			f.must(err)
			require.WithinDuration(t, f.now.Add(-want), dead, 10*time.Minute)
			require.WithinDuration(t, f.now.Add(-want), list.Waiting[0].Since, 10*time.Minute)
		})
	}
}

func TestFollower_SaysWhetherAnEarlierRecordIsStillOpen(t *testing.T) {
	f := newDeadLetterFixture(t)
	const stored, page, first = "an earlier event of its key is parked", "/deadletter?group=points&id=a2", "No earlier event of its key"
	f.park("a", 1, "permanent")
	f.produce("points.dead", "a", f.now, copyHeaders("a2", 2, "behind", stored)...)
	f.get(page).want(200, "Replay them together").without(first)
	f.post("/deadletter/reveal?group=points&id=a2", nil).want(200, "Replay them together")

	f.finish(f.plan("discard-letters?group=points&id=a1"))
	f.catchUp("points.replay")
	f.get(page).want(200, first).without("Replay them together")
	for _, path := range []string{page, "/consumers", "/deadletters?group=points", "/blocked?group=points", "/actions/replay-letters?group=points"} {
		f.get(path).want(200, "was set aside behind").without(stored, "Record gone")
	}

	// If it is parked again, the consumer still waits for an event whose record is gone.
	f.finish(f.plan("discard-letters?group=points&id=a2"))
	f.catchUp("points.replay")
	f.produce("points.dead", "a", f.now, copyHeaders("a2", 2, "behind", stored)...)
	f.get("/blocked?group=points").want(200, "Record gone")
}
