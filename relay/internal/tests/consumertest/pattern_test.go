package consumertest

import (
	"database/sql"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/inbox/consumer/consumertest"
	"github.com/postrider/postrider/outbox"
)

func byPattern(pattern string, more ...kgo.Opt) func(*consumer.Options) {
	return func(o *consumer.Options) {
		o.Topics, o.Kafka = []string{pattern}, slices.Concat(o.Kafka, more, []kgo.Opt{kgo.ConsumeRegex()})
	}
}

func TestReplay_IsAppliedOnlyIfTheSubscriptionCoversItsTopic(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		subscribe func(*consumer.Options)
		applied   int
	}{
		"pattern":                  {byPattern("^orders[0-9]*$"), 1},
		"unanchored pattern":       {byPattern("rder"), 1},
		"another topic excluded":   {byPattern("s$", kgo.ConsumeExcludeTopics("^pay")), 1},
		"large fetches":            {byPattern("^ord", kgo.BrokerMaxReadBytes(1<<29), kgo.FetchMaxBytes(1<<28)), 1},
		"its topic excluded":       {byPattern("s$", kgo.ConsumeExcludeTopics("^ord")), 0},
		"another pattern":          {byPattern("^pay"), 0},
		"a name is not a pattern":  {func(o *consumer.Options) { o.Topics = []string{"payments", "order."} }, 0},
		"ConsumeTopics is ignored": {byPattern("^pay", kgo.ConsumeTopics("orders")), 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := small(t, 1, kfake.SeedTopics(1, "payments", "g.replay"))
			w.deadLetter(w.event(0, "e", "a", "0"))()
			w.start(c.subscribe)
			w.await("the replay", func() bool { return w.committed("g.replay", 0) >= 1 })
			require.Len(t, w.effects("a"), c.applied)
			require.Equal(t, 1-c.applied, w.count("SELECT count(*) FROM inbox_parked"))
		})
	}
}

func TestReplay_NeedsNoPartitionOfItsTopic(t *testing.T) {
	t.Parallel()
	for name, subscribe := range map[string]func(*consumer.Options){"name": nil, "pattern": byPattern("^orders$")} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := small(t, 1, kfake.SeedTopics(1, "g.replay"))
			w.deadLetter(w.event(0, "e", "a", "0"))()
			_, err := w.admin.DeleteTopic(t.Context(), w.topic)
			require.NoError(t, err)
			w.start(subscribe)
			w.await("the replay", func() bool { return w.committed("g.replay", 0) >= 1 })
			require.Len(t, w.effects("a"), 1)
		})
	}
}

func TestPattern_AnEventReturnsFromARetryTopic(t *testing.T) {
	t.Parallel()
	w := small(t, 1, kfake.SeedTopics(1, "g.retry.1"))
	w.produce(w.events(0, 0, 1, "a")...)
	f := &failing{world: w, trips: map[string]int{"e-0-0": 3}, err: sql.ErrNoRows}
	w.start(func(o *consumer.Options) {
		byPattern("^orders$")(o)
		o.Handler, o.RetryTopics = f.handle, []consumer.RetryTopic{{Delay: time.Millisecond}}
	})
	w.await("the retry", func() bool { return w.committed("g.retry.1", 0) == 1 })
	require.Len(t, w.effects("a"), 1)
}

func TestPattern_ReadsNeitherItsDeadLettersNorTheReplaysOfASimilarGroup(t *testing.T) {
	t.Parallel()
	w := small(t, 1, kfake.SeedTopics(1, "g.replay", "billing.replay", "orders.dead"))
	r := w.start(func(o *consumer.Options) { byPattern("^orders")(o); o.DeadLetterTopic = "orders.dead" })
	w.await("partitions", func() bool { return len(r.Status()) >= 2 })
	var topics []string
	for _, p := range r.Status() {
		topics = append(topics, p.Topic)
	}
	require.Equal(t, []string{"g.replay", "orders"}, topics)
}

func TestPattern_ReportsOnMatchingTopicsWhileTheyExist(t *testing.T) {
	t.Parallel()
	w := small(t, 1, kfake.SeedTopics(1, "orders2"))
	w.deadLetter(w.event(0, "e", "a", "0"))
	var blocked atomic.Int64
	r := w.start(func(o *consumer.Options) {
		byPattern("^orders", kgo.ConsiderMissingTopicDeletedAfter(time.Second))(o)
		o.InboxRetention, o.SlowHandler = time.Minute, time.Second
		o.Hooks.Blocked = func(_, topic string, keys int) {
			if topic == w.topic {
				blocked.Store(int64(keys))
			}
		}
	})
	w.await("the blocked key", func() bool { return blocked.Load() == 1 })
	require.NotEmpty(t, w.lines("inbox retention is shorter"))
	w.awaitReady(r)
	_, err := w.admin.DeleteTopic(t.Context(), w.topic)
	require.NoError(t, err)
	w.await("the gauge to be cleared", func() bool { return blocked.Load() == 0 })
	require.Empty(t, w.lines("topic does not exist"))
}

func TestPattern_NamesItsDeadLetterTopicWhilePaused(t *testing.T) {
	t.Parallel()
	w := small(t, 2, kfake.SeedTopics(1, "failed"))
	w.start(func(o *consumer.Options) { byPattern("^orders")(o); o.DeadLetterTopic = "failed" }).Pause()
	w.await("the start", func() bool { return w.committed(w.topic, 0) == 0 && w.committed(w.topic, 1) == 0 })
	require.Contains(t, w.awaitMetadata(0, "paused_at"), `"dead_letter_topic":"failed"`)
}

func TestPattern_ARecreatedTopicStopsAConsumerThatGoesByOffsets(t *testing.T) {
	t.Parallel()
	w := whole(t, servers[0], 1)
	r := w.recreateBetweenClients(func(o *consumer.Options) {
		byPattern("^" + w.topic + "$")(o)
		o.ID.Missing = inbox.IDFromPosition
	})
	w.awaitStop(r)
	require.ErrorContains(t, r.err, w.topic+" was recreated")
}

func TestPattern_SelectsTheEventsOfDrain(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	out, excluded := w.createOutbox(), orderEvent("2", time.Time{})
	excluded.AggregateType = "Payment"
	require.NoError(t, inTransaction(w.db, func(tx *sql.Tx) error { return out.Write(t.Context(), tx, orderEvent("1", time.Time{}), excluded) }))
	consumertest.Drain(t, consumer.New(w.options(byPattern("-events$", kgo.ConsumeExcludeTopics("^Payment")))), outbox.Options{})
	require.Equal(t, []string{"1"}, w.effects(""))
}

func TestPattern_ThatIsInvalidFailsRun(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	for _, subscribe := range []func(*consumer.Options){byPattern("("), byPattern("orders", kgo.ConsumeExcludeTopics("("))} {
		require.ErrorContains(t, consumer.New(w.options(subscribe)).Run(t.Context()), `"("`)
	}
}
