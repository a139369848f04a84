package console

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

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
