package binding

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// joiner is a Member that counts the rounds of Watch.
type joiner struct {
	rounds  atomic.Int32
	settled atomic.Bool
	next    atomic.Int64
}

func (j *joiner) Generation() int32         { return j.rounds.Add(1) }
func (j *joiner) Settled() bool             { return j.settled.Load() }
func (j *joiner) SkipBinding(offset int64)  { j.next.Store(offset + 1) }
func (*joiner) CommitOwned(context.Context) {}

func TestGuard_RecordWaitsForTheTakeoverOnlyWhileThrottled(t *testing.T) {
	t.Parallel()
	admit := func(throttleMillis int32) *Guard {
		k := kafkatest.Cluster(t)
		g := guardAt(t, k.ListenAddrs()[0], "first", true)
		require.NoError(t, g.topic.Prepare(t.Context()))
		k.ControlKey(kmsg.ListGroups.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
			return &kmsg.ListGroupsResponse{Version: r.GetVersion(), ThrottleMillis: throttleMillis}, nil, true
		})
		_, err := g.topic.Conn.Admin().ListGroups(t.Context())
		require.NoError(t, err)
		require.NoError(t, g.Admit(t.Context()))
		return g
	}
	recorded := func(g *Guard) bool {
		b, err := g.loadRecord(t.Context())
		require.NoError(t, err)
		return b.Table != ""
	}
	require.True(t, recorded(admit(0)))

	g, member, done := admit(1), &joiner{}, make(chan error)
	go func() { done <- g.Watch(t.Context(), member) }()
	t.Cleanup(func() { require.NoError(t, <-done) })
	kafkatest.Until(t, "Watch has finished a round", func() bool { return member.rounds.Load() > 1 })
	require.False(t, recorded(g))
	require.Zero(t, member.next.Load())
	member.settled.Store(true)
	kafkatest.Until(t, "the record is written", func() bool { return recorded(g) })
	require.True(t, g.throttled(), "the record must not wait for the throttling to end")
	kafkatest.Until(t, "the lane skips the record", func() bool { return member.next.CompareAndSwap(1, 0) })
	round := member.rounds.Load()
	kafkatest.Until(t, "Watch has finished another round", func() bool { return member.rounds.Load() > round+1 })
	require.Zero(t, member.next.Load(), "after a truncation, the same offset may hold progress")
}
