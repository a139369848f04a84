package consumertest

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/internal/position/offsetmeta"
)

const onlyAMark = `^postrider waiting={"position":\d+,"assigned":\d+,"topic_id":"[0-9a-f]{32}","dead_letter_topic":"g.dead"}$`

func (w *world) metadata(partition int32) string {
	offsets, _ := w.admin.FetchOffsets(w.t.Context(), w.group)
	o, _ := offsets.Lookup(w.topic, partition)
	return o.Metadata
}

// awaitMetadata returns the first metadata of a partition's offset that contains the text.
func (w *world) awaitMetadata(partition int32, text string) (found string) {
	w.t.Helper()
	w.await("metadata with "+text, func() bool { found = w.metadata(partition); return strings.Contains(found, text) })
	return found
}

// failKey runs a consumer that gives the events of the key "customer-7" to fail, until fixed is set.
func (w *world) failKey(fail consumer.Handler, change func(*consumer.Options)) (r *running, fixed *atomic.Bool) {
	fixed = new(atomic.Bool)
	return w.start(func(o *consumer.Options) {
		o.Retry.Attempts, o.SlowHandler = 1e6, time.Second
		o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
			if string(e.Key) == "customer-7" && !fixed.Load() {
				return fail(ctx, tx, e)
			}
			return w.apply(ctx, tx, e)
		}
		if change != nil {
			change(o)
		}
	}), fixed
}

func TestWait_ShowsInTheOffsetAndTheGaugeUntilItEnds(t *testing.T) {
	t.Parallel()
	for kind, fail := range map[string]consumer.Handler{
		"retriable":   returns(errors.New("secret")),
		"retry-after": returns(consumer.RetryAfter(100*time.Millisecond, errors.New("secret"))),
		"no-handler":  consumer.TypesOr(consumer.RetryUnknown),
		"panic":       func(context.Context, *sql.Tx, consumer.Event) error { panic("secret") },
		"database":    executes(`DO $$ BEGIN RAISE 'secret' USING ERRCODE = '55P03'; END $$`),
		"timeout":     executes(`DO $$ BEGIN RAISE 'secret' USING ERRCODE = '57014'; END $$`),
	} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			w := mixed(t, servers[0], 1)
			w.produce(w.events(0, 0, 6, "other", "customer-7")...)
			var blocked atomic.Int64
			_, fixed := w.failKey(fail, func(o *consumer.Options) {
				o.Batch, o.Hooks.Blocked = 4, func(_, _ string, keys int) { blocked.Store(int64(keys)) }
			})
			w.await("the other key", func() bool { return len(w.effects("other")) == 3 })
			w.await("the gauge", func() bool { return blocked.Load() == 1 })
			report := w.awaitMetadata(0, `"overdue":true,"kind":"`+kind)
			require.Regexp(t, `^postrider waiting=.*"offset":1,"since":"2.*"behind":2,.*"attempts":\d+,"next":"2.*"id":"e-0-1","type":"Changed"`, report)
			require.NotRegexp(t, "secret|customer-7", report)
			switch kind {
			case "panic":
				require.Regexp(t, `"class":"string","place":"waits_test.go:\d+"`, report)
			case "database", "timeout":
				require.Regexp(t, `"class":"\*\w+\.\w*Error"}`, report)
			default: // The type of errors.New says nothing.
				require.NotContains(t, report, `"class"`)
			}
			require.EqualValues(t, 1, w.committed(w.topic, 0))

			fixed.Store(true)
			require.Regexp(t, onlyAMark, w.awaitMetadata(0, `"g.dead"}`))
			w.await("the gauge", func() bool { return blocked.Load() == 0 })
			w.awaitEffects(6)
		})
	}
}

func TestWait_ForAHandlerThatHangsIsOverdueOnlyAfterSlowHandler(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	w.produce(w.event(0, "e", "customer-7", "0"))
	r, _ := w.failKey(func(ctx context.Context, _ *sql.Tx, _ consumer.Event) error { <-ctx.Done(); return ctx.Err() },
		func(o *consumer.Options) {
			o.SlowHandler, o.CommitInterval, o.ShutdownTimeout = time.Hour, time.Hour, time.Millisecond
		})
	w.awaitMetadata(0, `"kind":"running"`)
	time.Sleep(2 * time.Second)
	require.NotContains(t, w.metadata(0), "overdue")
	require.NoError(t, r.end())
	require.Regexp(t, onlyAMark, w.metadata(0), "a report must not outlast its consumer")
}

func TestWait_ForASlowBatchNamesOneEvent(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	w.produce(w.events(0, 0, 3, "customer-7", "b", "c")...)
	w.failKey(func(ctx context.Context, _ *sql.Tx, _ consumer.Event) error { <-ctx.Done(); return ctx.Err() },
		func(o *consumer.Options) { o.Batch, o.SlowHandler, o.ShutdownTimeout = 3, time.Hour, time.Millisecond })
	require.Contains(t, w.awaitMetadata(0, `"kind":"running"`), `"keys":1,`)
}

func TestWait_ForAReplayThatHangsNamesItsOriginalTopic(t *testing.T) {
	t.Parallel()
	w := small(t, 1, kfake.SeedTopics(1, "g.replay"))
	replay := w.deadLetter(w.event(0, "e", "customer-7", "0"))
	w.failKey(func(ctx context.Context, _ *sql.Tx, _ consumer.Event) error { <-ctx.Done(); return ctx.Err() },
		func(o *consumer.Options) { o.ShutdownTimeout = time.Millisecond })
	replay()
	var report string
	w.await("the report", func() bool {
		offsets, _ := w.admin.FetchOffsets(t.Context(), w.group)
		report = offsets["g.replay"][0].Metadata
		return strings.Contains(report, `"kind":"running"`)
	})
	require.Contains(t, report, `"origin":"`+w.topic+`"`)
}

func TestWait_ForAMissingDeadLetterTopicSaysSo(t *testing.T) {
	t.Parallel()
	w := small(t, 2)
	w.refuseNewTopics()
	w.produce(w.event(1, "e", "customer-7", "0"))
	w.failKey(returns(consumer.Permanent(errors.New("no"))), func(o *consumer.Options) { o.DeadLetterTopic = "absent" })
	require.Contains(t, w.awaitMetadata(1, `"kind":"forward"`), `"id":"e"`)
}

func TestWait_CostsNoCommitOnceEventsAreApplied(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	w.produce(w.events(0, 0, 3, "a")...)
	w.start(nil)
	w.await("the end", func() bool { return w.committed(w.topic, 0) == 3 })
	w.awaitMetadata(0, `"g.dead"}`)
	var commits atomic.Int64
	w.cluster.ControlKey(kmsg.OffsetCommit.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) { commits.Add(1); return nil, nil, false })
	time.Sleep(2 * time.Second)
	require.Zero(t, commits.Load())
}

func TestOffsets_NameACustomDeadLetterTopicEvenIfTheyDoNotMove(t *testing.T) {
	t.Parallel()
	for _, policy := range []consumer.OffsetLost{consumer.StopOnLoss, consumer.ContinueOnLoss} {
		w := small(t, 1, kfake.SeedTopics(1, "dlq"))
		w.rewind(w.topic, 0, 0) // Kafka's tools leave no metadata.
		w.start(func(o *consumer.Options) { o.DeadLetterTopic, o.OffsetLost = "dlq", policy })
		report, _ := offsetmeta.Decode(w.awaitMetadata(0, "dlq"))
		require.Equal(t, "dlq", report.DeadLetterTopic)
	}
}

func TestWait_IsNotReportedWhereThatWouldFailCommits(t *testing.T) {
	t.Parallel()
	for limit, left := range map[int]string{145: onlyAMark, 50: "^postrider dead-letter-topic=g.dead$"} {
		w := small(t, 1)
		w.cluster.ControlKey(kmsg.OffsetCommit.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
			w.cluster.KeepControl()
			topic, response := r.(*kmsg.OffsetCommitRequest).Topics[0], r.ResponseKind().(*kmsg.OffsetCommitResponse)
			response.Topics = []kmsg.OffsetCommitResponseTopic{{Topic: topic.Topic, TopicID: topic.TopicID,
				Partitions: []kmsg.OffsetCommitResponseTopicPartition{{ErrorCode: kerr.OffsetMetadataTooLarge.Code}}}}
			return response, nil, len(*topic.Partitions[0].Metadata) > limit
		})
		w.produce(w.events(0, 0, 2, "other", "customer-7")...)
		r, _ := w.failKey(returns(consumer.RetryAfter(time.Hour, nil)), func(o *consumer.Options) { o.CommitInterval = time.Second })
		w.await("the warning", func() bool { return len(w.lines("will not see why events wait", "offset.metadata.max.bytes")) == 1 })
		w.await("the offset", func() bool { return w.committed(w.topic, 0) == 1 })
		require.Regexp(t, left, w.metadata(0))
		require.NoError(t, r.Ready())
	}
}

func TestRetryAfter_WarnsOnlyOfALongWait(t *testing.T) {
	t.Parallel()
	for delay, warnings := range map[time.Duration]int{time.Hour: 1, 20 * time.Second: 0} {
		w, tried := small(t, 1), make(chan struct{}, 100)
		w.produce(w.event(0, "e", "customer-7", "0"))
		r, _ := w.failKey(returns(consumer.RetryAfter(delay, errors.New("no account yet"))), func(o *consumer.Options) {
			o.SlowHandler, o.Hooks.Handled = 0, func(string, string, consumer.Result, time.Duration) { tried <- struct{}{} }
		})
		<-tried
		require.NoError(t, r.end())
		require.Len(t, w.lines("level=WARN", "event_id=e ", "no account yet"), warnings)
	}
}

func TestJoin_BesideAnotherAssignorWorksOrNamesTheOption(t *testing.T) {
	t.Parallel()
	beside := func(balancers ...kgo.GroupBalancer) *world {
		w, joined := whole(t, servers[0], 2), atomic.Bool{}
		w.newClient(kgo.ConsumerGroup(w.group), kgo.ConsumeTopics(w.topic), kgo.Balancers(balancers...),
			kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { joined.Store(true) }))
		w.await("the old member", joined.Load)
		return w
	}
	w := beside(kgo.RangeBalancer(), kgo.RoundRobinBalancer()) // These are librdkafka's.
	r := w.start(nil)
	w.await("the new member", func() bool { return r.Ready() == nil })

	w = beside(kgo.RoundRobinBalancer())
	r = w.start(nil)
	w.await("the refusal", func() bool { return len(w.lines("INCONSISTENT_GROUP_PROTOCOL")) > 0 })
	require.ErrorContains(t, r.Ready(), "kgo.Balancers")
}
