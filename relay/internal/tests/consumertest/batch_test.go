package consumertest

import (
	"context"
	"database/sql"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox/consumer"
)

// TestConsumer_BatchLosesOnlyTheEventThatFails holds that several events of one transaction cost each
// other nothing: the failing one is rolled back with its inbox row, though its
// handler has written already, its key goes after it, and the rest commits.
func TestConsumer_BatchLosesOnlyTheEventThatFails(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name string
		err  error
		left []string // of the failing event's key
	}{
		{"permanent", consumer.Permanent(errors.New("no such account")), []string{"0", "3"}},
		{"retriable", errors.New("not yet"), []string{"0", "3"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			w := small(t, 1)
			w.produce(w.events(0, 0, 90, "a", "b", "c")...)
			var tries atomic.Int32
			r := w.start(func(o *consumer.Options) {
				o.Batch, o.Concurrency = 50, 2
				o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
					if err := w.apply(ctx, tx, e); err != nil || e.ID != "e-0-6" {
						return err
					}
					tries.Add(1)
					return c.err
				}
			})
			w.await("offset reaches the end", func() bool { return w.committed(w.topic, 0) == 90 })
			require.NoError(t, r.end())
			require.Equal(t, c.left, w.effects("a"))
			require.Len(t, w.effects("b"), 30)
			require.Len(t, w.effects("c"), 30)
			require.Equal(t, 62, w.count("SELECT COUNT(*) FROM inbox_events"))
			require.Equal(t, 28, w.count("SELECT COUNT(*) FROM inbox_parked"))
			require.Len(t, w.read("g.dead"), 28)
		})
	}
}

// TestConsumer_BatchIsOneTransaction holds that events of several keys share a transaction, in the order
// of each key, and that a repetition within and across batches changes nothing.
func TestConsumer_BatchIsOneTransaction(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	w.produce(w.events(0, 0, 200, "a", "b")...)
	w.produce(w.events(0, 0, 200, "a", "b")...)
	transactions := map[*sql.Tx]int{}
	r := w.start(func(o *consumer.Options) {
		o.Batch, o.Concurrency = 100, 1
		o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
			transactions[tx]++
			return w.apply(ctx, tx, e)
		}
	})
	w.await("offset reaches the end", func() bool { return w.committed(w.topic, 0) == 400 })
	require.NoError(t, r.end())
	require.Len(t, w.effects(""), 200)
	require.LessOrEqual(t, len(transactions), 10, "200 events in batches of 100")
	for i, v := range w.effects("b") {
		require.Equal(t, numbers(200)[2*i+1], v)
	}
}

// TestConsumer_BatchHandler holds that a handler of batches gets what is new of them in one call, in the order of each
// key, and that an event that fails is found and takes only its key with it.
func TestConsumer_BatchHandler(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	w.produce(w.events(0, 0, 200, "a", "b", "c", "d")...)
	w.produce(w.events(0, 0, 200, "a", "b", "c", "d")...)
	var whole, single int
	r := w.start(func(o *consumer.Options) {
		o.Concurrency, o.Handler = 1, nil
		o.BatchHandler = func(ctx context.Context, tx *sql.Tx, events []consumer.Event) error {
			if len(events) == 1 {
				single++
			} else {
				whole++
			}
			for _, e := range events {
				if err := w.apply(ctx, tx, e); err != nil {
					return err
				}
				if e.ID == "e-0-190" { // of key c
					return consumer.Permanent(errors.New("no such account"))
				}
			}
			return nil
		}
	})
	w.await("offset reaches the end", func() bool { return w.committed(w.topic, 0) == 400 })
	require.NoError(t, r.end())
	require.LessOrEqual(t, whole, 10, "200 events in batches of 100")
	require.LessOrEqual(t, single, 101, "the batch of the event that fails")
	for i, key := range []string{"a", "b", "c", "d"} {
		var want []string
		for n := i; n < 200 && (key != "c" || n < 190); n += 4 {
			want = append(want, numbers(200)[n])
		}
		require.Equal(t, want, w.effects(key), key)
	}
}

func TestConsumer_BatchGoesOnWithoutItsFailedEventsUnlessTheyAreMany(t *testing.T) {
	t.Parallel()
	for every, maxTransactions := range map[int64]int{100: 10, 2: 110} {
		w := small(t, 1)
		w.produce(w.events(0, 0, 100, numbers(100)...)...)
		transactions, runs := map[*sql.Tx]bool{}, map[string]int{}
		r := w.start(func(o *consumer.Options) {
			o.Batch, o.Concurrency = 100, 1
			o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
				transactions[tx] = true
				if runs[e.ID]++; e.Offset%every == every-1 {
					return consumer.Permanent(errors.New("no"))
				}
				return w.apply(ctx, tx, e)
			}
		})
		w.await("the end", func() bool { return w.committed(w.topic, 0) == 100 })
		require.NoError(t, r.end())
		require.Len(t, w.effects(""), int(100-100/every))
		require.LessOrEqual(t, len(transactions), maxTransactions)
		require.LessOrEqual(t, slices.Max(slices.Collect(maps.Values(runs))), 4)
	}
}
