package consumertest

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/inbox/consumer"
)

// TestConsumer_StopsWhileKafkaIsSilent holds that a stop does not wait for answers that do not come, whatever the
// consumer is waiting for.
func TestConsumer_StopsWhileKafkaIsSilent(t *testing.T) {
	t.Parallel()
	for _, ask := range []kmsg.Key{
		kmsg.ApiVersions, kmsg.Metadata, kmsg.FindCoordinator, kmsg.JoinGroup, kmsg.SyncGroup, kmsg.OffsetFetch,
		kmsg.ListOffsets, kmsg.Fetch, kmsg.OffsetCommit, kmsg.LeaveGroup, kmsg.ConsumerGroupHeartbeat,
	} {
		t.Run(ask.Name(), func(t *testing.T) {
			t.Parallel()
			w := small(t, 1)
			w.produce(w.events(0, 0, 1, "a")...)
			silent := hold(w.cluster, ask.Int16())
			t.Cleanup(silent.release)
			r := w.start(func(o *consumer.Options) {
				if ask == kmsg.ConsumerGroupHeartbeat {
					o.Kafka = append(o.Kafka, kgo.ServerSideBalancer(), kgo.Balancers(kgo.StickyBalancer()))
				}
			})
			if ask == kmsg.LeaveGroup {
				w.await("applied", func() bool { return len(w.effects("a")) == 1 })
			} else {
				<-silent.asked
			}
			limit := 2 * time.Second
			if ask == kmsg.OffsetCommit {
				limit = 5 * time.Second
			}
			r.endsWithin(limit)
		})
	}
	for name, dial := range map[string]func(ctx context.Context, network, address string) (net.Conn, error){
		"dial":     func(ctx context.Context, _, _ string) (net.Conn, error) { <-ctx.Done(); return nil, ctx.Err() },
		"silence":  mute,
		"deafness": deaf,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := small(t, 1)
			dialled := make(chan struct{}, 1000)
			r := w.start(func(o *consumer.Options) {
				o.Kafka = append(o.Kafka, kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
					dialled <- struct{}{}
					return dial(ctx, network, address)
				}))
			})
			<-dialled
			r.endsWithin(2 * time.Second)
		})
	}
}

// TestConsumer_StopsWhileItWaitsForOthers holds that a consumer which stops while the group waits for a member that is
// gone does not wait with it, and is itself no one whom the group waits for.
func TestConsumer_StopsWhileItWaitsForOthers(t *testing.T) {
	t.Parallel()
	t.Run("in process", func(t *testing.T) {
		t.Parallel()
		waitsForOthers(t, small(t, 1))
	})
	t.Run("kafka", func(t *testing.T) {
		t.Parallel()
		waitsForOthers(t, whole(t, servers[0], 1))
	})
}

func waitsForOthers(t *testing.T, w *world) {
	w.produce(w.events(0, 0, 1, "a")...)
	link := &cutter{}
	patient := kgo.SessionTimeout(20 * time.Second)
	gone := w.start(func(o *consumer.Options) { o.Kafka = append(o.Kafka, kgo.Dialer(link.dial), patient) })
	w.await("applied", func() bool { return w.committed(w.topic, 0) == 1 })
	link.cut()
	_ = gone.end()
	require.Len(t, w.members(), 1, "its session goes on")

	r := w.start(func(o *consumer.Options) { o.Kafka = append(o.Kafka, patient) })
	w.await("it waits for the first", func() bool { return len(w.members()) == 2 })
	r.endsWithin(2 * time.Second)
	require.Len(t, w.members(), 1)
	require.Empty(t, r.Status())
}

// members are the ids of the group's members.
func (w *world) members() (ids []string) {
	w.t.Helper()
	groups, err := w.admin.DescribeGroups(w.t.Context(), w.group)
	require.NoError(w.t, err)
	for _, m := range groups[w.group].Members {
		ids = append(ids, m.MemberID)
	}
	return ids
}

// mute takes all that is written and answers nothing.
func mute(context.Context, string, string) (net.Conn, error) {
	near, far := net.Pipe()
	go func() {
		buffer := make([]byte, 1024)
		for {
			if _, err := far.Read(buffer); err != nil {
				return
			}
		}
	}()
	return near, nil
}

// deaf does not even take what is written.
func deaf(context.Context, string, string) (net.Conn, error) {
	near, _ := net.Pipe()
	return near, nil
}

func (r *running) endsWithin(limit time.Duration) {
	r.t.Helper()
	began := time.Now()
	require.NoError(r.t, r.end())
	require.Less(r.t, time.Since(began), limit)
}
