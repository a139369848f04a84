package consumertest

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/inbox/consumer"
)

// TestConsumer_MissingTopics: what does not exist is named at the start, with the next step, long before an event needs it.
func TestConsumer_MissingTopics(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	w.refuseNewTopics()
	r := w.start(func(o *consumer.Options) {
		o.Topics = append(o.Topics, "nowhere")
		o.DeadLetterTopic = "grave"
	})
	w.await("both are named", func() bool {
		err := r.Ready()
		return err != nil && strings.Contains(err.Error(), "topic nowhere") && strings.Contains(err.Error(), "topic grave")
	})
	require.Regexp(t, `kafka-topics.sh --bootstrap-server \S+:\d+ --create --topic nowhere`, r.Ready().Error())
	require.ErrorContains(t, r.Ready(), "retention.ms=-1")
	w.produce(w.events(0, 0, 3, "a")...)
	w.await("what can be applied is", func() bool { return len(w.effects("a")) == 3 })
}

func (w *world) refuseNewTopics() {
	w.cluster.ControlKey(int16(kmsg.CreateTopics), func(r kmsg.Request) (kmsg.Response, error, bool) {
		w.cluster.KeepControl()
		response := r.ResponseKind().(*kmsg.CreateTopicsResponse)
		response.Topics = []kmsg.CreateTopicsResponseTopic{{Topic: r.(*kmsg.CreateTopicsRequest).Topics[0].Topic, ErrorCode: kerr.TopicAuthorizationFailed.Code}}
		return response, nil, true
	})
}

// TestConsumer_CreateTopics: the group's own topics are created by default, before an event needs them.
func TestConsumer_CreateTopics(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	w.produce(w.events(0, 0, 4, "a", "b")...)
	f := &failing{world: w, trips: map[string]int{"e-0-0": -1}, err: consumer.Permanent(errors.New("no such account"))}
	w.start(func(o *consumer.Options) {
		o.Handler, o.DeadLetterTopic = f.handle, "grave"
	})
	w.await("parked", func() bool { return w.committed(w.topic, 0) == 4 })
	require.Len(t, w.read("grave"), 2)
}

// TestConsumer_CreateTopicsSucceedsLater: a topic that could not be made at first is no trouble any more once it is.
func TestConsumer_CreateTopicsSucceedsLater(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	w.produce(w.events(0, 0, 1, "a")...)
	var allowed atomic.Bool
	w.cluster.ControlKey(int16(kmsg.CreateTopics), func(r kmsg.Request) (kmsg.Response, error, bool) {
		w.cluster.KeepControl()
		if allowed.Load() {
			return nil, nil, false
		}
		response := r.ResponseKind().(*kmsg.CreateTopicsResponse)
		for _, asked := range r.(*kmsg.CreateTopicsRequest).Topics {
			refused := kmsg.NewCreateTopicsResponseTopic()
			refused.Topic, refused.ErrorCode = asked.Topic, kerr.TopicAuthorizationFailed.Code
			response.Topics = append(response.Topics, refused)
		}
		return response, nil, true
	})
	f := &failing{world: w, trips: map[string]int{"e-0-0": 3}, err: errors.New("not yet")}
	r := w.start(func(o *consumer.Options) {
		o.Handler = f.handle
		o.RetryTopics = []consumer.RetryTopic{{Delay: time.Millisecond}}
		o.CreateTopics = &consumer.CreateTopics{Partitions: 1, ReplicationFactor: -1}
	})
	w.await("the refusal is told", func() bool { return strings.Contains(fmt.Sprint(r.Ready()), "create topic g.retry.1") })
	allowed.Store(true)
	w.await("it came back", func() bool { return len(w.effects("a")) == 1 })
	w.await("health", func() bool { return r.Ready() == nil })
}

// TestConsumer_TopicThatComesToBe: the client does not wait for its next look at the topics.
func TestConsumer_TopicThatComesToBe(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	var looks atomic.Int32
	w.cluster.ControlKey(int16(kmsg.Metadata), func(r kmsg.Request) (kmsg.Response, error, bool) {
		w.cluster.KeepControl()
		for _, asked := range r.(*kmsg.MetadataRequest).Topics {
			if asked.Topic != nil && *asked.Topic == "g.replay" { // the client's own looks have all that it reads
				looks.Add(1)
			}
		}
		return nil, nil, false
	})
	w.start(func(o *consumer.Options) {
		o.Topics = append(o.Topics, "later")
		o.Kafka = append(o.Kafka, kgo.MetadataMinAge(time.Hour), kgo.MetadataMaxAge(time.Hour))
	})
	w.await("the client takes the topic for missing", func() bool { return looks.Load() >= 8 })
	_, err := w.admin.CreateTopic(t.Context(), 1, 1, nil, "later")
	require.NoError(t, err)
	e := w.event(0, "e-later", "a", "0")
	e.Topic = "later"
	w.produceAnew(e)
	w.await("applied", func() bool { return len(w.effects("a")) == 1 })
}

// TestConsumer_NoKafka: a cluster that is not there is told, with the reason.
func TestConsumer_NoKafka(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	r := w.start(func(o *consumer.Options) { o.Kafka = []kgo.Opt{kgo.SeedBrokers("127.0.0.1:1")} })
	w.await("the reason is told", func() bool { return strings.Contains(fmt.Sprint(r.Ready()), "connection refused") })
}

// TestConsumer_GroupNamesTopics: a group whose topics no cluster takes is refused before anything runs.
func TestConsumer_GroupNamesTopics(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	o := w.options(func(o *consumer.Options) { o.Group = "orders/points" })
	require.ErrorContains(t, consumer.New(o).Run(t.Context()), `"orders/points.dead" is not a valid topic name for failed events`)
	o.DeadLetterTopic = "grave"
	require.ErrorContains(t, consumer.New(o).Run(t.Context()), `"orders/points.replay" is not a valid topic name for failed events`)
}

// TestConsumer_GroupThatHoldsHasNoTopics: the name of a topic that is never written is nobody's trouble.
func TestConsumer_GroupThatHoldsHasNoTopics(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	w.produce(w.events(0, 0, 1, "a")...)
	w.group = "orders/points"
	w.start(func(o *consumer.Options) { o.OnFailure = consumer.Hold })
	w.await("applied", func() bool { return w.committed(w.topic, 0) == 1 })
}
