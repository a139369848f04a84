package consumertest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/internal/base/replaytime"
	"github.com/postrider/postrider/internal/kafka/copytopic"
)

// replay sends letters to the replay topic, and waits until they have been read.
func (w *world) replay(letters ...*kgo.Record) {
	w.sendTo("g.replay", letters...)
	end := int64(len(w.read("g.replay")))
	w.await("the replay", func() bool { return w.committed("g.replay", 0) == end })
}

func (w *world) sendTo(topic string, letters ...*kgo.Record) {
	var records []*kgo.Record
	for _, l := range letters {
		records = append(records, &kgo.Record{Topic: topic, Key: l.Key, Value: l.Value, Headers: l.Headers})
	}
	w.produce(records...)
}

// refusing returns a handler that fails for good at the event with the id that it holds.
func (w *world) refusing(id string) (*atomic.Value, func(*consumer.Options)) {
	var refused atomic.Value
	refused.Store(id)
	return &refused, func(o *consumer.Options) {
		o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
			if e.ID == refused.Load() {
				return consumer.Permanent(errors.New("no"))
			}
			return w.apply(ctx, tx, e)
		}
	}
}

func TestReplay_FollowsTheOrderOfParkingAcrossPartitions(t *testing.T) {
	t.Parallel()
	onAll(t, func(t *testing.T, s server) {
		w := mixed(t, s, 2, kfake.SeedTopics(1, "g.replay"))
		refused, handler := w.refusing("a1")
		w.start(handler)
		w.produce(w.event(1, "other", "b", "b"), w.event(1, "a1", "a", "1"))
		w.await("the first letter", func() bool { return w.committed(w.topic, 1) == 2 })
		w.produce(w.event(0, "a2", "a", "2")) // The key has moved.
		w.await("the second letter", func() bool { return w.committed(w.topic, 0) == 1 })
		letters := w.read("g.dead")
		w.replay(letters...)
		require.Empty(t, w.effects("a"))
		refused.Store("")
		w.replay(letters...)
		require.Equal(t, []string{"1", "2"}, w.effects("a"))
	})
}

func TestReplay_ReadsAKeysOrderOnceForManyLetters(t *testing.T) {
	t.Parallel()
	w := mixed(t, servers[0], 1, kfake.SeedTopics(1, "g.replay"))
	db, seen := w.traced()
	refused, handler := w.refusing("e-0-0")
	w.start(func(o *consumer.Options) { handler(o); o.DB = db })
	w.consumeTo(0, 200)
	refused.Store("")
	w.replay(w.read("g.dead")...)
	require.Equal(t, numbers(200), w.effects("a"))
	require.Less(t, seen.count("ORDER BY parked_at")+seen.count("kafka_offset <"), 20)
}

func TestReplay_WithoutItsRowWaitsUntilARestoredDatabaseHasReadItsOriginal(t *testing.T) {
	t.Parallel()
	for _, topic := range []string{"g.replay", "g.retry"} {
		t.Run(topic, func(t *testing.T) {
			t.Parallel()
			copyWaitsForItsOriginal(t, topic)
		})
	}
}

func copyWaitsForItsOriginal(t *testing.T, topic string) {
	w := small(t, 1, kfake.SeedTopics(1, "g.replay", "g.retry"))
	_, handler := w.refusing("a2")
	r := w.start(handler)
	w.await("the position", func() bool { return w.count("SELECT COUNT(*) FROM inbox_watermarks") == 2 })
	restore := w.backUp()
	w.produce(w.event(0, "a1", "a", "1"), w.event(0, "a2", "a", "2"))
	w.await("the letter", func() bool { return w.committed(w.topic, 0) == 2 })
	require.NoError(t, r.end())
	restore()

	letter := w.read("g.dead")[0]
	keyless := w.event(0, "keyless", "", "k")
	keyless.Headers = append(keyless.Headers, kgo.RecordHeader{Key: consumer.HeaderTopic, Value: []byte(w.topic)})
	w.sendTo(topic, letter, keyless)
	var slow atomic.Bool
	slow.Store(true)
	w.start(func(o *consumer.Options) {
		if topic == "g.retry" {
			o.RetryTopics = []consumer.RetryTopic{{Topic: topic, Delay: time.Millisecond}}
		}
		o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
			if e.ID == "a1" && slow.Load() {
				return consumer.RetryAfter(0, nil)
			}
			return w.apply(ctx, tx, e)
		}
	})
	w.await("a decision", func() bool { return len(w.effects("")) > 0 && len(w.lines("a replay waits"))+len(w.effects("a")) > 0 })
	slow.Store(false)
	w.await("the replay", func() bool { return w.committed(topic, 0) == 2 && w.committed(w.topic, 0) == 2 })
	require.Equal(t, []string{"k", "1", "2"}, w.effects(""))
	require.Len(t, w.read("g.dead"), 1)
}

func TestHorizon_AnOldReplayFromTheOutboxParksNothing(t *testing.T) {
	t.Parallel()
	w := small(t, 1, kfake.SeedTopics(1, "g.replay"))
	long := time.Now().Add(-48 * time.Hour)
	w.exec("INSERT INTO inbox_horizon (consumer_group, horizon) VALUES ('g', '" + long.Add(24*time.Hour).UTC().Format("2006-01-02T15:04:05.000Z") + "')")
	replayed, redelivered := w.event(0, "replayed", "a", "old"), w.event(0, "redelivered", "b", "old")
	replayed.Headers = append(replayed.Headers, kgo.RecordHeader{Key: replaytime.Header, Value: []byte(long.UTC().Format(time.RFC3339))})
	redelivered.Timestamp = long
	w.produce(replayed, w.event(0, "a2", "a", "live"))
	w.start(nil)
	w.await("the end", func() bool { return w.committed(w.topic, 0) == 2 })
	w.replay(w.read("g.dead")...)
	w.produce(w.event(0, "a3", "a", "live"), redelivered, w.event(0, "b2", "b", "live"))
	w.await("the end", func() bool { return w.committed(w.topic, 0) == 5 })
	require.Equal(t, []string{"live", "live"}, w.effects("a"))
	require.Equal(t, []string{"b2", "redelivered"}, w.texts("SELECT event_id FROM inbox_parked ORDER BY 1"))
	var skipped []string
	for _, letter := range w.read("g.dead") {
		skipped = append(skipped, header(letter, copytopic.HeaderSkipped))
	}
	require.Equal(t, []string{"1", "1", "", ""}, skipped)
}

func TestBatches_GoOnBesideMoreParkedKeysThanAreRemembered(t *testing.T) {
	t.Parallel()
	onAll(t, func(t *testing.T, s server) {
		w := mixed(t, s, 1)
		rows := []string{"('g', 'keyless', 'orders', NULL, 0, 0)"}
		for i := range 10_001 {
			rows = append(rows, fmt.Sprintf("('g', 'p%[1]d', 'orders', 'p%[1]d', 0, 0)", i))
		}
		w.exec("INSERT INTO inbox_parked (consumer_group, event_id, topic, record_key, kafka_partition, kafka_offset) VALUES " + strings.Join(rows, ", "))
		w.produce(append([]*kgo.Record{w.event(0, "behind", "p10000", "no"), w.event(0, "keyless", "", "no")}, w.events(0, 0, 200, numbers(200)...)...)...)
		var calls atomic.Int32
		w.start(func(o *consumer.Options) {
			o.Handler, o.BatchHandler = nil, func(ctx context.Context, tx *sql.Tx, events []consumer.Event) (err error) {
				calls.Add(1)
				for _, e := range events {
					err = errors.Join(err, w.apply(ctx, tx, e))
				}
				return err
			}
		})
		w.await("the end", func() bool { return w.committed(w.topic, 0) == 202 })
		require.ElementsMatch(t, numbers(200), w.effects(""))
		require.Less(t, calls.Load(), int32(20))
	})
}
