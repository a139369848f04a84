package kafkatest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/tests/relaytest"
	"github.com/postrider/postrider/relay/internal/tests/testtopic"
)

// Cluster starts an in-process cluster, with one broker unless opts say otherwise.
func Cluster(t testing.TB, opts ...kfake.Opt) *kfake.Cluster {
	t.Helper()
	c, err := kfake.NewCluster(append([]kfake.Opt{kfake.NumBrokers(1)}, opts...)...)
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}

// RealBroker returns the address of the shared broker, or skips the test if there is none.
func RealBroker(t testing.TB) string {
	t.Helper()
	addr := os.Getenv("POSTRIDER_TEST_KAFKA")
	if addr == "" {
		if os.Getenv("CI") == "true" {
			t.Fatal("POSTRIDER_TEST_KAFKA is not set, and CI must not skip")
		}
		t.Skip("set POSTRIDER_TEST_KAFKA to a broker's host:port (dev/servers up)")
	}
	return addr
}

// EachBroker runs f in parallel on an in-process broker and on the real one.
func EachBroker(t *testing.T, f func(t *testing.T, seed string)) {
	t.Run("in process", func(t *testing.T) {
		t.Parallel()
		f(t, Cluster(t).ListenAddrs()[0])
	})
	t.Run("real", func(t *testing.T) {
		t.Parallel()
		f(t, RealBroker(t))
	})
}

// Properties returns client properties for a seed. more holds pairs of name and value.
func Properties(seed string, more ...string) map[string]string {
	props := map[string]string{"bootstrap.servers": seed}
	for i := 0; i < len(more); i += 2 {
		props[more[i]] = more[i+1]
	}
	return props
}

// ShortTimeouts are properties under which a client gives up soon.
var ShortTimeouts = []string{"request.timeout.ms", "1000", "socket.connection.setup.timeout.ms", "500", "retry.backoff.ms", "10", "retry.backoff.max.ms", "50"}

// Client returns a franz-go client that is closed with the test.
func Client(t testing.TB, seed string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	c, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(seed), kgo.DisableClientMetrics(), kgo.MetadataMinAge(50 * time.Millisecond),
		kgo.UnknownTopicRetries(-1)}, opts...)...) // A real broker may not know a new topic yet.
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}

// Admin wraps Client.
func Admin(t testing.TB, seed string) *kadm.Client { return kadm.NewClient(Client(t, seed)) }

var topicNumber atomic.Int64

// NewTopic creates a topic with a unique name.
func NewTopic(t testing.TB, seed string, partitions int32, configs map[string]string) string {
	t.Helper()
	name := UniqueName("sink-test")
	CreateTopic(t, seed, name, partitions, configs)
	return name
}

// CreateTopic creates a topic that is ready for use and is deleted with the test.
func CreateTopic(t testing.TB, seed, name string, partitions int32, configs map[string]string) {
	t.Helper()
	values := map[string]*string{}
	for k, v := range configs {
		values[k] = &v
	}
	testtopic.Create(t, Admin(t, seed), name, partitions, values)
	t.Cleanup(func() { _, _ = Admin(t, seed).DeleteTopics(context.Background(), name) })
}

// SetTopicConfig changes one setting of a topic. The broker may enforce it a moment later.
func SetTopicConfig(t testing.TB, seed, topic, key, value string) {
	t.Helper()
	adm := Admin(t, seed)
	resp, err := adm.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Op: kadm.SetConfig, Name: key, Value: &value}}, topic)
	require.NoError(t, err)
	require.NoError(t, resp[0].Err)
}

// DeleteRecords makes a partition start at an offset, as retention does.
func DeleteRecords(t testing.TB, seed, topic string, partition int32, start int64) {
	t.Helper()
	offsets := kadm.Offsets{}
	offsets.AddOffset(topic, partition, start, -1)
	deleted, err := Admin(t, seed).DeleteRecords(Context(t), offsets)
	require.NoError(t, err)
	require.NoError(t, deleted.Error())
}

// Stall answers Produce requests for a topic with NOT_ENOUGH_REPLICAS, which clients retry forever.
func Stall(c *kfake.Cluster, topic string) (resume func()) {
	return c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Topic: topic, Err: kerr.NotEnoughReplicas, Count: -1}).Remove
}

// Poison is the value that RejectPoison looks for.
const Poison = "POISON"

// RejectPoison rejects every batch that contains Poison, as a validating broker would. It counts Produce requests.
func RejectPoison(k *kfake.Cluster) (requests func() int) {
	count := make(chan int, 1)
	count <- 0
	k.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		count <- 1 + <-count
		preq := req.(*kmsg.ProduceRequest)
		bad := false
		for _, rt := range preq.Topics {
			for _, rp := range rt.Partitions {
				bad = bad || bytes.Contains(rp.Records, []byte(Poison))
			}
		}
		if !bad {
			return nil, nil, false
		}
		resp := preq.ResponseKind().(*kmsg.ProduceResponse)
		for _, rt := range preq.Topics {
			st := kmsg.NewProduceResponseTopic()
			st.Topic, st.TopicID = rt.Topic, rt.TopicID
			for _, rp := range rt.Partitions {
				sp := kmsg.NewProduceResponseTopicPartition()
				sp.Partition = rp.Partition
				sp.ErrorCode = kerr.InvalidRecord.Code
				if !bytes.Contains(rp.Records, []byte(Poison)) {
					sp.ErrorCode = kerr.NotLeaderForPartition.Code // The client retries this partition.
				}
				st.Partitions = append(st.Partitions, sp)
			}
			resp.Topics = append(resp.Topics, st)
		}
		return resp, nil, true
	})
	return func() int {
		n := <-count
		count <- n
		return n
	}
}

// UniqueName returns a topic name that no other test uses, even in another process.
func UniqueName(prefix string) string {
	return fmt.Sprintf("%s-%d-%d-%d", prefix, time.Now().UnixNano(), os.Getpid(), topicNumber.Add(1))
}

// AwaitSizeLimit waits until the broker enforces a lowered max.message.bytes. Its probes may reach the topic until then.
func AwaitSizeLimit(t testing.TB, seed, topic string, limit int) {
	t.Helper()
	client := Client(t, seed, kgo.ProducerBatchCompression(kgo.NoCompression()))
	Until(t, "the broker enforces the limit", func() bool {
		probe := &kgo.Record{Topic: topic, Key: []byte("probe"), Value: make([]byte, limit)}
		return errors.Is(client.ProduceSync(t.Context(), probe).FirstErr(), kerr.MessageTooLarge)
	})
}

// Harness returns the conformance suite's harness for a broker, apart from Open.
func Harness(seed string) relaytest.SinkHarness {
	return relaytest.SinkHarness{
		Topic: func(t *testing.T, partitions int32, maxBytes int) string {
			configs := map[string]string{}
			if maxBytes > 0 {
				configs["max.message.bytes"] = strconv.Itoa(maxBytes)
			}
			return NewTopic(t, seed, partitions, configs)
		},
		Read: func(t *testing.T, topic string) [][]relaytest.SinkRecord { return ReadAll(t, seed, topic) },
	}
}
