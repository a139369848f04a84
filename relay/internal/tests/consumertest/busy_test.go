package consumertest

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
)

// TestConsumer_ABusyKeyLeavesTheRetryTopics holds that a key whose events come more often than a retry topic's delay does
// not follow for ever once one of them has failed: when that one is applied those behind it are too, and what comes
// then is handled where it stands. Events come without a pause until one of them is.
func TestConsumer_ABusyKeyLeavesTheRetryTopics(t *testing.T) {
	t.Parallel()
	const often = 20 * time.Millisecond
	w := small(t, 1, kfake.SeedTopics(1, "g.retry.1", "g.retry.2"))
	f := &failing{world: w, trips: map[string]int{"e-0-0": 2}, err: errors.New("not yet")} // 1 in place, 1 from the first topic
	w.start(func(o *consumer.Options) {
		o.Handler, o.Retry.Attempts = f.handle, 1
		o.RetryTopics = []consumer.RetryTopic{{Delay: time.Second}, {Delay: 2 * time.Second}}
	})
	n := 0
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	made := make(chan error, 1)
	go func() {
		for tick := time.NewTicker(often); ; n++ {
			select {
			case <-tick.C:
			case <-ctx.Done():
				made <- nil
				return
			}
			if err := w.client.ProduceSync(t.Context(), w.events(0, n, 1, "a")...).FirstErr(); err != nil {
				made <- err
				return
			}
		}
	}()
	w.await("an event of the key is handled where it stands", func() bool {
		effects := w.effects("a") // before what was moved, so that none of them was moved unseen
		moved := slices.Concat(w.read("g.retry.1"), w.read("g.retry.2"))
		if len(effects) == 0 || len(moved) == 0 {
			return false
		}
		last := effects[len(effects)-1]
		return !slices.ContainsFunc(moved, func(r *kgo.Record) bool { return string(r.Value) == last })
	})
	stop()
	require.NoError(t, <-made)
	w.await("all have taken effect", func() bool { return len(w.effects("a")) == n })
	for i, v := range w.effects("a") {
		require.Equal(t, strconv.Itoa(i), v, "order of the key")
	}
	require.Empty(t, w.read("g.dead"))
}

// TestConsumer_WhatFollowsTheDeadWaitsItsTime holds that an event behind a dead one stays in a retry topic for its delay, in
// which a person may replay the dead one, before it dies too.
func TestConsumer_WhatFollowsTheDeadWaitsItsTime(t *testing.T) {
	t.Parallel()
	const delay = 400 * time.Millisecond
	w := small(t, 1, kfake.SeedTopics(1, "g.retry.1"))
	w.produce(w.events(0, 0, 2, "a")...)
	w.start(func(o *consumer.Options) {
		o.Handler = func(context.Context, *sql.Tx, consumer.Event) error {
			return consumer.Permanent(errors.New("no such account"))
		}
		o.RetryTopics = []consumer.RetryTopic{{Delay: delay}}
	})
	w.await("both are dead", func() bool { return len(w.read("g.dead")) == 2 })
	moved, dead := w.read("g.retry.1"), w.read("g.dead")
	require.Len(t, moved, 1)
	require.Equal(t, string(consumer.ClassBehind), header(dead[1], consumer.HeaderClass))
	require.GreaterOrEqual(t, dead[1].Timestamp.Sub(moved[0].Timestamp), delay-5*time.Millisecond)
}
