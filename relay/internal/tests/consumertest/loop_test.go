package consumertest

import (
	"context"
	"database/sql"
	"errors"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox/consumer"
)

// numbers are "0" to "n-1".
func numbers(n int) []string {
	all := make([]string, n)
	for i := range all {
		all[i] = strconv.Itoa(i)
	}
	return all
}

// TestConsumer_AppliesEachEventOnceInOrder is the plain way: all keys in order, the offset follows, a
// repetition in the topic changes nothing.
func TestConsumer_AppliesEachEventOnceInOrder(t *testing.T) {
	t.Parallel()
	w := small(t, 2)
	w.produce(w.events(0, 0, 50, "a")...)
	w.produce(w.events(1, 0, 50, "b", "c")...)
	w.produce(w.events(0, 0, 50, "a")...) // the producer sent them again
	r := w.start(nil)
	w.await("offsets reach the end", func() bool { return w.committed(w.topic, 0) == 100 && w.committed(w.topic, 1) == 50 })
	require.NoError(t, r.Ready())
	require.Equal(t, numbers(50), w.effects("a"))
	require.Len(t, w.effects("b"), 25)
	require.Len(t, w.effects(""), 100)
	require.NoError(t, r.end())
}

// TestConsumer_ParksAFailingEventAndItsKey holds the policy Park, the default: what follows in the key
// goes the same way, other keys go on, and the letters have all that a replay needs.
func TestConsumer_ParksAFailingEventAndItsKey(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	w.produce(w.events(0, 0, 10, "a", "b")...)
	tries := 0
	r := w.start(func(o *consumer.Options) {
		o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
			if string(e.Payload) == "2" {
				tries++
				require.Equal(t, tries, e.Attempt)
				return errors.New("no such account")
			}
			return w.apply(ctx, tx, e)
		}
	})
	w.await("offset reaches the end", func() bool { return w.committed(w.topic, 0) == 10 })
	require.NoError(t, r.end())
	require.Equal(t, 3, tries)
	require.Equal(t, []string{"0"}, w.effects("a"))
	require.Equal(t, []string{"1", "3", "5", "7", "9"}, w.effects("b"))
	letters := w.read("g.dead")
	require.Len(t, letters, 4)
	first := letters[0]
	require.Equal(t, "2", string(first.Value))
	require.Equal(t, "a", string(first.Key))
	require.Equal(t, "e-0-2", header(first, "event_id"))
	require.Equal(t, "retriable", header(first, consumer.HeaderClass))
	require.Equal(t, "no such account", header(first, consumer.HeaderReason))
	require.Equal(t, "3", header(first, consumer.HeaderAttempts))
	require.Equal(t, "orders/0/2", header(first, consumer.HeaderTopic)+"/"+header(first, consumer.HeaderPartition)+"/"+header(first, consumer.HeaderOffset))
	for i, l := range letters[1:] {
		require.Equal(t, strconv.Itoa(4+2*i), string(l.Value))
		require.Equal(t, "behind", header(l, consumer.HeaderClass))
	}
}
