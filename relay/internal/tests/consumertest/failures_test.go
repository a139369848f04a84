package consumertest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/inbox/consumer"
)

// failing is a handler that has trouble with some events, by their ids, while broken says so.
type failing struct {
	*world
	mu    sync.Mutex
	trips map[string]int // by event id: how often it is still to fail; -1: for ever
	tries map[string]int
	times map[string][]time.Time
	err   error
}

func (f *failing) handle(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
	if err := f.apply(ctx, tx, e); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.tries == nil {
		f.tries, f.times = map[string]int{}, map[string][]time.Time{}
	}
	f.tries[e.ID]++
	f.times[e.ID] = append(f.times[e.ID], time.Now())
	if f.trips[e.ID] != 0 {
		f.trips[e.ID]--
		return f.err
	}
	return nil
}

func (f *failing) heal() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.trips = nil
}

func (f *failing) tried(id string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.tries[id]
}

// TestConsumer_HoldKeepsTheKeyWaiting holds the policy Hold: the key waits, others go on, the offset does
// not pass the held event, health says which event it is, and nothing is lost or doubled when it heals.
func TestConsumer_HoldKeepsTheKeyWaiting(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	w.produce(w.events(0, 0, 10, "a", "b")...)
	f := &failing{world: w, trips: map[string]int{"e-0-2": -1}, err: errors.New("no such account")}
	r := w.start(func(o *consumer.Options) { o.OnFailure, o.Handler = consumer.Hold, f.handle })
	w.await("held for long", func() bool { return f.tried("e-0-2") > 5 && len(w.effects("b")) == 5 })
	require.Equal(t, []string{"0"}, w.effects("a"))
	require.Equal(t, int64(2), w.committed(w.topic, 0))
	require.ErrorContains(t, r.Ready(), `"e-0-2" at orders-0 offset 2 is held`)
	f.heal()
	w.await("healed", func() bool { return w.committed(w.topic, 0) == 10 })
	require.NoError(t, r.Ready())
	require.Equal(t, []string{"0", "2", "4", "6", "8"}, w.effects("a"))
	require.Len(t, w.effects(""), 10)
	require.Empty(t, w.read("g.dead"))
}

// TestConsumer_SkipGoesOnWithTheKey holds the policy Skip.
func TestConsumer_SkipGoesOnWithTheKey(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	w.produce(w.events(0, 0, 6, "a")...)
	f := &failing{world: w, trips: map[string]int{"e-0-2": -1}, err: consumer.Permanent(errors.New("no such account"))}
	w.start(func(o *consumer.Options) { o.OnFailure, o.Handler = consumer.Skip, f.handle })
	w.await("end", func() bool { return w.committed(w.topic, 0) == 6 })
	require.Equal(t, []string{"0", "1", "3", "4", "5"}, w.effects("a"))
	require.Equal(t, 1, f.tried("e-0-2"), "a permanent failure is not tried again")
	require.Len(t, w.read("g.dead"), 1)
}

// TestConsumer_SkipForgetsWhatIsFree holds that with the policy Skip, too, no event costs a look at the table of parked ones for
// long after nothing of its key is parked any more.
func TestConsumer_SkipForgetsWhatIsFree(t *testing.T) {
	t.Parallel()
	w := mixed(t, servers[0], 1, kfake.SeedTopics(1, "g.replay"))
	db, seen := w.traced()
	w.produce(w.events(0, 0, 1, "a")...)
	f := &failing{world: w, trips: map[string]int{"e-0-0": 1}, err: consumer.Permanent(errors.New("no such account"))}
	w.start(func(o *consumer.Options) { o.DB, o.OnFailure, o.Handler = db, consumer.Skip, f.handle })
	w.await("dead", func() bool { return w.committed(w.topic, 0) == 1 })
	replayed := *w.read("g.dead")[0]
	replayed.Topic = "g.replay"
	w.produce(&replayed)
	w.await("replayed", func() bool { return w.committed("g.replay", 0) == 1 })
	n := 0
	w.await("an event without a look", func() bool {
		before := seen.count(`"inbox_parked" p WHERE consumer_group = $1 AND event_id = $2`)
		n++
		w.produce(w.events(0, n, 1, "a")...)
		w.await("a later one", func() bool { return w.committed(w.topic, 0) == int64(n+1) })
		return seen.count(`"inbox_parked" p WHERE consumer_group = $1 AND event_id = $2`) == before
	})
	require.Greater(t, n, 1)
}

// TestConsumer_RetryTopicsKeepTheKeysOrder holds that an event with passing trouble comes back from the
// retry topics, later events of its key behind it, while the partition goes on.
func TestConsumer_RetryTopicsKeepTheKeysOrder(t *testing.T) {
	t.Parallel()
	w := small(t, 1, kfake.SeedTopics(1, "g.retry.1", "g.retry.2"))
	w.produce(w.events(0, 0, 20, "a", "b")...)
	f := &failing{world: w, trips: map[string]int{"e-0-2": 7}, err: errors.New("not yet")} // 3 in place, 3 from the first topic, 1 from the second
	looked := make(chan struct{})
	r := w.start(func(o *consumer.Options) {
		o.Handler = f.handle
		// Not in the handler, whose transaction would keep the others from the database.
		o.Hooks.Start = func(ctx context.Context, e consumer.Event) (context.Context, func(error)) {
			if e.ID == "e-0-2" && f.tried(e.ID) == 7 { // about to succeed
				select {
				case <-looked:
				case <-ctx.Done():
				}
			}
			return ctx, func(error) {}
		}
		o.RetryTopics = []consumer.RetryTopic{{Delay: 100 * time.Millisecond}, {Delay: 200 * time.Millisecond}}
	})
	w.await("the partition goes on", func() bool { return w.committed(w.topic, 0) == 20 })
	require.NotContains(t, w.effects("a"), "2")
	close(looked)
	w.await("all have taken effect", func() bool { return len(w.effects("")) == 20 })
	for i, v := range w.effects("a") {
		require.Equal(t, strconv.Itoa(2*i), v, "order of the key")
	}
	require.Equal(t, 8, f.tried("e-0-2"))
	require.Greater(t, f.times["e-0-2"][3].Sub(f.times["e-0-2"][2]), 95*time.Millisecond, "the first topic's delay")
	require.Greater(t, f.times["e-0-2"][6].Sub(f.times["e-0-2"][5]), 195*time.Millisecond, "the second topic's delay")
	require.Equal(t, 0, w.count("SELECT COUNT(*) FROM inbox_parked"))
	require.Empty(t, w.read("g.dead"))
	waited := w.read("g.retry.2")[0]
	require.Equal(t, "6", header(waited, consumer.HeaderAttempts))
	require.Equal(t, "2", header(waited, consumer.HeaderOffset))
	require.NoError(t, r.Ready())
}

// TestConsumer_ReplayEndsTheParking holds that replayed events are applied in order, once, and free
// their key; a discarded one frees it without an effect.
func TestConsumer_ReplayEndsTheParking(t *testing.T) {
	t.Parallel()
	w := small(t, 1, kfake.SeedTopics(1, "g.replay"))
	w.produce(w.events(0, 0, 10, "a", "b")...)
	f := &failing{world: w, trips: map[string]int{"e-0-2": -1, "e-0-3": -1}, err: consumer.Permanent(errors.New("no such account"))}
	w.start(func(o *consumer.Options) { o.Handler = f.handle })
	w.await("parked", func() bool { return w.committed(w.topic, 0) == 10 })
	require.Equal(t, []string{"0"}, w.effects("a"))
	require.Equal(t, []string{"1"}, w.effects("b"))
	f.heal()
	var replayed []*kgo.Record
	for _, l := range w.read("g.dead") {
		r := &kgo.Record{Topic: "g.replay", Key: l.Key, Value: l.Value, Headers: append(l.Headers, kgo.RecordHeader{Key: consumer.HeaderReplayBy, Value: []byte("me")})}
		if header(l, "event_id") == "e-0-3" {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: consumer.HeaderReplayDiscard, Value: []byte("1")})
		}
		replayed = append(replayed, r)
	}
	w.produce(replayed...)
	w.produce(replayed...) // twice, by two people
	w.await("replayed", func() bool { return w.committed("g.replay", 0) == int64(2*len(replayed)) })
	require.Equal(t, []string{"0", "2", "4", "6", "8"}, w.effects("a"))
	require.Equal(t, []string{"1", "5", "7", "9"}, w.effects("b"))
	require.Equal(t, 0, w.count("SELECT COUNT(*) FROM inbox_parked"))
	w.produce(w.events(0, 10, 2, "a", "b")...)
	w.await("the keys are free", func() bool { return w.committed(w.topic, 0) == 12 })
	require.Len(t, w.effects("a"), 6)
	require.Len(t, w.effects("b"), 5)
}

// TestConsumer_AParkedKeyStaysParkedOverARestart holds that what is parked is known from the table.
func TestConsumer_AParkedKeyStaysParkedOverARestart(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	w.produce(w.events(0, 0, 4, "a")...)
	f := &failing{world: w, trips: map[string]int{"e-0-2": -1}, err: consumer.Permanent(errors.New("no such account"))}
	r := w.start(func(o *consumer.Options) { o.Handler = f.handle })
	w.await("parked", func() bool { return w.committed(w.topic, 0) == 4 })
	require.NoError(t, r.end())
	w.produce(w.events(0, 4, 3, "a", "b", "a")...)
	w.rewind(w.topic, 0, 2) // as if the last commits of offsets had been lost
	w.start(nil)
	w.await("end", func() bool { return w.committed(w.topic, 0) == 7 })
	require.Equal(t, []string{"0", "1"}, w.effects("a"))
	require.Equal(t, []string{"5"}, w.effects("b"))
	require.Len(t, w.read("g.dead"), 4, "what was parked before is not written again")
}

// TestCase_K08_PoisonIsSeenAndLosesNothing holds that bytes no handler can read, a handler that always
// fails and one that panics end as letters with the original bytes, and cost their neighbours nothing.
func TestCase_K08_PoisonIsSeenAndLosesNothing(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	poison := w.event(0, "p-1", "p", "")
	poison.Value = []byte{0xff, 0x00, 0x7b}
	nameless := w.event(0, "", "q", "x")
	w.produce(poison, w.event(0, "p-2", "r", `{"n":1}`), w.event(0, "p-3", "s", `{"n":2}`), nameless, w.event(0, "p-4", "t", `{"n":"text"}`), w.event(0, "p-5", "u", `{"n":5}`))
	type body struct{ N int }
	var dead sync.Map
	r := w.start(func(o *consumer.Options) {
		o.Hooks.DeadLettered = func(_, _ string, class consumer.Class) { dead.Store(class, true) }
		o.Handler = consumer.Types(consumer.On("Changed", func(ctx context.Context, tx *sql.Tx, e consumer.Event, b body) error {
			switch b.N {
			case 1:
				return errors.New("never")
			case 2:
				panic("out of cheese")
			}
			return w.apply(ctx, tx, e)
		}))
	})
	w.await("end", func() bool { return w.committed(w.topic, 0) == 6 })
	require.NoError(t, r.Ready())
	require.Equal(t, []string{`{"n":5}`}, w.effects(""))
	classes := map[string]string{}
	for _, l := range w.read("g.dead") {
		classes[string(l.Key)] = header(l, consumer.HeaderClass)
		if string(l.Key) == "p" {
			require.Equal(t, poison.Value, l.Value)
			require.Equal(t, "0", header(l, consumer.HeaderOffset))
		}
		if string(l.Key) == "q" {
			require.Equal(t, "orders:0:3", header(l, consumer.HeaderEventID), "what has no id is known by its place")
		}
		require.NotContains(t, header(l, consumer.HeaderReason), "text", "the payload stays out of the reason")
	}
	require.Equal(t, map[string]string{"p": "undecodable", "q": "no-id", "r": "retriable", "s": "panic", "t": "undecodable"}, classes)
	for _, class := range classes {
		_, told := dead.Load(consumer.Class(class))
		require.True(t, told, "the hook knows of %s", class)
	}
	require.Contains(t, w.log.String(), "out of cheese")
}

// TestCase_K08_UnwritableDeadLetters holds that an event whose letter cannot be written stays where it is:
// the offset does not pass it, its key waits, health says why; then it goes its way.
func TestCase_K08_UnwritableDeadLetters(t *testing.T) {
	t.Parallel()
	for _, code := range []*kerr.Error{kerr.TopicAuthorizationFailed, kerr.MessageTooLarge, kerr.UnknownTopicOrPartition} {
		t.Run(code.Message, func(t *testing.T) {
			t.Parallel()
			w := small(t, 1)
			w.produce(w.events(0, 0, 10, "a", "b")...)
			var mended atomic.Bool
			w.cluster.ControlKey(int16(kmsg.Produce), func(r kmsg.Request) (kmsg.Response, error, bool) {
				w.cluster.KeepControl()
				req := r.(*kmsg.ProduceRequest)
				if mended.Load() {
					return nil, nil, false
				}
				return refuse(req, code.Code), nil, true
			})
			f := &failing{world: w, trips: map[string]int{"e-0-2": -1}, err: consumer.Permanent(errors.New("no such account"))}
			r := w.start(func(o *consumer.Options) {
				o.Handler = f.handle
				o.Kafka = append(o.Kafka, kgo.UnknownTopicRetries(1))
			})
			w.await("health says why", func() bool { return strings.Contains(fmt.Sprint(r.Ready()), "g.dead") })
			w.await("other keys go on", func() bool { return len(w.effects("b")) == 5 })
			w.await("the offset comes to the event", func() bool { return w.committed(w.topic, 0) == 2 })
			require.Equal(t, 0, w.count("SELECT COUNT(*) FROM inbox_parked"))
			mended.Store(true)
			w.await("end", func() bool { return w.committed(w.topic, 0) == 10 })
			require.NoError(t, r.Ready())
			require.Len(t, w.read("g.dead"), 4)
			require.Equal(t, 1, f.tried("e-0-2"))
		})
	}
}

// TestConsumer_LettersWithoutAnAnswerHoldNoOthers holds that more letters than the client keeps, of a topic that takes none for
// now, leave the workers to the events of others; then they are written.
func TestConsumer_LettersWithoutAnAnswerHoldNoOthers(t *testing.T) {
	t.Parallel()
	w := small(t, 2)
	full := w.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Topic: "g.dead", Err: kerr.NotEnoughReplicas, Count: -1})
	const failing = 40
	for i := range failing {
		w.produce(w.events(0, i, 1, "k"+strconv.Itoa(i))...)
	}
	var calls atomic.Int32
	r := w.start(func(o *consumer.Options) {
		o.Concurrency, o.MaxConcurrency = 8, 8
		o.Kafka = append(o.Kafka, kgo.MaxBufferedRecords(8))
		o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
			if e.Partition == 0 {
				calls.Add(1)
				return consumer.Permanent(errors.New("no such account"))
			}
			return w.apply(ctx, tx, e)
		}
	})
	w.await("all have failed", func() bool { return calls.Load() == failing })
	w.produce(w.events(1, 0, 5, "z")...)
	w.await("the other partition", func() bool { return len(w.effects("z")) == 5 })
	require.ErrorContains(t, r.Ready(), "g.dead")
	full.Remove()
	w.await("end", func() bool { return w.committed(w.topic, 0) == failing })
	require.Len(t, w.read("g.dead"), failing)
}

// TestConsumer_LargeLetters holds that what its topic took can become a letter too, with the letter's headers, and that letters
// which are too large for a broker together go one by one.
func TestConsumer_LargeLetters(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	w.produce(w.event(0, "large", "a", strings.Repeat("x", 999_700))) // by the client's default no record may be larger
	w.produce(w.events(0, 1, 7, "b", "c", "d", "e", "f", "g", "h")...)
	var together atomic.Bool
	w.cluster.ControlKey(int16(kmsg.Produce), func(r kmsg.Request) (kmsg.Response, error, bool) {
		w.cluster.KeepControl()
		req := r.(*kmsg.ProduceRequest)
		var batch kmsg.RecordBatch
		if len(req.Topics) == 0 {
			return nil, nil, false
		}
		require.NoError(t, batch.ReadFrom(req.Topics[0].Partitions[0].Records))
		if batch.NumRecords == 1 {
			return nil, nil, false
		}
		together.Store(true)
		return refuse(req, kerr.MessageTooLarge.Code), nil, true
	})
	r := w.start(func(o *consumer.Options) {
		o.Kafka = append(o.Kafka, kgo.ProducerLinger(20*time.Millisecond)) // so that letters share a batch
		o.Concurrency = 8
		o.Handler = func(context.Context, *sql.Tx, consumer.Event) error {
			return consumer.Permanent(errors.New("no such account"))
		}
	})
	w.await("all are letters", func() bool { return w.committed(w.topic, 0) == 8 })
	require.True(t, together.Load())
	require.Len(t, w.read("g.dead"), 8)
	require.NoError(t, r.Ready())
}

// refuse answers a produce request with an error for each partition.
func refuse(req *kmsg.ProduceRequest, code int16) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.ProduceResponse)
	for _, t := range req.Topics {
		rt := kmsg.NewProduceResponseTopic()
		rt.Topic, rt.TopicID = t.Topic, t.TopicID
		for _, p := range t.Partitions {
			rp := kmsg.NewProduceResponseTopicPartition()
			rp.Partition, rp.ErrorCode = p.Partition, code
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp
}
