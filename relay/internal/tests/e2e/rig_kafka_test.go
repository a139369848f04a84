package e2e

import (
	"context"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/tests/testtopic"
)

func (r *rig) kafkaClient(opts ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(strings.Split(r.brokers, ",")...),
		kgo.MetadataMinAge(100*time.Millisecond))...)
	require.NoError(r.t, err)
	return client
}

func (r *rig) connectKafka() {
	const partitions = 3
	r.admin = kadm.NewClient(r.kafkaClient())
	r.t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		defer cancel()
		r.admin.DeleteTopics(ctx, r.name+".postrider", r.name+".console.postrider")
		r.admin.DeleteGroup(ctx, r.name+".postrider")
		r.admin.Close()
	})
	r.createTopic(r.name, partitions, nil)
}

// createTopic creates a topic that is ready for use and is deleted with the test.
func (r *rig) createTopic(name string, partitions int32, configs map[string]*string) {
	r.t.Helper()
	testtopic.Create(r.t, r.admin, name, partitions, configs)
	r.t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		defer cancel()
		_, _ = r.admin.DeleteTopics(ctx, name)
	})
}

// records returns what a read_committed consumer sees in the topic. It waits for open transactions to end.
func (r *rig) records() []*kgo.Record {
	r.t.Helper()
	return r.recordsIn(r.name)
}

func (r *rig) recordsIn(topic string) (records []*kgo.Record) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), waitLimit)
	defer cancel()
	ends, err := r.admin.ListEndOffsets(ctx, topic)
	require.NoError(r.t, err)
	require.NoError(r.t, ends.Error())
	unread := map[int32]int64{}
	ends.Each(func(o kadm.ListedOffset) {
		if o.Offset > 0 {
			unread[o.Partition] = o.Offset - 1
		}
	})
	client := r.kafkaClient(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords(), kgo.FetchMaxWait(100*time.Millisecond))
	defer client.Close()
	for len(unread) > 0 {
		fetches := client.PollFetches(ctx)
		require.NoError(r.t, fetches.Err())
		for _, record := range fetches.Records() {
			if !record.Attrs.IsControl() {
				records = append(records, record)
			}
			if record.Offset >= unread[record.Partition] {
				delete(unread, record.Partition)
			}
		}
	}
	return records
}

// published returns the event ids in the topic by key, in order, to compare with the result of insert.
func (r *rig) published() map[string][]string {
	r.t.Helper()
	return idsByKey(r.records())
}

func idsByKey(records []*kgo.Record) map[string][]string {
	ids := map[string][]string{}
	for _, record := range records {
		ids[string(record.Key)] = append(ids[string(record.Key)], header(record, "event_id"))
	}
	return ids
}

func header(record *kgo.Record, name string) string {
	for _, h := range record.Headers {
		if h.Key == name {
			return string(h.Value)
		}
	}
	return ""
}
