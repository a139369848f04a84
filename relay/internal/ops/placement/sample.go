package placement

import (
	"context"
	"crypto/sha256"
	"errors"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/kafka/cluster"
	"github.com/postrider/postrider/relay/internal/kafka/topicread"
	"github.com/postrider/postrider/relay/internal/record/partitioner"
)

// These bound the sample of one topic.
const (
	sampleRecords = 1000
	sampleOffsets = 20_000 // Markers, aborted records and records without a key count too.
	sampleBytes   = 16 << 20
	sampleFetch   = 64 << 10
)

var errSampleBytes = errors.New("its records are too large to sample every partition")

// keyedRecord keeps a digest, because a key would keep its whole batch in memory.
type keyedRecord struct {
	key  [sha256.Size]byte
	time time.Time
	fits []partitioner.Name // These would choose the partition that the record is in.
}

// sampleKeys returns the newest committed records that have a key. With an error, it returns those that it has read.
func sampleKeys(ctx context.Context, kafka *cluster.Access, topic Topic) (sample []keyedRecord, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	client, err := kafka.Client(kgo.WithContext(ctx), kgo.WithHooks(&byteLimit{cancel: cancel}))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	reader, err := topicread.New(ctx, client, topic.Name)
	if err != nil {
		return nil, err
	}
	reader.Bytes = sampleFetch
	unread, err := reader.Committed(ctx)
	if err != nil {
		return nil, err
	}
	// The partitions take turns and are read backwards, so that a limit cuts off the oldest records. A sample without
	// the newest could recommend a partitioner that is no longer in use.
	const firstStep, maxStep = 4, 256
	offsets := int64(0)
	for step, more := int64(firstStep), true; more; step = min(4*step, maxStep) {
		more = false
		for partition := range topic.Partitions {
			e := unread[partition]
			window := topicread.Extent{From: max(e.From, e.To-step), To: e.To}
			records, err := readKeys(ctx, reader, partition, window, topic.keyed)
			if errors.Is(err, errSampleBytes) && step > firstStep && len(sample) > 0 {
				return sample, nil
			} else if err != nil {
				return sample, err
			}
			sample = append(sample, records[max(0, len(sample)+len(records)-sampleRecords):]...)
			if offsets += window.To - window.From; offsets >= sampleOffsets || len(sample) == sampleRecords {
				return sample, nil
			}
			unread[partition], more = topicread.Extent{From: e.From, To: window.From}, more || e.From < window.From
		}
	}
	return sample, nil
}

func readKeys(ctx context.Context, reader *topicread.Reader, partition int32, window topicread.Extent, keyed int32) (records []keyedRecord, err error) {
	err = reader.Read(ctx, partition, window, func(r *kgo.Record) error {
		if len(r.Key) == 0 { // Some clients spread empty keys as they do null ones.
			return nil
		}
		record := keyedRecord{key: sha256.Sum256(r.Key), time: r.Timestamp}
		for _, name := range partitioner.All {
			if name.Of(r.Key, keyed) == partition {
				record.fits = append(record.fits, name)
			}
		}
		records = append(records, record)
		return nil
	})
	return records, err
}

// byteLimit counts responses, because they also hold records that the reader never returns.
type byteLimit struct {
	read   atomic.Int64
	cancel context.CancelCauseFunc
}

var _ kgo.HookBrokerRead = (*byteLimit)(nil)

func (l *byteLimit) OnBrokerRead(_ kgo.BrokerMetadata, _ int16, bytes int, _, _ time.Duration, _ error) {
	if l.read.Add(int64(bytes)) > sampleBytes {
		l.cancel(errSampleBytes)
	}
}
