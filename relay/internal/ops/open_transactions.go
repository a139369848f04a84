package ops

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/relay/internal/kafka/topicread"
)

// describeTimeout bounds the requests that only add detail to an open transaction.
const describeTimeout = 5 * time.Second

// OpenTransaction is a Kafka transaction that keeps read_committed consumers from the rest of a partition.
type OpenTransaction struct {
	Topic     string
	Partition int32
	Offset    int64 // of its first record

	// The rest is unknown if a broker lacks the API or the user lacks the ACL.
	producer int64 // -1 if unknown
	id       string
	started  time.Time
	timeout  time.Duration

	watched time.Duration // how long it was seen to stay open
	broker  string        // any of the cluster, for the suggested command
}

// AwaitTransactions waits until everything that a topic holds now is committed or aborted, and returns its extents.
// If that takes longer than limit, it returns the transactions that stayed open, by partition.
func AwaitTransactions(ctx context.Context, admin *kadm.Client, topic *topicread.Reader, limit time.Duration) (map[int32]topicread.Extent, []OpenTransaction, error) {
	ends, err := admin.ListEndOffsets(ctx, topic.Topic)
	if err != nil {
		return nil, nil, fmt.Errorf("read the end offsets of topic %s: %w", topic.Topic, err)
	}
	wait, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	extents, err := topic.Settled(wait)
	if err == nil || wait.Err() == nil {
		return extents, nil, err
	}
	if extents, err = topic.Committed(ctx); err != nil {
		return nil, nil, err
	}
	describe, cancel := context.WithTimeout(ctx, TimeLimit(describeTimeout))
	defer cancel()
	var open []OpenTransaction
	for _, partition := range slices.Sorted(maps.Keys(extents)) {
		end, listed := ends.Lookup(topic.Topic, partition)
		if !listed || end.Err != nil {
			return nil, nil, fmt.Errorf("read the end offsets of topic %s: partition %d did not answer", topic.Topic, partition)
		}
		// A transaction that began during the wait starts at or after the earlier end.
		if stable := extents[partition].To; stable < end.Offset {
			t := OpenTransaction{Topic: topic.Topic, Partition: partition, Offset: stable, producer: -1, watched: limit, broker: anyBroker(describe, admin)}
			t.identify(describe, admin)
			open = append(open, t)
		}
	}
	return extents, open, nil
}

// identify asks the partition for the producer, which needs Read on the topic, and the coordinators for the
// transaction, which needs Describe on its id. Either answer is useful without the other.
func (t *OpenTransaction) identify(ctx context.Context, admin *kadm.Client) {
	var producerIDs []int64
	producers, _ := admin.DescribeProducers(ctx, kadm.TopicsSet{t.Topic: {t.Partition: {}}})
	producers.EachProducer(func(p kadm.DescribedProducer) {
		if p.CurrentTxnStartOffset == t.Offset {
			t.producer, producerIDs = p.ProducerID, []int64{p.ProducerID}
		}
	})
	listed, _ := admin.ListTransactions(ctx, producerIDs, []string{"Ongoing"})
	if len(listed) == 0 {
		return
	}
	described, _ := admin.DescribeTransactions(ctx, listed.TransactionalIDs()...)
	for _, d := range described.Sorted() {
		started := time.UnixMilli(d.StartTimestamp)
		if d.Err != nil || d.State != "Ongoing" || !d.Topics.Lookup(t.Topic, t.Partition) {
			continue
		}
		// Without the producer id, a newer transaction in the partition, such as the relay's, must not be blamed.
		if producerIDs != nil || time.Since(started) >= t.watched && (t.id == "" || started.Before(t.started)) {
			t.producer, t.id, t.started, t.timeout = d.ProducerID, d.TxnID, started, time.Duration(d.TimeoutMillis)*time.Millisecond
		}
	}
}

// OlderThan prefers the coordinator's start time to the records' timestamps, which a producer can backdate.
func (t OpenTransaction) OlderThan(ctx context.Context, admin *kadm.Client, age time.Duration) bool {
	if t.watched >= age {
		return true
	}
	if t.id != "" {
		return time.Since(t.started) > age
	}
	newer, _ := admin.ListOffsetsAfterMilli(ctx, max(0, time.Now().Add(-age).UnixMilli()), t.Topic)
	first, listed := newer.Lookup(t.Topic, t.Partition)
	return listed && first.Err == nil && first.Offset > t.Offset
}

// anyBroker returns "" if the cluster does not answer.
func anyBroker(ctx context.Context, admin *kadm.Client) string {
	brokers, _ := admin.ListBrokers(ctx)
	if len(brokers) == 0 {
		return ""
	}
	return net.JoinHostPort(brokers[0].Host, strconv.Itoa(int(brokers[0].Port)))
}

// String describes the transaction within its partition. The id is quoted, because any client can choose it.
func (t OpenTransaction) String() string {
	name, age := "a transaction", "over "+t.watched.String()
	if t.id != "" {
		name, age = fmt.Sprintf("transaction %.200q", t.id), max(t.watched, time.Since(t.started)).Round(time.Second).String()
	}
	if t.producer >= 0 {
		name += fmt.Sprintf(" of producer %d", t.producer)
	}
	return fmt.Sprintf("%s has been open for %s and hides the records from offset %d on from read_committed consumers", name, age, t.Offset)
}

// Place names the partition.
func (t OpenTransaction) Place() string {
	return fmt.Sprintf("partition %d of topic %s", t.Partition, t.Topic)
}

// Fix has one step per line. It does not offer an abort outright, which would break a live transaction's atomicity.
func (t OpenTransaction) Fix() diagnosis.Text {
	timeout := "after the producer's transaction.timeout.ms"
	if t.timeout > 0 {
		timeout = t.timeout.String() + " after it began"
	}
	fix := "have its producer commit or abort it, or wait: Kafka aborts it " + timeout + ", and the events behind it are then delivered\n"
	if t.id == "" {
		fix += "to see its id, run this again as a user with Read on the topic and Describe on all transactional ids (Kafka 3.0 or later)\n"
	}
	return diagnosis.Say(fix + "if it outlasts that timeout, abort it only if this lists it: ").
		Run(fmt.Sprintf("kafka-transactions.sh --bootstrap-server %s find-hanging --topic %s --partition %d", shellquote.Word(cmp.Or(t.broker, "BROKER")), t.Topic, t.Partition))
}
