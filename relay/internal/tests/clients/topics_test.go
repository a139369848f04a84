package clients

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

const marker = "-"

// These are the ids in the transactional topic. Its aborted transaction has what a relay's can have after a broker rejected e3:
// a later event that is sent again, and one that an operator then discards.
var (
	committed   = []string{"e1", "e2", "after-abort", "e3", "e4", "end"}
	withAborted = []string{"e1", "e2", "e4", "discarded", "after-abort", "e3", "e4", "end"}
)

// topics hold the same committed events, published with and without transactions.
type topics struct{ binary, brokers, exactlyOnce, atLeastOnce string }

func newTopics(t *testing.T) topics {
	brokers := kafkatest.RealBroker(t)
	binary := os.Getenv("POSTRIDER_TEST_BINARY")
	if binary == "" {
		binary = filepath.Join(t.TempDir(), "postrider")
		run(t, "go", "build", "-ldflags=-w", "-o", binary, "../../../cmd/postrider")
	}
	exactlyOnce, publish := newRelay(t, binary, brokers)
	publish("e1")
	publish("e2")
	abortThenCommit(t, brokers, exactlyOnce)
	publish("e3", "e4")
	publish("end")
	first := kafkatest.CommittedRecords(t, brokers, exactlyOnce)[0][0]
	require.True(t, first.Attrs.IsTransactional())
	require.Zero(t, first.Attrs.CompressionType(), "the page says that the relay does not compress by default")

	atLeastOnce, publish := newRelay(t, binary, brokers, "--set", "relay.delivery=at-least-once")
	publish(committed[:2]...)
	publish(committed[2:]...)
	return topics{binary, brokers, exactlyOnce, atLeastOnce}
}

// newRelay returns a new topic, and a function that writes events of one key and runs the relay until they are in it.
func newRelay(t *testing.T, binary, brokers string, flags ...string) (topic string, publish func(ids ...string)) {
	topic = kafkatest.NewTopic(t, brokers, 1, nil)
	name, file := kafkatest.GroupName(), filepath.Join(t.TempDir(), "outbox.db")
	db := openWithSchema(t, outbox.SQLite, "sqlite", file)
	admin := kafkatest.Admin(t, brokers)
	t.Cleanup(func() { admin.DeleteTopics(context.Background(), name+".postrider") })
	return topic, func(ids ...string) {
		for _, id := range ids {
			// The payload is repetitive because a producer skips compression that saves nothing.
			_, err := db.Exec(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, topic, payload)
				VALUES (?, 'Order', 'o-1', 'OrderCreated', ?, ?)`, id, topic, []byte(`"`+strings.Repeat("x", 2000)+`"`))
			require.NoError(t, err)
		}
		run(t, append([]string{binary, "run", "--until-drained", "--database-url", "sqlite:" + file, "--bootstrap-servers", brokers,
			"--set", "outbox.name=" + name, "--set", "http.listen=127.0.0.1:0"}, flags...)...)
	}
}

// abortThenCommit uses one producer for both transactions, because a client must stop hiding its records at the abort marker.
// No two of the records fit into a fetch of the usual 1 MiB, so a client must also get past a response with nothing to deliver.
func abortThenCommit(t *testing.T, brokers, topic string) {
	client := kafkatest.Client(t, brokers, kgo.TransactionalID(topic), kgo.ProducerBatchCompression(kgo.NoCompression()))
	transact := func(end kgo.TransactionEndTry, ids ...string) {
		require.NoError(t, client.BeginTransaction())
		for _, id := range ids {
			require.NoError(t, client.ProduceSync(t.Context(), &kgo.Record{
				Topic: topic, Key: []byte("o-1"), Value: make([]byte, 600_000), Headers: []kgo.RecordHeader{{Key: "event_id", Value: []byte(id)}},
			}).FirstErr())
		}
		require.NoError(t, client.EndTransaction(t.Context(), end))
	}
	transact(kgo.TryAbort, "e4", "discarded")
	transact(kgo.TryCommit, "after-abort")
}
