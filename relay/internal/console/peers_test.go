package console

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/postrider/postrider/relay/internal/console/journal"
	"github.com/postrider/postrider/relay/internal/ops/overview"
)

func TestPeers_CountResentTrafficOnce(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	p := &peers{s: f.server, self: "a", mergedTo: map[string]time.Time{}}
	first := overview.Point{Time: time.Now().Add(-4 * overview.Step), Sent: 1}
	second := overview.Point{Time: first.Time.Add(overview.Step), Sent: 10}
	p.apply(message{From: "b", Points: []overview.Point{first}}, time.Now())
	p.apply(message{From: "b", Points: []overview.Point{first, second}}, time.Now()) // the first write had timed out
	p.apply(message{From: "c", Points: []overview.Point{first}}, time.Now())

	var sent float64
	f.awaitOverview(func(v *overview.Overview) bool {
		for _, point := range v.History {
			sent += point.Sent
		}
		return sent > 0
	})
	require.InDelta(t, 12, sent, 0)
}

// With after_send: delete, no row is left from which a later relay could learn the topic.
func TestPeers_ShareANewTopicBeforeStopping(t *testing.T) {
	a, b, _ := twoRelays(t, kerr.LeaderNotAvailable)
	a.server.Overview.Traffic().Merge(nil, []string{"refunds"})
	a.server.Close()
	require.NoError(t, b.server.jobs.peers.sync(journal.Persist))
	_, topics := b.server.Overview.Traffic().Since(time.Time{})
	require.Contains(t, topics, "refunds")
}
