package consumertest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/inbox/consumer"
)

// TestCase_K01_OffsetStaysBelowARunningHandler holds that the group's offset is that of the oldest event
// that is not done, however many above it are; after a crash that event is handled and the others are
// known.
func TestCase_K01_OffsetStaysBelowARunningHandler(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, s server) { offsetStaysBelow(t, mixed(t, s, 1)) })
}

func offsetStaysBelow(t *testing.T, w *world) {
	keys := make([]string, 10)
	for i := range keys {
		keys[i] = fmt.Sprint("k", i)
	}
	w.produce(w.events(0, 0, 10, keys...)...)
	crash := make(chan struct{})
	r := w.start(func(o *consumer.Options) {
		o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
			if e.ID == "e-0-2" {
				select {
				case <-crash:
					return errors.New("killed")
				case <-ctx.Done():
					return ctx.Err()
				}
			}
			return w.apply(ctx, tx, e)
		}
		o.ShutdownTimeout = 50 * time.Millisecond
	})
	w.await("all others are done", func() bool { return len(w.effects("")) == 9 && w.committed(w.topic, 0) == 2 })
	require.NoError(t, r.end())
	require.Equal(t, int64(2), w.committed(w.topic, 0), "a stop cuts the handler off and commits no further")
	var results sync.Map
	w.start(func(o *consumer.Options) {
		o.Hooks.Handled = func(_, _ string, result consumer.Result, _ time.Duration) {
			n, _ := results.LoadOrStore(result, new(atomic.Int32))
			n.(*atomic.Int32).Add(1)
		}
	})
	w.await("end", func() bool { return w.committed(w.topic, 0) == 10 })
	require.Len(t, w.effects(""), 10)
	duplicates, _ := results.Load(consumer.ResultDuplicate)
	require.Equal(t, int32(7), duplicates.(*atomic.Int32).Load())
}

// TestCase_K02_CommitOfOffsetsFails holds that offsets which cannot be committed neither stop the work
// nor lose or double any of it.
func TestCase_K02_CommitOfOffsetsFails(t *testing.T) {
	t.Parallel()
	for _, code := range []*kerr.Error{kerr.UnknownMemberID, kerr.IllegalGeneration, kerr.NotCoordinator, kerr.GroupAuthorizationFailed} {
		t.Run(code.Message, func(t *testing.T) {
			t.Parallel()
			w := small(t, 1)
			w.produce(w.events(0, 0, 20, "a", "b")...)
			var mended atomic.Bool
			var refused atomic.Int32
			w.cluster.ControlKey(int16(kmsg.OffsetCommit), func(r kmsg.Request) (kmsg.Response, error, bool) {
				w.cluster.KeepControl()
				if mended.Load() {
					return nil, nil, false
				}
				refused.Add(1)
				req := r.(*kmsg.OffsetCommitRequest)
				resp := req.ResponseKind().(*kmsg.OffsetCommitResponse)
				for _, t := range req.Topics {
					rt := kmsg.NewOffsetCommitResponseTopic()
					rt.Topic, rt.TopicID = t.Topic, t.TopicID
					for _, p := range t.Partitions {
						rp := kmsg.NewOffsetCommitResponseTopicPartition()
						rp.Partition, rp.ErrorCode = p.Partition, code.Code
						rt.Partitions = append(rt.Partitions, rp)
					}
					resp.Topics = append(resp.Topics, rt)
				}
				return resp, nil, true
			})
			r := w.start(nil)
			w.await("the work goes on", func() bool { return len(w.effects("")) == 20 && refused.Load() > 1 })
			w.produce(w.events(0, 20, 20, "a", "b")...)
			w.await("and on", func() bool { return len(w.effects("")) == 40 })
			require.Equal(t, int64(-1), w.committed(w.topic, 0))
			w.await("health says so", func() bool { return r.Ready() != nil })
			mended.Store(true)
			w.await("offsets come with the next commit", func() bool { return w.committed(w.topic, 0) == 40 })
			w.await("health", func() bool { return r.Ready() == nil })
			require.Len(t, w.effects(""), 40)
		})
	}
}

// TestCase_K02_DatabaseAway holds that nothing is committed or skipped while the database is away, no
// attempt is used up, and everything is applied in order afterwards.
func TestCase_K02_DatabaseAway(t *testing.T) {
	t.Parallel()
	for _, batch := range []int{1, 50} {
		w := small(t, 1)
		w.produce(w.events(0, 0, 30, "a", "b", "c")...)
		door := w.behindADoor()
		var lag atomic.Int64
		r := w.start(func(o *consumer.Options) {
			o.DB, o.Batch = door.db, batch
			o.Hooks.Lag = func(_, topic string, _ int32, n int64) {
				if topic == w.topic {
					lag.Store(n)
				}
			}
		})
		w.await("start", func() bool { return w.committed(w.topic, 0) == 30 })
		door.shut.Store(true)
		w.produce(w.events(0, 30, 30, "a", "b", "c")...)
		w.await("health and lag say so", func() bool { return r.Ready() != nil && lag.Load() == 30 })
		require.ErrorContains(t, r.Ready(), "database")
		before := door.refused.Load() // a try of an event is refused four times at most: as it is, with new connections, to the ping
		w.await("more tries than the attempts in place of three keys", func() bool { return door.refused.Load() > before+4*3*3 })
		require.Equal(t, int64(30), w.committed(w.topic, 0))
		door.shut.Store(false)
		w.await("end", func() bool { return w.committed(w.topic, 0) == 60 && lag.Load() == 0 })
		w.await("health", func() bool { return r.Ready() == nil })
		require.Len(t, w.effects(""), 60)
		require.Empty(t, w.read("g.dead"))
		require.NoError(t, r.end())
	}
}

// TestCase_K05_OnlyWhatIsInTheDatabaseIsCommitted kills a consumer (its client is cut off without a
// word) in the middle of many polled records, and compares at any time: the group's offset is never above the
// oldest event without an effect.
func TestCase_K05_OnlyWhatIsInTheDatabaseIsCommitted(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	w.produce(w.events(0, 0, 500, "a", "b", "c", "d", "e", "f", "g")...)
	slow := func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
		time.Sleep(time.Millisecond)
		return w.apply(ctx, tx, e)
	}
	for life := 1; life <= 3; life++ {
		link := &cutter{}
		r := w.start(func(o *consumer.Options) {
			o.Handler, o.Concurrency = slow, 8
			o.Kafka = append(o.Kafka, kgo.Dialer(link.dial), kgo.SessionTimeout(300*time.Millisecond))
			o.ShutdownTimeout = time.Millisecond
		})
		target := 100 * life
		w.await("some of it", func() bool { w.offsetIsHonest(); return w.count("SELECT COUNT(*) FROM effects") >= target })
		link.cut() // what is applied from here on cannot be committed
		_ = r.end()
		w.offsetIsHonest()
	}
	w.start(nil)
	w.await("end", func() bool { w.offsetIsHonest(); return w.committed(w.topic, 0) == 500 })
	require.Len(t, w.effects(""), 500)
}

// offsetIsHonest compares the group's offset of partition 0 with the database.
func (w *world) offsetIsHonest() {
	w.t.Helper()
	offset := w.committed(w.topic, 0) // asked first: the database may only be further
	if offset < 0 {
		return
	}
	below := w.count(fmt.Sprintf("SELECT COUNT(*) FROM effects WHERE CAST(value AS DECIMAL) < %d", offset))
	require.EqualValues(w.t, offset, below, "offset %d is committed, and of the events below it %d are in the database", offset, below)
}

// TestCase_K06_LongHandlerKeepsTheGroup holds that a handler longer than the session and the rebalance
// timeout loses nothing: heartbeats go on, other partitions and other keys go on, the event is handled
// once, and the log names it with the setting.
func TestCase_K06_LongHandlerKeepsTheGroup(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, s server) { longHandler(t, mixed(t, s, 2)) })
}

func longHandler(t *testing.T, w *world) {
	w.produce(w.events(0, 0, 30, "a", "b")...)
	w.produce(w.events(1, 0, 30, "c", "d")...)
	var calls atomic.Int32
	change := func(o *consumer.Options) {
		o.Kafka = append(o.Kafka, kgo.SessionTimeout(400*time.Millisecond), kgo.HeartbeatInterval(50*time.Millisecond))
		o.SlowHandler = 100 * time.Millisecond
		o.RevokeTimeout = 100 * time.Millisecond
		o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
			if e.ID == "e-0-2" {
				calls.Add(1)
				select {
				case <-time.After(2 * time.Second):
				case <-ctx.Done():
					return ctx.Err()
				}
			}
			return w.apply(ctx, tx, e)
		}
	}
	r := w.start(change)
	w.await("the rest does not wait", func() bool {
		return len(w.effects("b")) == 15 && len(w.effects("c")) == 15 && len(w.effects("d")) == 15
	})
	require.Equal(t, []string{"0"}, w.effects("a"), "the long one is still at it")
	w.await("end", func() bool { return w.committed(w.topic, 0) == 30 && w.committed(w.topic, 1) == 30 })
	require.Equal(t, int32(1), calls.Load())
	require.Len(t, w.effects(""), 60)
	require.Len(t, r.Status(), 2, "nothing was lost on the way")
	require.Contains(t, w.log.String(), "slow handler")
	require.Contains(t, w.log.String(), "SlowHandler")
	require.NotContains(t, w.log.String(), "handler canceled")
}

// TestConsumer_AnErrorThatHidesTheDatabaseCostsNoAttempt holds that a handler's own error counts for the
// database's trouble while the database does not answer.
func TestConsumer_AnErrorThatHidesTheDatabaseCostsNoAttempt(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	w.produce(w.events(0, 0, 1, "a")...)
	door := w.behindADoor()
	var calls atomic.Int32
	w.start(func(o *consumer.Options) {
		o.DB, o.Retry.Attempts = door.db, 1
		o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
			if calls.Add(1) == 1 {
				door.shut.Store(true)
				time.AfterFunc(100*time.Millisecond, func() { door.shut.Store(false) })
				return errors.New("cannot book")
			}
			return w.apply(ctx, tx, e)
		}
	})
	w.await("end", func() bool { return w.committed(w.topic, 0) == 1 })
	require.Equal(t, []string{"0"}, w.effects("a"))
}
