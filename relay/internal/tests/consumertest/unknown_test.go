package consumertest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/inbox/consumer/consumertest"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
)

// produceTypes writes one event of each type, all with one key.
func (w *world) produceTypes(types ...string) {
	records := w.events(0, 0, len(types), "a")
	for i, r := range records {
		r.Headers[1].Value = []byte(types[i])
	}
	w.produce(records...)
}

func (w *world) on(eventType string) consumer.Registration {
	return consumer.On(eventType, func(ctx context.Context, tx *sql.Tx, e consumer.Event, _ int) error { return w.apply(ctx, tx, e) })
}

func TestRetryUnknown_KeepsANewTypeForTheNextRelease(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	w.produceTypes("Paid", "Viewed", "Liked", "Refunded", "Paid")
	old := w.start(func(o *consumer.Options) {
		o.Retry, o.Handler = consumer.PatientRetry(), consumer.TypesOr(consumer.RetryUnknown, w.on("Paid"), consumer.Ignore("Viewed", "Liked"))
	})
	w.await("retries", func() bool { return len(w.lines("no handler", "Refunded")) > 1 })
	require.NoError(t, old.end())
	require.Equal(t, []string{"0"}, w.effects("a"))
	w.start(func(o *consumer.Options) {
		o.Handler = consumer.TypesOr(consumer.RetryUnknown, w.on("Paid"), w.on("Refunded"))
	})
	w.await("the end", func() bool { return w.committed(w.topic, 0) == 5 })
	require.Equal(t, []string{"0", "3", "4"}, w.effects("a"))
	require.Empty(t, w.read("g.dead"))
	require.Empty(t, w.lines("Viewed"))
}

func TestRetryUnknown_DeadLettersATypeThatNeverGetsAHandler(t *testing.T) {
	t.Parallel()
	for policy, attempts := range map[consumer.Unknown]string{consumer.RetryUnknown: "3", consumer.RefuseUnknown: "1"} {
		w := small(t, 1)
		w.produceTypes("Refunded")
		w.start(func(o *consumer.Options) { o.Handler = consumer.TypesOr(policy) })
		w.await("the end", func() bool { return w.committed(w.topic, 0) == 1 })
		require.Equal(t, attempts, header(w.read("g.dead")[0], consumer.HeaderAttempts))
		require.Zero(t, w.count("SELECT count(*) FROM inbox_events"))
	}
}

func TestIgnore_RefusesATypeThatHasAHandler(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	r := w.start(func(o *consumer.Options) {
		o.Handler = consumer.Types(w.on("Paid"), consumer.Ignore("Liked", "Liked", "Paid"))
	})
	w.awaitStop(r)
	require.ErrorContains(t, r.err, `"Paid" is registered twice`)
}

// countSkips runs a wrapped SkipUnknown handler, which fails once for the type Flaky.
func (w *world) countSkips(batch int, types ...string) map[string]int {
	w.produceTypes(types...)
	skips, route := map[string]int{}, consumer.TypesOr(consumer.SkipUnknown, w.on("Paid"), consumer.Ignore("Viewed", "Flaky"))
	r := w.start(func(o *consumer.Options) {
		o.Batch, o.Hooks.Skipped = batch, func(_, _, eventType string) { skips[eventType]++ }
		o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
			if e.Type == "Flaky" && e.Attempt == 1 {
				return errors.New("not yet")
			}
			return route(ctx, tx, e)
		}
	})
	w.await("the end", func() bool { return w.committed(w.topic, 0) == int64(len(types)) })
	require.NoError(w.t, r.end())
	require.Equal(w.t, len(types), w.count("SELECT count(*) FROM inbox_events"))
	return skips
}

func TestSkipUnknown_WarnsOnceForEachTypeAndCountsEachEvent(t *testing.T) {
	t.Parallel()
	for _, batch := range []int{1, 3} {
		w := small(t, 1)
		require.Equal(t, map[string]int{"Refunded": 2, "Liked": 1}, w.countSkips(batch, "Refunded", "Paid", "Flaky", "Refunded", "Viewed", "Liked"))
		require.Len(t, w.lines("level=WARN", "SkipUnknown"), 2)
		require.Len(t, w.lines("SkipUnknown", "event_type=Refunded", "event_id=e-0-0"), 1)
	}
}

func TestSkipUnknown_NamesALimitedNumberOfTypes(t *testing.T) {
	t.Parallel()
	w, types := small(t, 1), []string{}
	for n := range 150 {
		types = append(types, fmt.Sprint("T", n))
	}
	skips := w.countSkips(100, append(types, "T0")...)
	require.Equal(t, []int{101, 2, 50}, []int{len(skips), skips["T0"], skips["(other)"]})
	require.Len(t, w.lines("SkipUnknown"), 101)
	require.Equal(t, map[string]int{"(other)": 1}, small(t, 1).countSkips(1, "\xff"))
}

func TestDeliver_LogsASkippedType(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	c := consumer.New(w.options(func(o *consumer.Options) { o.Handler = consumer.TypesOr(consumer.SkipUnknown) }))
	require.NoError(t, consumertest.Deliver(t, c, placed{No: "1"}, placed{No: "2"}))
	require.Len(t, w.lines("level=WARN", "event_type=Placed"), 1)
}

// deadLetter has a consumer give the records up, and returns the function that replays all open dead letters.
func (w *world) deadLetter(records ...*kgo.Record) (replay func()) {
	w.produce(records...)
	r := w.start(func(o *consumer.Options) { o.Handler = returns(consumer.Permanent(errors.New("no"))) })
	w.await("dead letters", func() bool { return w.committed(w.topic, 0) == int64(len(records)) })
	require.NoError(w.t, r.end())
	topic, err := deadletters.New(clients{w}, deadletters.TopicOf(w.group))
	require.NoError(w.t, err)
	w.t.Cleanup(func() { topic.Close() })
	return func() {
		result, err := topic.Run(w.t.Context(), deadletters.Act{Do: deadletters.Replayed, By: "me"})
		require.NoError(w.t, err)
		require.Equal(w.t, len(records), result.Done)
	}
}

func TestReplay_FromATopicThatTheMemberDoesNotReadStaysParked(t *testing.T) {
	t.Parallel()
	w := small(t, 1, kfake.SeedTopics(1, "payments", "g.replay"))
	replay := w.deadLetter(w.events(0, 0, 3, "a", "b")...)
	other := w.start(func(o *consumer.Options) {
		o.Topics, o.Handler = []string{"payments"}, consumer.TypesOr(consumer.SkipUnknown)
	})
	replay()
	w.await("the replay", func() bool { return w.committed("g.replay", 0) >= 3 })
	require.NoError(t, other.end())
	require.Zero(t, w.count("SELECT count(*) FROM inbox_events"))
	require.Equal(t, 3, w.count("SELECT count(*) FROM inbox_parked"))
	require.Len(t, w.lines("event is dead", "does not read"), 2)

	w.start(nil)
	replay()
	w.awaitEffects(3)
	require.Equal(t, []string{"0", "2"}, w.effects("a"))
}

func TestReplay_KeepsTheTimeOfTheOriginalRecord(t *testing.T) {
	t.Parallel()
	w := small(t, 1, kfake.SeedTopics(1, "g.replay"))
	record, seen := w.event(0, "e", "a", "0"), make(chan time.Time, 1)
	record.Timestamp = time.UnixMilli(time.Now().Add(-time.Hour).UnixMilli())
	w.deadLetter(record)()
	w.start(func(o *consumer.Options) {
		o.Handler = func(_ context.Context, _ *sql.Tx, e consumer.Event) error { seen <- e.Time; return nil }
	})
	require.Equal(t, record.Timestamp, <-seen)
}
