package deadletters

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/relay/internal/tests/testtopic"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// seeds are Clients without properties.
type seeds string

func (seeds) TransactionTimeout() time.Duration { return 0 }

func (s seeds) Client(more ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(string(s)), kgo.DisableClientMetrics(),
		kgo.MetadataMinAge(50 * time.Millisecond), kgo.UnknownTopicRetries(40), kgo.RequestTimeoutOverhead(5 * time.Second)}, more...)...)
}

// rig is a dead-letter topic of the group that has the test's name.
type rig struct {
	*Topic
	group string
	c     *kgo.Client
	seeds seeds
	died  time.Duration // how many milliseconds apart, so that letters have an order by time
}

// brokers runs a test on an in-process Kafka and on a real broker.
func brokers(t *testing.T, test func(t *testing.T, at seeds)) {
	t.Helper()
	t.Run("in process", func(t *testing.T) {
		t.Parallel()
		test(t, inProcess(t))
	})
	t.Run("real", func(t *testing.T) {
		t.Parallel()
		test(t, realBroker(t))
	})
}

func realBroker(t *testing.T) seeds {
	t.Helper()
	addr := os.Getenv("POSTRIDER_TEST_KAFKA")
	if addr == "" {
		if os.Getenv("CI") == "true" {
			t.Fatal("POSTRIDER_TEST_KAFKA is not set, and CI must not skip")
		}
		t.Skip("set POSTRIDER_TEST_KAFKA to a broker's host:port (dev/servers up)")
	}
	return seeds(addr)
}

func inProcess(t *testing.T) seeds {
	t.Helper()
	c, err := kfake.NewCluster(kfake.NumBrokers(1))
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return seeds(c.ListenAddrs()[0])
}

func newRig(t *testing.T, at seeds, partitions int32) *rig {
	t.Helper()
	x := &rig{group: fmt.Sprintf("%s-%d", strings.ToLower(strings.NewReplacer("/", "-", "_", "-").Replace(t.Name())), time.Now().UnixNano()), seeds: at}
	var err error
	x.c, err = at.Client(kgo.RecordPartitioner(partitioner{}))
	require.NoError(t, err)
	t.Cleanup(x.c.Close)
	testtopic.Create(t, kadm.NewClient(x.c), TopicOf(x.group), partitions, nil)
	t.Cleanup(func() {
		_, _ = kadm.NewClient(x.c).DeleteTopics(context.Background(), TopicOf(x.group), x.group+replaySuffix, x.group+".orders")
	})
	x.Topic, err = New(at, TopicOf(x.group))
	require.NoError(t, err)
	t.Cleanup(x.Close)
	return x
}

// dead is a letter as a consumer writes it: the event id, the key, and more pairs of header and value.
func (x *rig) dead(t *testing.T, id, key string, more ...string) Position {
	t.Helper()
	x.died += time.Millisecond
	r := &kgo.Record{Topic: x.name, Value: []byte(`{"of":"` + id + `"}`), Timestamp: time.Now().Add(x.died - time.Second)}
	if key != "" {
		r.Key = []byte(key)
	}
	pairs := append([]string{"event_id", id, "event_type", "OrderCreated", "x", "kept", consumer.HeaderGroup, x.group, consumer.HeaderTopic, "orders", consumer.HeaderEventID, id,
		consumer.HeaderClass, "permanent", consumer.HeaderReason, "no such product", consumer.HeaderAttempts, "3",
		consumer.HeaderFirst, "2026-03-01T10:00:00Z", consumer.HeaderLast, "2026-03-01T10:00:05Z"}, more...)
	for i := 0; i < len(pairs); i += 2 {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: pairs[i], Value: []byte(pairs[i+1])})
	}
	require.NoError(t, x.c.ProduceSync(t.Context(), r).FirstErr())
	return Position{r.Partition, r.Offset}
}

// origin are the headers of a letter's place in its first topic.
func origin(partition, offset int) []string {
	return []string{consumer.HeaderPartition, fmt.Sprint(partition), consumer.HeaderOffset, fmt.Sprint(offset)}
}

func (x *rig) act(t *testing.T, act Act) Result {
	t.Helper()
	if act.By == "" {
		act.By = "ann"
	}
	res, err := x.Run(t.Context(), act)
	require.NoError(t, err)
	return res
}

// ids are the event ids of the open letters.
func (x *rig) ids(t *testing.T, f Filter) []string {
	t.Helper()
	letters, _, err := x.List(t.Context(), f, 1000)
	require.NoError(t, err)
	out := []string{}
	for i := range letters {
		out = append(out, letters[i].EventID)
	}
	return out
}

// committed are the committed records of a topic.
func committed(t *testing.T, x *rig, topic string) []*kgo.Record {
	t.Helper()
	r, err := newReader(t.Context(), x.c, topic)
	require.NoError(t, err)
	parts, err := r.Settled(t.Context())
	require.NoError(t, err)
	var recs []*kgo.Record
	for p := range int32(len(parts)) {
		require.NoError(t, r.Read(t.Context(), p, parts[p], func(rec *kgo.Record) error {
			recs = append(recs, alone(rec))
			return nil
		}))
	}
	return recs
}

// eventIDs are the ids of records, in their order.
func eventIDs(recs []*kgo.Record) []string {
	out := make([]string, len(recs))
	for i, r := range recs {
		out[i] = headers(r)["event_id"]
	}
	return out
}
