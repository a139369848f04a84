package consumertest

import (
	"context"
	"database/sql"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox/consumer"
)

func TestPause_FromAHandlerFinishesItsEventAndKeepsTheMembership(t *testing.T) {
	t.Parallel()
	w := whole(t, servers[0], 1)
	w.produce(w.events(0, 0, 4, "a")...)
	var c *consumer.Consumer
	var paused atomic.Bool
	c = consumer.New(w.options(func(o *consumer.Options) {
		o.Hooks.Paused = func(_, _ string, is bool) { paused.Store(is) }
		o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
			if e.Offset == 1 {
				c.Pause()
				c.Pause()
			}
			return w.apply(ctx, tx, e)
		}
	}))
	w.run(c)
	w.awaitMetadata(0, "paused_at")
	w.await("the hook", paused.Load)
	w.await("the offset", func() bool { return w.committed(w.topic, 0) == 2 })
	require.Equal(t, []string{"0", "1"}, w.effects("a"))
	require.ErrorIs(t, c.Ready(), consumer.ErrPaused)
	require.True(t, c.Status()[0].Paused)

	c.Resume()
	w.awaitEffects(4)
	w.awaitMetadata(0, `.dead"}`)
	require.NoError(t, c.Ready())
	require.Empty(t, append(w.lines("partitions revoked"), w.lines("partitions lost")...))
}

func TestPause_BeforeRunLastsThroughRebalancesAndAffectsNoOtherMember(t *testing.T) {
	t.Parallel()
	w := small(t, 2)
	w.produce(append(w.events(0, 0, 2, "a"), w.events(1, 0, 2, "b")...)...)
	c := consumer.New(w.options(nil))
	c.Pause()
	r := w.run(c)
	w.awaitMetadata(0, "paused_at")
	other := w.start(nil)
	w.awaitEffects(2)
	require.NoError(t, other.end())
	w.produce(w.event(0, "late-a", "a", "2"), w.event(1, "late-b", "b", "2"))
	w.awaitMetadata(0, "paused_at")
	w.awaitMetadata(1, "paused_at")
	require.NoError(t, r.end())
	require.Len(t, w.effects(""), 2)

	w.start(nil)
	w.awaitEffects(6)
}

func TestPause_WithAFullBufferIsNoStall(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	for n := range 30 {
		w.produce(w.event(0, strconv.Itoa(n), "a", strings.Repeat("x", 100<<10)))
	}
	c := consumer.New(w.options(func(o *consumer.Options) { o.MaxBufferedBytes, o.SlowHandler = 1<<20, time.Second }))
	c.Pause()
	w.run(c)
	w.await("the buffer", func() bool { s := c.Status(); return len(s) > 0 && s[0].BufferedBytes > 1<<20 && s[0].Lag == 30 })
	time.Sleep(3 * time.Second)
	require.Empty(t, w.lines("stalled"))
	c.Resume()
	w.awaitEffects(30)
}

func TestPause_ToggledUnderLoadLosesNoWakeUp(t *testing.T) {
	t.Parallel()
	w := small(t, 2)
	w.produce(append(w.events(0, 0, 200, "a", "b", "c"), w.events(1, 0, 200, "d")...)...)
	r := w.start(func(o *consumer.Options) { o.Batch = 3 })
	w.await("half of the events", func() bool {
		r.Pause()
		defer r.Resume()
		return len(w.effects("")) >= 200
	})
	w.awaitEffects(400)
	for i, value := range w.effects("d") {
		require.Equal(t, strconv.Itoa(i), value)
	}
}
