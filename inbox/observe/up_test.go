package observe

import (
	"io"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox/consumer"
)

func TestUp_CoversEveryConsumerOfAGroup(t *testing.T) {
	t.Parallel()
	m := NewMetrics()
	start := func(up bool) func(error) { return Join(m.Hooks()).Running("points", func() bool { return up }) }
	expect := func(want float64, when string) {
		t.Helper()
		require.Equal(t, want, testutil.ToFloat64(m), when)
	}
	endFirst := start(true)
	expect(1, "one works")
	endSecond := start(false)
	expect(0, "one of two cannot work")
	endSecond(nil)
	expect(1, "the service has stopped that one")
	start(true)(io.EOF)
	expect(0, "one of two has failed")
	endReplacement := start(true)
	expect(1, "it was replaced")
	endFirst(nil)
	expect(1, "the older one has stopped after the newer one started")
	endReplacement(nil)
	expect(0, "all have stopped")
	start(true)
	expect(1, "a new one has started")
}

func TestUp_IsZeroAfterRunHasRejectedItsOptions(t *testing.T) {
	t.Parallel()
	withoutEnd := consumer.Hooks{Running: func(string, func() bool) func(error) { return nil }}
	for _, group := range []string{"points", "", "\xff"} {
		m := NewMetrics()
		c := consumer.New(consumer.Options{Group: group, Hooks: Join(Tracing{}.Hooks(), withoutEnd, m.Hooks())})
		require.Zero(t, testutil.CollectAndCount(m), "a consumer that never runs has no series")
		require.Error(t, c.Run(t.Context()))
		require.Zero(t, testutil.ToFloat64(m))
	}
	require.Nil(t, Join(Tracing{}.Hooks()).Running, "tracing alone must cause no pings")
}
