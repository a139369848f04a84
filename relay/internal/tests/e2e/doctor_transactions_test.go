package e2e

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// openTransaction writes to partition 1 of a topic as another producer, and returns what aborts the transaction.
func (r *rig) openTransaction(topic string) (abort func()) {
	client := r.kafkaClient(kgo.TransactionalID(r.name+"-billing"), kgo.TransactionTimeout(10*time.Minute), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	abort = func() { _ = client.EndTransaction(context.Background(), kgo.TryAbort) }
	r.t.Cleanup(func() { abort(); client.Close() })
	require.NoError(r.t, client.BeginTransaction())
	require.NoError(r.t, client.ProduceSync(r.t.Context(), &kgo.Record{Topic: topic, Partition: 1}).FirstErr())
	return abort
}

func openTransactions(list []preflight.Finding) []preflight.Finding {
	return slices.DeleteFunc(list, func(f preflight.Finding) bool { return f.ID != "kafka.open-transaction" })
}

func TestDoctor_NamesTheKafkaTransactionThatHidesEvents(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.set("topic", r.name+"${aggregate_type}")
	r.createTopic(r.name+"Order", 2, nil)
	r.insert(1, 1)
	r.exec("UPDATE outbox_events SET status = 'SENT'")
	abort := r.openTransaction(r.name + "Order")

	report, _, code := r.diagnose("--max-age", "1s")
	found := openTransactions(report.Findings)
	require.Len(t, found, 1, "%+v", report)
	require.Equal(t, 3, code)
	require.Contains(t, found[0].Evidence.String(), fmt.Sprintf(`partition 1 of topic %[1]sOrder: transaction "%[1]s-billing"`, r.name))
	require.Contains(t, strings.Join(diagnosis.Strings(found[0].Fix), "\n"), "Kafka aborts it 10m0s after it began")

	abort()
	r.await("the finding to go", func() bool {
		report, _, _ := r.diagnose("--max-age", "1s")
		return len(openTransactions(report.Findings)) == 0
	})
}

func TestDoctor_NotesAKafkaTransactionInATopicThatOnlyFitsTheTemplate(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.set("topic", r.name+"${aggregate_type}")
	r.createTopic(r.name+"Order", 2, nil)
	r.openTransaction(r.name + "Order")
	report, _, code := r.diagnose("--max-age", "1s")
	require.Zero(t, code, "%+v", report)
	require.Len(t, openTransactions(report.Notes), 1, "%+v", report)
}

func TestTrace_NamesTheKafkaTransactionThatHidesTheRecord(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.openTransaction(r.name)
	r.insert(1, 1)
	r.ok("run", "--until-drained")
	_, stderr, code := r.run("trace", "e1")
	require.Equal(t, 5, code, stderr)
	require.Contains(t, stderr, fmt.Sprintf(`partition 1 of topic %[1]s: transaction "%[1]s-billing"`, r.name))

	report, _, code := r.diagnose()
	require.Zero(t, code, "it is younger than --max-age: %+v", report)
	require.Len(t, openTransactions(report.Notes), 1, "%+v", report)
}
