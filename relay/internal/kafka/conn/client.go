package conn

import (
	"context"
	"log/slog"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// ClientOptions returns the options of a client with an idempotent producer, which retries until a broker accepts or
// rejects a record.
func (c *Conn) ClientOptions(more ...kgo.Opt) []kgo.Opt {
	return slices.Concat([]kgo.Opt{
		kgo.SeedBrokers(c.Network.Seeds()...),
		kgo.SoftwareNameAndVersion("postrider", "1"),
		kgo.WithLogger(clientLog{c.Log}),
		kgo.WithHooks(&c.connectErrors, c.Network, &c.throttle, &c.produces),
		kgo.Dialer(c.dial),

		kgo.RequiredAcks(kgo.AllISRAcks()),
		kgo.RecordRetries(math.MaxInt),
		kgo.RecordDeliveryTimeout(0),
		kgo.UnknownTopicRetries(4),
		kgo.RecordPartitioner(byPlacer{}),
		// Records wait for Flush. The linger applies only while the client is still learning a topic's partitions.
		kgo.ProducerLinger(20 * time.Millisecond),
		kgo.MaxBufferedRecords(math.MaxInt32),
		kgo.MetadataMinAge(250 * time.Millisecond),
	}, c.Config.ClientOptions(), more)
}

var canceled = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()

// Flush sends the records that a client has buffered, without waiting for the responses.
func Flush(client *kgo.Client) { _ = client.Flush(canceled) }

// A Placer is the context of a record whose sender decides, at the last moment, whether it may join a batch. The library
// calls it under the lock that adds records to batches.
type Placer interface {
	// Place returns the record's partition, or -1 to fail the record without sending it. newBatch means that the record
	// does not fit the partition's open batch.
	Place(partitions int, newBatch bool) int
}

// byPlacer leaves the choice to each record's Placer.
type byPlacer struct{}

func (byPlacer) ForTopic(string) kgo.TopicPartitioner { return &topicPartitioner{} }

type topicPartitioner struct{ newBatch bool }

var _ kgo.TopicPartitionerOnNewBatch = (*topicPartitioner)(nil)

// RequiresConsistency is always true, because a key's partition must not depend on which leaders are available.
func (*topicPartitioner) RequiresConsistency(*kgo.Record) bool { return true }

// OnNewBatch is called when a record does not fit the open batch. Partition is then called for that record again.
func (p *topicPartitioner) OnNewBatch() { p.newBatch = true }

func (p *topicPartitioner) Partition(r *kgo.Record, partitions int) int {
	newBatch := p.newBatch
	p.newBatch = false
	return r.Context.(Placer).Place(partitions, newBatch)
}

// clientLog passes on the library's warnings at debug level, because the relay reports those that matter itself.
type clientLog struct{ log *slog.Logger }

func (l clientLog) Level() kgo.LogLevel {
	if l.log.Enabled(context.Background(), slog.LevelDebug) {
		return kgo.LogLevelWarn
	}
	return kgo.LogLevelNone
}

func (l clientLog) Log(_ kgo.LogLevel, msg string, keyvals ...any) {
	l.log.Debug("kafka client: "+msg, keyvals...)
}
