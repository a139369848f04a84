package verify

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/payload/protect"
	"github.com/postrider/postrider/relay/internal/format"
	"github.com/postrider/postrider/relay/internal/kafka/facts"
	"github.com/postrider/postrider/relay/internal/kafka/topicread"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/record"
	"github.com/postrider/postrider/relay/internal/record/partitioner"
	"github.com/postrider/postrider/relay/internal/store"
)

// Rows carry the database's time and records the relay's.
const (
	clockSkew = int64(time.Minute / time.Millisecond)
	zoneSkew  = int64(26 * time.Hour / time.Millisecond) // created_at may have been written in another zone
)

var errStop = errors.New("stop reading")

// Checker reads events back from Kafka. It is not safe for concurrent use.
type Checker struct {
	cfg       *store.Target
	router    record.Router
	encoder   record.Encoder
	converter *format.Converter       // nil unless the record settings need one
	keys      *protect.EncryptionKeys // nil if none are configured
	client    *kgo.Client
	admin     *kadm.Client
	topics    map[string]*topic
	keyed     func(facts.Topic) int32

	registryErr error // once set, comparisons may have been wrong
}

// With calls use with a Checker, which has not contacted Kafka yet.
func With(ctx context.Context, cfg *store.Target, use func(*Checker) error) error {
	unvalidated := cfg.Config
	unvalidated.Catalog.Dir = "" // a schema may have changed since a row was sent
	enc, converter, err := format.New(ctx, &unvalidated, cfg.Cluster, nil)
	if err != nil {
		return err
	}
	protection, err := format.Protection(&cfg.Config)
	if err != nil {
		return err
	}
	client, err := cfg.Cluster.Client()
	if err != nil {
		return err
	}
	defer client.Close()
	return use(&Checker{cfg: cfg, router: cfg.Router(), encoder: enc, converter: converter, keys: protection.EncryptionKeys, client: client,
		admin: kadm.NewClient(client), topics: map[string]*topic{}, keyed: store.KeyPartitions(ctx, cfg)})
}

// topic is what is known about a topic. One that does not exist has no partitions.
type topic struct {
	*topicread.Reader
	partitionOf func(key []byte) int32 // as the relay chooses it
	compacted   bool
	retention   int64 // milliseconds
	configErr   error // matters only once a record is absent
	extents     map[int32]topicread.Extent
	oldest      map[int32]int64 // the time of a partition's first record, once looked up
	trimmed     bool            // Kafka has deleted records since settle.

	stampRetention time.Duration // see topicread.TimestampRetention
}

func (t *topic) exists() bool { return len(t.Leaders) > 0 }

func (c *Checker) topic(ctx context.Context, name string) (*topic, error) {
	if t := c.topics[name]; t != nil {
		return t, nil
	}
	reader, err := topicread.New(ctx, c.client, name)
	if err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
		return nil, kafkaError(ctx, name, err)
	}
	reader.Bytes = 256 << 10 // before decompression
	keyed := sync.OnceValue(func() int32 {
		return c.keyed(facts.Topic{Name: name, ID: reader.ID(), Partitions: int32(len(reader.Leaders))})
	})
	t := &topic{Reader: reader, partitionOf: func(key []byte) int32 { return partitioner.Name(c.cfg.Record.Partitioner).Of(key, keyed()) }}
	c.topics[name] = t
	if !t.exists() {
		return t, nil
	}
	described, err := c.admin.DescribeTopicConfigs(ctx, name)
	for _, resource := range described {
		err = errors.Join(err, resource.Err)
		t.stampRetention = topicread.TimestampRetention(resource.Configs)
		for _, setting := range resource.Configs {
			switch setting.Key {
			case "cleanup.policy":
				t.compacted = strings.Contains(setting.MaybeValue(), "compact")
			case "retention.ms":
				t.retention, _ = strconv.ParseInt(setting.MaybeValue(), 10, 64)
			}
		}
	}
	t.configErr = kafkaError(ctx, name, err)
	return t, nil
}

// place fills in the partition of a row without a receipt.
func (t *topic) place(e *entry, key []byte) {
	if e.At.Partition < 0 && key != nil && t.exists() {
		e.At.Partition = t.partitionOf(key)
	}
}

// settle fixes the offsets to read. It waits for open transactions, which hide the committed records behind them.
func (t *topic) settle(ctx context.Context, admin *kadm.Client, limit time.Duration) (err error) {
	if !t.exists() {
		return nil
	}
	var open []ops.OpenTransaction
	t.oldest, t.trimmed = map[int32]int64{}, false
	if t.extents, open, err = ops.AwaitTransactions(ctx, admin, t.Reader, limit); len(open) > 0 {
		return diagnosis.Conflict.New(open[0].Place(), open[0].String()).Then(open[0].Fix())
	}
	return kafkaError(ctx, t.Topic, err)
}

// read visits the committed records from a time on, in one partition or, given -1, in all.
func (c *Checker) read(ctx context.Context, t *topic, partition int32, since int64, visit func(*entry) error) error {
	if !t.exists() {
		return nil
	}
	starts, err := c.admin.ListOffsetsAfterMilli(ctx, max(0, since), t.Topic)
	if err = errors.Join(err, starts.Error()); err != nil {
		return kafkaError(ctx, t.Topic, err)
	}
	for p, extent := range t.extents {
		if partition >= 0 && p != partition {
			continue
		}
		extent.From = max(extent.From, starts[t.Topic][p].Offset)
		if err := t.Read(ctx, p, extent, func(r *kgo.Record) error { return visit(c.observed(r)) }); err != nil {
			return kafkaError(ctx, t.Topic, err)
		}
	}
	return t.noteDeletions(ctx)
}

// noteDeletions moves the extents' starts past what Kafka has deleted during a read. The read has skipped those records,
// so their rows would otherwise be missing, and a repair would publish them again.
func (t *topic) noteDeletions(ctx context.Context) error {
	now, err := t.Committed(ctx)
	for p, extent := range t.extents {
		if now[p].From > extent.From {
			t.extents[p], t.trimmed = topicread.Extent{From: now[p].From, To: extent.To}, true
		}
	}
	return kafkaError(ctx, t.Topic, err)
}

// expired reports whether retention can explain that a row has no record.
func (t *topic) expired(ctx context.Context, row *entry) (bool, error) {
	if row.At.Offset >= 0 {
		return row.At.Offset < t.extents[row.At.Partition].From, nil
	}
	for p, extent := range t.extents {
		if extent.From == 0 {
			continue
		}
		if t.retention > 0 && row.Time < time.Now().UnixMilli()-t.retention { // also if partitions were added since
			return true, nil
		}
		if row.At.Partition >= 0 && p != row.At.Partition {
			continue
		}
		if _, known := t.oldest[p]; !known {
			t.oldest[p] = time.Now().UnixMilli()
			err := t.Read(ctx, p, extent, func(r *kgo.Record) error {
				t.oldest[p] = r.Timestamp.UnixMilli()
				return errStop
			})
			if err != nil && !errors.Is(err, errStop) {
				return false, kafkaError(ctx, t.Topic, err)
			}
		}
		if row.Time <= t.oldest[p]+clockSkew {
			return true, nil
		}
	}
	return false, nil
}

func kafkaError(ctx context.Context, topic string, err error) error {
	if err == nil || ctx.Err() != nil || errors.Is(err, errStop) || diagnosis.As(err) != nil {
		return err
	}
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		return diagnosis.Permission.New("topic "+topic, "not authorized").Say("grant Read and DescribeConfigs on it")
	}
	return diagnosis.Unreachable.New("Kafka", err.Error()).Say("check the brokers and try again")
}
