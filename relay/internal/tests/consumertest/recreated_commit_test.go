package consumertest

import (
	"context"
	"database/sql"
	"encoding/binary"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/relay/internal/tests/testtopic"
)

// requestGate delays a consumer's requests of one kind on their way to the broker, from when it is shut until open is closed.
type requestGate struct {
	kind          kmsg.Key
	shut, holding atomic.Bool
	open          chan struct{}
}

func (g *requestGate) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return gatedConn{conn, g}, nil
}

type gatedConn struct {
	net.Conn
	gate *requestGate
}

// Write relies on the client writing each request at once. A request starts with its length and its key.
func (c gatedConn) Write(request []byte) (int, error) {
	if c.gate.shut.Load() && kmsg.Key(binary.BigEndian.Uint16(request[4:])) == c.gate.kind {
		c.gate.holding.Store(true)
		<-c.gate.open
	}
	return c.Conn.Write(request)
}

// commitsByName makes any broker behave like an older one, which stores a late commit of an old topic for the new one.
func commitsByName() kgo.Opt {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.OffsetCommit.Int16(), 9)
	return kgo.MaxVersions(versions)
}

// requireNoSkipAfterLateCommit recreates the topic while a commit is on its way, and expects all events of both topics.
func (w *world) requireNoSkipAfterLateCommit(options []kgo.Opt, afterRecreation func()) {
	gate := &requestGate{kind: kmsg.OffsetCommit, open: make(chan struct{})}
	open := sync.OnceFunc(func() { close(gate.open) })
	defer open()
	r := w.start(func(o *consumer.Options) { o.Kafka = append(append(o.Kafka, options...), kgo.Dialer(gate.dial)) })
	w.await("the start", func() bool { return w.committed(w.topic, 0) == 0 })
	gate.shut.Store(true)
	w.produce(w.events(0, 0, 3, "a")...)
	w.awaitEffects(3)
	w.await("a commit of the old topic", gate.holding.Load)
	w.recreate(w.topic, 1)
	w.produce(w.events(0, 3, 5, "a")...)
	afterRecreation()
	open()
	w.await("the new topic", func() bool { return w.committed(w.topic, 0) == 5 })
	require.Equal(w.t, []string{"0", "1", "2", "3", "4", "5", "6", "7"}, w.effects("a"))
	w.awaitReady(r)
}

func TestConsumer_ALateCommitSkipsNothingOfARecreatedTopic(t *testing.T) {
	t.Parallel()
	cases := maps.Clone(protocols)
	// KIP-848 is left out here: it revokes a deleted topic's partitions, and a member resets only those that it owns.
	for _, name := range []string{"cooperative", "eager"} {
		cases[name+" with commits by name"] = append(slices.Clone(protocols[name]), commitsByName())
	}
	for name, options := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			whole(t, servers[0], 1).requireNoSkipAfterLateCommit(options, func() {})
		})
	}
}

// Each member rejoins when it notices the new topic, so a group is often rebalancing when another resets its offsets.
func TestConsumer_ResetsARecreatedTopicsOffsetDuringARebalance(t *testing.T) {
	t.Parallel()
	for _, refusal := range []*kerr.Error{kerr.RebalanceInProgress, kerr.IllegalGeneration, kerr.StaleMemberEpoch} {
		t.Run(refusal.Message, func(t *testing.T) {
			t.Parallel()
			w, refused := small(t, 1), atomic.Int32{}
			refuseReset := func(request kmsg.Request) (kmsg.Response, error, bool) {
				w.cluster.KeepControl()
				if request.(*kmsg.OffsetCommitRequest).Topics[0].Partitions[0].Offset != 0 || refused.Load() == 3 {
					return nil, nil, false
				}
				refused.Add(1)
				response := request.ResponseKind().(*kmsg.OffsetCommitResponse)
				response.Topics = []kmsg.OffsetCommitResponseTopic{
					{Topic: w.topic, Partitions: []kmsg.OffsetCommitResponseTopicPartition{{ErrorCode: refusal.Code}}},
				}
				return response, nil, true
			}
			w.requireNoSkipAfterLateCommit([]kgo.Opt{commitsByName()}, func() { w.cluster.ControlKey(kmsg.OffsetCommit.Int16(), refuseReset) })
			require.EqualValues(t, 3, refused.Load())
		})
	}
}

// The consumer keeps its client for as long as an event of the old topic waits, and commits to both topics meanwhile.
func TestConsumer_ARecreatedTopicLeavesTheOffsetsOfAnotherAlone(t *testing.T) {
	t.Parallel()
	for name, instance := range map[string]string{"dynamic member": "", "static member": "one"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := whole(t, servers[0], 1)
			other := w.topic + ".other"
			testtopic.Create(t, w.admin, other, 1, nil)
			t.Cleanup(func() { _, _ = w.admin.DeleteTopic(context.Background(), other) })
			produceToOther := func(id string) {
				event := w.event(0, id, "b", id)
				event.Topic = other
				w.produce(event)
			}
			w.start(func(o *consumer.Options) {
				o.Topics, o.InstanceID, o.SlowHandler, o.OnFailure = []string{w.topic, other}, instance, time.Second, consumer.Hold
				// A client that saw the topic missing could rejoin, which would take the waiting event away.
				o.Kafka = append(o.Kafka, kgo.MetadataMinAge(10*time.Second), kgo.MetadataMaxAge(time.Minute))
				o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
					if e.ID == "e-0-1" {
						return consumer.RetryAfter(0, nil)
					}
					return w.apply(ctx, tx, e)
				}
			})
			w.produce(w.events(0, 0, 2, "a")...)
			produceToOther("before")
			w.await("both offsets", func() bool { return w.committed(w.topic, 0) == 1 && w.committed(other, 0) == 1 })
			w.recreate(w.topic, 1)
			w.await("the start of the new topic", func() bool { return w.committed(w.topic, 0) == 0 })
			require.EqualValues(t, 1, w.committed(other, 0))
			produceToOther("after")
			w.await("the other topic's next offset", func() bool { return w.committed(other, 0) == 2 })
			require.Equal(t, []string{"before", "after"}, w.effects("b"))
		})
	}
}
