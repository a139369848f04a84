package consumertest

import (
	"context"
	"database/sql"
	"encoding/binary"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/relay/internal/tests/testtopic"
)

// commitGate delays a consumer's offset commits on their way to the broker, from when it is shut until open is closed.
type commitGate struct {
	shut, holding atomic.Bool
	open          chan struct{}
}

func (g *commitGate) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return gatedConn{conn, g}, nil
}

type gatedConn struct {
	net.Conn
	gate *commitGate
}

// Write relies on the client writing each request at once. A request starts with its length and its key.
func (c gatedConn) Write(request []byte) (int, error) {
	if c.gate.shut.Load() && kmsg.Key(binary.BigEndian.Uint16(request[4:])) == kmsg.OffsetCommit {
		c.gate.holding.Store(true)
		<-c.gate.open
	}
	return c.Conn.Write(request)
}

// Older brokers know a commit's topic only by name, so they store an offset of the old topic for the new one.
func TestConsumer_ALateCommitSkipsNothingOfARecreatedTopic(t *testing.T) {
	t.Parallel()
	byName := kversion.Stable()
	byName.SetMaxKeyVersion(kmsg.OffsetCommit.Int16(), 9)
	for protocol, options := range protocols {
		for name, versions := range map[string]*kversion.Versions{"commits by name": byName, "newest commits": kversion.Stable()} {
			t.Run(protocol+"/"+name, func(t *testing.T) {
				t.Parallel()
				w := whole(t, servers[0], 1)
				gate := &commitGate{open: make(chan struct{})}
				open := sync.OnceFunc(func() { close(gate.open) })
				defer open()
				r := w.start(func(o *consumer.Options) {
					o.Kafka = append(append(o.Kafka, options...), kgo.MaxVersions(versions), kgo.Dialer(gate.dial))
				})
				w.await("the start", func() bool { return w.committed(w.topic, 0) == 0 })
				gate.shut.Store(true)
				w.produce(w.events(0, 0, 3, "a")...)
				w.awaitEffects(3)
				w.await("a commit of the old topic", gate.holding.Load)
				w.recreate(w.topic, 1)
				w.produce(w.events(0, 3, 5, "a")...)
				open()
				w.await("the new topic", func() bool { return w.committed(w.topic, 0) == 5 })
				require.Equal(t, []string{"0", "1", "2", "3", "4", "5", "6", "7"}, w.effects("a"))
				w.awaitReady(r)
			})
		}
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
				// Fresh metadata would start a rebalance when the topic is deleted, which takes the waiting event away.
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
