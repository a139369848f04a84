package doctor

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/store"
)

func init() { ops.MinTimeLimit = 2 * time.Minute }

// openTransaction is a cluster in which a producer has a transaction open in partition 1 of "orders".
type openTransaction struct {
	*testing.T
	cluster  *kfake.Cluster
	producer *kgo.Client
	doctor   *doctor // its user may only describe the topic
}

func newOpenTransaction(t *testing.T, recordTime time.Time, opts ...kfake.Opt) openTransaction {
	t.Parallel()
	cluster, err := kfake.NewCluster(append(opts, kfake.NumBrokers(1), kfake.SeedTopics(2, "orders"), kfake.EnableSASL(), kfake.EnableACLs(),
		kfake.Superuser("PLAIN", "admin", "admin"), kfake.User("PLAIN", "relay", "relay"))...)
	require.NoError(t, err)
	t.Cleanup(cluster.Close)
	producer, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.SASL(plain.Auth{User: "admin", Pass: "admin"}.AsMechanism()),
		kgo.TransactionalID("billing\x1b[2J"), kgo.TransactionTimeout(10*time.Minute), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	require.NoError(t, err)
	t.Cleanup(producer.Close)
	require.NoError(t, producer.BeginTransaction())
	require.NoError(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Partition: 1, Timestamp: recordTime}).FirstErr())

	loaded, err := config.Load(config.Options{Hostname: "relay-1", Environ: []string{"POSTRIDER_DATABASE_URL=sqlite:unused", "POSTRIDER_TOPIC=orders",
		"POSTRIDER_KAFKA_BOOTSTRAP_SERVERS=" + cluster.ListenAddrs()[0], "POSTRIDER_KAFKA_SECURITY_PROTOCOL=SASL_PLAINTEXT",
		"POSTRIDER_KAFKA_SASL_MECHANISM=PLAIN", "POSTRIDER_KAFKA_SASL_USERNAME=relay", "POSTRIDER_KAFKA_SASL_PASSWORD=relay"}})
	require.NoError(t, err)
	o := openTransaction{t, cluster, producer, &doctor{Options: Options{Config: store.NewTarget(&loaded.Config)}}}
	o.allow(kadm.NewACLs().Topics("orders").Operations(kadm.OpDescribe))
	return o
}

func (o openTransaction) allow(acl *kadm.ACLBuilder) {
	_, err := kadm.NewClient(o.producer).CreateACLs(o.Context(), acl.ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:relay").AllowHosts("*"))
	require.NoError(o, err)
}

func (o openTransaction) allowReading() {
	o.allow(kadm.NewACLs().Topics("orders").Operations(kadm.OpRead))
}

func (o openTransaction) allowDescribingTransactions() {
	o.allow(kadm.NewACLs().TransactionalIDs("*").Operations(kadm.OpDescribe))
}

func (o openTransaction) findings(maxAge time.Duration) []preflight.Finding {
	o.doctor.MaxAge, o.doctor.Report = maxAge, preflight.NewReport()
	require.NoError(o, o.doctor.withKafka(o.doctor.kafkaTransactions)(o.Context()))
	require.Empty(o, o.doctor.Skipped)
	return o.doctor.Findings
}

func (o openTransaction) evidence() string {
	found := o.findings(500 * time.Millisecond)
	require.Len(o, found, 1)
	return found[0].Evidence.String()
}

func TestOpenTransactionIsNamedAsFarAsTheACLsAllow(t *testing.T) {
	o := newOpenTransaction(t, time.Now())
	require.Contains(t, o.evidence(), "partition 1 of topic orders: a transaction ")
	o.allowReading()
	id, _, err := o.producer.ProducerID(t.Context())
	require.NoError(t, err)
	require.Contains(t, o.evidence(), fmt.Sprintf("a transaction of producer %d ", id))
	o.allowDescribingTransactions()
	require.Contains(t, o.evidence(), fmt.Sprintf(`transaction "billing\x1b[2J" of producer %d `, id))
}

func TestOpenTransactionIsNamedWithoutReadingTheTopic(t *testing.T) {
	o := newOpenTransaction(t, time.Now())
	o.allowDescribingTransactions()
	require.Contains(t, o.evidence(), `transaction "billing`)
}

func TestOpenTransactionIsFoundOnBrokersThatCannotDescribeIt(t *testing.T) {
	versions := kversion.Stable()
	for _, key := range []kmsg.Key{kmsg.DescribeProducers, kmsg.ListTransactions, kmsg.DescribeTransactions} {
		versions.SetMaxKeyVersion(key.Int16(), -1)
	}
	o := newOpenTransaction(t, time.Now().Add(-2*time.Hour), kfake.MaxVersions(versions))
	o.allowReading()
	o.allowDescribingTransactions()
	found := o.findings(time.Hour)
	require.Len(t, found, 1)
	require.Contains(t, found[0].Evidence.String(), "partition 1 of topic orders: a transaction has ")
}

func TestYoungTransactionIsNoFinding(t *testing.T) {
	require.Empty(t, newOpenTransaction(t, time.Now()).findings(time.Hour))
}

// With record.timestamp, the relay's own transactions hold records as old as their rows.
func TestYoungTransactionOfOldRecordsIsNoFinding(t *testing.T) {
	o := newOpenTransaction(t, time.Now().Add(-2*time.Hour))
	o.allowDescribingTransactions()
	require.Empty(t, o.findings(time.Hour))
}

func TestTransactionInFlightIsNotReported(t *testing.T) {
	o := newOpenTransaction(t, time.Now().Add(-2*time.Hour))
	reads, commit := 0, sync.OnceFunc(func() { _ = o.producer.EndTransaction(t.Context(), kgo.TryCommit) })
	o.cluster.ControlKey(kmsg.ListOffsets.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		if r.(*kmsg.ListOffsetsRequest).IsolationLevel == 1 {
			if reads++; reads > 1 { // the first read has seen it open
				o.cluster.SleepControl(commit)
			}
		}
		return nil, nil, false
	})
	require.Empty(t, o.findings(time.Hour))
	require.Empty(t, o.doctor.Notes)
}
