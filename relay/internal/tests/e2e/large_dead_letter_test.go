package e2e

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/outbox"
)

func incompressible(size int) []byte {
	b := make([]byte, size)
	_, _ = rand.Read(b)
	return b
}

func TestDeadLetters_LargeRecordIsParkedAndReplayed(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.ownTable()
	source, retry := r.name+".source", r.name+".retry.1"
	t.Cleanup(func() {
		_, _ = r.admin.DeleteTopics(context.Background(), retry, r.name+".dead", r.name+".replay")
	})
	r.createTopic(source, 1, map[string]*string{"max.message.bytes": kadm.StringPtr("5000000")})
	record := &kgo.Record{Topic: source, Key: []byte("k"), Value: incompressible(4_999_850),
		Headers: []kgo.RecordHeader{{Key: "event_id", Value: []byte("large")}}}
	producer := r.kafkaClient(kgo.ProducerBatchMaxBytes(6<<20), kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer producer.Close()
	require.NoError(t, producer.ProduceSync(t.Context(), record).FirstErr())

	var fixed atomic.Bool
	var applied atomic.Int64
	c := consumer.New(consumer.Options{
		Group: r.name, Topics: []string{source}, DB: r.db, Dialect: outbox.Postgres,
		Kafka:        []kgo.Opt{kgo.SeedBrokers(r.brokers), kgo.MetadataMinAge(100 * time.Millisecond), kgo.MetadataMaxAge(500 * time.Millisecond)},
		CreateTopics: &consumer.CreateTopics{Partitions: 1, ReplicationFactor: -1},
		Retry:        consumer.Retry{Initial: 5 * time.Millisecond, Max: 50 * time.Millisecond},
		RetryTopics:  []consumer.RetryTopic{{Topic: retry, Delay: time.Millisecond}},
		Handler: func(_ context.Context, _ *sql.Tx, e consumer.Event) error {
			if !fixed.Load() {
				return errors.New("no such account")
			}
			applied.Store(int64(len(e.Payload)))
			return nil
		},
	})
	done := make(chan error, 1)
	go func() { done <- c.Run(t.Context()) }()
	t.Cleanup(func() { require.NoError(t, <-done) })
	r.awaitDeadLetterRecord()
	fixed.Store(true)
	r.ok("deadletters", "replay", "--group", r.name, "large")
	r.await("the replayed event", func() bool { return applied.Load() == int64(len(record.Value)) })
}

func TestDeadLetters_RelayCopiesAnOversizedEvent(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.insert(1, 1)
	r.exec("UPDATE outbox_events SET payload = ?", incompressible(2<<20))
	t.Cleanup(func() { _, _ = r.admin.DeleteTopics(context.Background(), r.name+".dead") })
	r.set("relay.retry.dead_letter_topic", r.name+".dead")
	r.set("relay.create_topics.partitions", "1")
	r.set("relay.create_topics.replication_factor", "-1")
	r.start("run")
	r.awaitCount("status = 'DEAD'", 1)
	require.Equal(t, 2<<20, len(r.awaitDeadLetterRecord().Value))
}

func (r *rig) awaitDeadLetterRecord() *kgo.Record {
	r.t.Helper()
	client := r.kafkaClient(kgo.ConsumeTopics(r.name+".dead"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.MetadataMinAge(100*time.Millisecond))
	defer client.Close()
	ctx, cancel := context.WithTimeout(r.t.Context(), waitLimit)
	defer cancel()
	for {
		if records := client.PollFetches(ctx).Records(); len(records) > 0 {
			return records[0]
		}
		require.NoError(r.t, ctx.Err(), "no dead-letter record")
	}
}
