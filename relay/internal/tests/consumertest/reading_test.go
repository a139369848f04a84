package consumertest

import (
	"bytes"
	"context"
	"net"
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

// spoiled breaks a byte of what a marked record says, as often as times has it.
type spoiled struct {
	net.Conn
	times *atomic.Int32
}

const mark = "MARK"

func (s spoiled) Read(p []byte) (int, error) {
	n, err := s.Conn.Read(p)
	if at := bytes.Index(p[:n], []byte(mark)); at >= 0 && s.times.Add(-1) >= 0 {
		p[at] = 'X'
	}
	return n, err
}

// spoil lets the batch of a marked record come broken so many times.
func spoil(o *consumer.Options, times int32) {
	var left atomic.Int32
	left.Store(times)
	o.Kafka = append(o.Kafka, kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := (&net.Dialer{}).DialContext(ctx, network, address)
		return spoiled{c, &left}, err
	}))
}

// TestConsumer_ABrokenBatchTakesNothingWithIt holds that events which came in one answer with a batch that cannot be read,
// and before it, are applied: the client does not ask for them again.
func TestConsumer_ABrokenBatchTakesNothingWithIt(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	w.produce(w.events(0, 0, 5, "a")...)
	w.produce(w.event(0, "e-0-5", "a", mark))
	w.produce(w.events(0, 6, 3, "a")...)
	r := w.start(func(o *consumer.Options) { spoil(o, 1) })
	w.await("end", func() bool { return w.committed(w.topic, 0) == 9 })
	require.Equal(t, []string{"0", "1", "2", "3", "4", mark, "6", "7", "8"}, w.effects("a"))
	require.Len(t, w.lines("fetch failed"), 1)
	require.NoError(t, r.Ready())
}

// TestConsumer_WhatCannotBeReadIsAskedForWithPauses holds that a partition that Kafka refuses costs neither a request after
// the other nor the others' events, that health says so, and that it is read once it can be.
func TestConsumer_WhatCannotBeReadIsAskedForWithPauses(t *testing.T) {
	t.Parallel()
	w := small(t, 2)
	w.produce(append(w.events(0, 0, 5, "a"), w.events(1, 0, 5, "b")...)...)
	refused := w.cluster.Fault(kfake.Fault{
		Keys: []kmsg.Key{kmsg.Fetch}, Topic: w.topic, Partitions: []int32{0}, Err: kerr.TopicAuthorizationFailed, Count: -1,
	})
	began := time.Now()
	r := w.start(func(o *consumer.Options) {
		o.Retry = consumer.Retry{Initial: 50 * time.Millisecond, Max: 50 * time.Millisecond}
	})
	require.NoError(t, refused.Wait(t.Context(), 41)) // two for a pause at most: the client may ask again before it begins
	require.Greater(t, time.Since(began), 20*40*time.Millisecond, "the shortest pauses")
	require.ErrorContains(t, r.Ready(), "fetch orders-0")
	w.await("the other partition", func() bool { return len(w.effects("b")) == 5 })
	refused.Remove()
	w.await("the partition", func() bool { return len(w.effects("a")) == 5 })
	require.NoError(t, r.Ready())
}

// TestConsumer_ReadyOnceItIsBackInTheGroup holds that health tells of a member that was thrown out until it is back.
func TestConsumer_ReadyOnceItIsBackInTheGroup(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	r := w.start(nil)
	w.await("a member", func() bool { return len(r.Status()) == 1 })
	w.throwOut()
	w.await("the log has it", func() bool { return len(w.lines("not a member of the group")) == 1 })
	w.produce(w.events(0, 0, 1, "a")...)
	w.await("back", func() bool { return w.committed(w.topic, 0) == 1 })
	require.NoError(t, r.Ready())
}
