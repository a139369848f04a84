//go:build synctests

package consumersim

import (
	"context"
	"database/sql"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/outbox"
)

func TestConsumer_StopsWhileKafkaIsSilent(t *testing.T) {
	for _, key := range []kmsg.Key{
		kmsg.ApiVersions, kmsg.Metadata, kmsg.FindCoordinator, kmsg.JoinGroup, kmsg.SyncGroup, kmsg.OffsetFetch,
		kmsg.ListOffsets, kmsg.Fetch, kmsg.OffsetCommit, kmsg.LeaveGroup, kmsg.ConsumerGroupHeartbeat,
	} {
		withoutFaults(t, key.Name(), func(w *world) {
			asked, release := w.holdRequests(key)
			defer release()
			var options []kgo.Opt
			if key == kmsg.ConsumerGroupHeartbeat {
				options = []kgo.Opt{kgo.ServerSideBalancer(), kgo.Balancers(kgo.StickyBalancer())}
			}
			stop := w.startConsumer(options...)
			if key == kmsg.LeaveGroup {
				w.await("the event is applied", w.drained)
			} else {
				require.False(w.t, sleepOr(time.Minute, asked), "the request was never sent")
			}
			limit := 2 * time.Second
			if key == kmsg.OffsetCommit {
				limit = 5 * time.Second
			}
			require.Less(w.t, stop(), limit)
		})
	}
	for name, dial := range map[string]func(context.Context) (net.Conn, error){
		"dial hangs": func(ctx context.Context) (net.Conn, error) { <-ctx.Done(); return nil, ctx.Err() },
		"broker only reads": func(context.Context) (net.Conn, error) {
			near, far := net.Pipe()
			go io.Copy(io.Discard, far)
			return near, nil
		},
		"broker does not read": func(context.Context) (net.Conn, error) {
			near, _ := net.Pipe()
			return near, nil
		},
	} {
		withoutFaults(t, name, func(w *world) {
			dialed := make(chan struct{})
			report := sync.OnceFunc(func() { close(dialed) })
			stop := w.startConsumer(kgo.Dialer(func(ctx context.Context, _, _ string) (net.Conn, error) {
				report()
				return dial(ctx)
			}))
			<-dialed
			require.Less(w.t, stop(), 2*time.Second)
		})
	}
}

// withoutFaults runs a subtest in virtual time, on a topic with one event.
func withoutFaults(t *testing.T, name string, f func(w *world)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		path := filepath.Join(t.TempDir(), "service.db")
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, scenario{partitions: 1}, path)
			defer w.close()
			event := &kgo.Record{Topic: topic, Key: []byte("a"), Headers: []kgo.RecordHeader{{Key: "event_id", Value: []byte("e")}}}
			require.NoError(t, w.client.ProduceSync(t.Context(), event).FirstErr())
			f(w)
		})
	})
}

// holdRequests leaves every request of one kind unanswered until release is called.
func (w *world) holdRequests(key kmsg.Key) (asked chan struct{}, release func()) {
	asked, open := make(chan struct{}), make(chan struct{})
	report := sync.OnceFunc(func() { close(asked) })
	w.cluster.ControlKey(key.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		w.cluster.KeepControl()
		report()
		w.cluster.SleepControl(func() { <-open })
		return nil, nil, false
	})
	return asked, func() {
		close(open)
		synctest.Wait() // The fake broker can deadlock if it is closed while held requests resume.
	}
}

// startConsumer keeps the default timeouts, so that a shutdown which waits for one of them is slow. stop returns how
// long the shutdown took.
func (w *world) startConsumer(options ...kgo.Opt) (stop func() time.Duration) {
	c := consumer.New(consumer.Options{
		Group: group, Topics: []string{topic}, DB: w.db, Dialect: outbox.SQLite,
		Handler: func(context.Context, *sql.Tx, consumer.Event) error { return nil },
		Kafka:   append([]kgo.Opt{kgo.SeedBrokers(seedAddress), kgo.Dialer(w.net.DialContext), kgo.DisableClientMetrics()}, options...),
		Logger:  slog.New(slog.NewTextHandler(w, nil)),
	})
	ctx, cancel := context.WithCancel(w.t.Context())
	done := make(chan error, 1)
	go func() { done <- c.Run(ctx) }()
	return func() time.Duration {
		began := time.Now()
		cancel()
		assert.NoError(w.t, <-done)
		return time.Since(began)
	}
}

func (w *world) await(what string, done func() bool) {
	w.t.Helper()
	for began := time.Now(); !done(); time.Sleep(100 * time.Millisecond) {
		require.Less(w.t, time.Since(began), time.Minute, "timed out waiting until %s", what)
	}
}
