package consumertest

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
)

// produceLarge writes events whose values compress about a thousand to one.
func (w *world) produceLarge(codec kgo.CompressionCodec, partition int32, events, size int) {
	client, value := w.newClient(kgo.ProducerBatchCompression(codec), kgo.ProducerBatchMaxBytes(500<<20), kgo.BrokerMaxWriteBytes(600<<20)), bytes.Repeat([]byte("x"), size)
	defer client.Close()
	for _, r := range w.events(partition, 0, events, fmt.Sprint("large", partition)) {
		r.Value = value
		require.NoError(w.t, client.ProduceSync(w.t.Context(), r).FirstErr())
	}
}

func (w *world) applyWithoutPayload(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
	e.Payload = nil
	return w.apply(ctx, tx, e)
}

// largestPoll notes the most bytes that the client has held unpacked.
type largestPoll struct{ held, most atomic.Int64 }

func (l *largestPoll) OnFetchRecordBuffered(r *kgo.Record) {
	l.most.Store(max(l.most.Load(), l.held.Add(int64(len(r.Value)))))
}

func (l *largestPoll) OnFetchRecordUnbuffered(r *kgo.Record, _ bool) {
	l.held.Add(-int64(len(r.Value)))
}

// These tests are not parallel, because of their memory.
func TestConsumer_UnpacksABacklogInParts(t *testing.T) {
	w, polls := whole(t, servers[0], 4), &largestPoll{}
	for p := range int32(4) {
		w.produceLarge(kgo.ZstdCompression(), p, 60, 800<<10)
	}
	w.start(func(o *consumer.Options) {
		o.Handler, o.Kafka = w.applyWithoutPayload, append(o.Kafka, kgo.WithHooks(polls))
	})
	w.awaitEffects(240)
	require.Less(t, polls.most.Load(), int64(66<<20))
	require.Empty(t, w.lines("level=ERROR"))
}

func TestConsumer_ABatchThatIsTooLargeStopsOnlyItsPartition(t *testing.T) {
	for _, codec := range []kgo.CompressionCodec{kgo.GzipCompression(), kgo.ZstdCompression()} {
		w := whole(t, servers[0], 2)
		w.produce(w.event(0, "first", "a", "0"))
		w.produceLarge(codec, 0, 1, 140<<20)
		r := w.start(nil)
		w.awaitUnready(r, w.topic+"-0: from offset 1: unable to decompress batch: a batch of records unpacks to more than 64 MiB")
		w.produce(w.event(1, "other", "b", "1"))
		w.awaitEffects(2)
		require.NoError(t, r.end())
	}
}

func TestConsumer_ALargeRecordBecomesADeadLetter(t *testing.T) {
	w := whole(t, servers[0], 1)
	w.produceLarge(kgo.GzipCompression(), 0, 1, 20<<20)
	w.start(func(o *consumer.Options) {
		o.Handler, o.DeadLetterTopic = returns(consumer.Permanent(errors.New("no"))), w.group+".created"
	})
	t.Cleanup(func() { _, _ = w.admin.DeleteTopic(context.Background(), w.group+".created") })
	w.await("the offset", func() bool { return w.committed(w.topic, 0) == 1 })
	require.Len(t, w.read(w.group + ".created")[0].Value, 20<<20)
}
