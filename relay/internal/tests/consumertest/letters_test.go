package consumertest

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
)

// clients are those of the world's cluster.
type clients struct{ w *world }

func (clients) TransactionTimeout() time.Duration { return 0 }

func (c clients) Client(more ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(c.w.seed), kgo.DisableClientMetrics()}, more...)...)
}

// TestDeadLetters_OfTheConsumer holds that the letters and the command that acts on them mean the same: what the consumer gave
// up is listed with its reason and origin, replayed into a topic that the running consumer has not seen before, applied in
// order while new events of the keys come in, and what is discarded frees its key without an effect.
func TestDeadLetters_OfTheConsumer(t *testing.T) {
	t.Parallel()
	w := small(t, 2)
	w.produce(w.events(0, 0, 10, "a", "b")...)
	f := &failing{world: w, trips: map[string]int{"e-0-2": -1, "e-0-3": -1}, err: consumer.Permanent(errors.New("no such account"))}
	r := w.start(func(o *consumer.Options) { o.Handler = f.handle })
	w.await("parked", func() bool { return w.committed(w.topic, 0) == 10 })
	topic, err := deadletters.New(clients{w}, deadletters.TopicOf(w.group))
	require.NoError(t, err)
	defer topic.Close()

	letters, all, err := topic.List(t.Context(), deadletters.Filter{}, 100)
	require.NoError(t, err)
	require.Equal(t, 8, all, "all but the first of each key")
	for i := range letters {
		l := &letters[i]
		want := consumer.ClassBehind
		if l.EventID == "e-0-2" || l.EventID == "e-0-3" {
			want = consumer.ClassPermanent
			require.Equal(t, "no such account", l.Reason)
			require.Equal(t, 1, l.Attempts)
			require.False(t, l.First.IsZero())
		}
		require.Equal(t, string(want), l.Class, l.EventID)
		require.False(t, l.Facts.OtherClient, "the tools recognize the consumer by the order of its headers")
		require.Equal(t, []any{w.group, w.topic, int32(0)}, []any{l.Group, l.Topic, l.OriginPartition})
	}

	f.heal()
	res, err := topic.Run(t.Context(), deadletters.Act{Do: deadletters.Discarded, By: "me", Filter: deadletters.Filter{IDs: []string{"e-0-3"}}})
	require.NoError(t, err)
	require.Equal(t, 1, res.Done)
	w.produce(w.events(0, 10, 4, "a", "b")...)
	w.await("everything is in effect", func() bool {
		_, err := topic.Run(t.Context(), deadletters.Act{Do: deadletters.Replayed, By: "me"})
		require.NoError(t, err)
		return len(w.effects("")) == 13
	})
	require.Equal(t, []string{"0", "2", "4", "6", "8", "10", "12"}, w.effects("a"))
	require.Equal(t, []string{"1", "5", "7", "9", "11", "13"}, w.effects("b"))
	w.await("nothing is parked", func() bool { return w.count("SELECT COUNT(*) FROM inbox_parked") == 0 })
	_, open, err := topic.List(t.Context(), deadletters.Filter{}, 1)
	require.NoError(t, err)
	require.Zero(t, open)
	require.NoError(t, r.Ready())

	require.NoError(t, r.end())
	w.rewind(w.topic, 0, 0)
	w.start(nil)
	w.produce(w.event(0, "last", "b", "last"))
	w.await("read again", func() bool { return w.committed(w.topic, 0) == 15 })
	require.Equal(t, []string{"1", "5", "7", "9", "11", "13", "last"}, w.effects("b"), "what was discarded is never applied")
}

// TestDeadLetters_DiscardOfAnIDInThePayload holds that a discarded event is known by the id that the group finds in its payload,
// though others would take a header for it.
func TestDeadLetters_DiscardOfAnIDInThePayload(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	w.produce(w.event(0, "not this one", "a", `{"eventId":"e-1"}`))
	f := &failing{world: w, trips: map[string]int{"e-1": -1}, err: consumer.Permanent(errors.New("no such account"))}
	change := func(o *consumer.Options) {
		o.Handler, o.ID = f.handle, inbox.IDSource{Headers: []string{}, Path: "eventId"}
	}
	r := w.start(change)
	w.await("parked", func() bool { return w.committed(w.topic, 0) == 1 })
	topic, err := deadletters.New(clients{w}, deadletters.TopicOf(w.group))
	require.NoError(t, err)
	defer topic.Close()
	f.heal()
	_, err = topic.Run(t.Context(), deadletters.Act{Do: deadletters.Discarded, By: "me"})
	require.NoError(t, err)
	w.await("nothing is parked", func() bool { return w.count("SELECT COUNT(*) FROM inbox_parked") == 0 })
	require.NoError(t, r.end())
	w.rewind(w.topic, 0, 0)
	w.start(change)
	w.await("read again", func() bool { return w.committed(w.topic, 0) == 1 })
	require.Empty(t, w.effects(""))
}
