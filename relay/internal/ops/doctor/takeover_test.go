package doctor

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/ops/waits"
	"github.com/postrider/postrider/relay/internal/record"
	"github.com/postrider/postrider/relay/internal/record/partitioner"
	"github.com/postrider/postrider/relay/internal/store"
)

const (
	orders, users = "Order-events", "User-events"
	kafkaGo       = "billing@host (github.com/segmentio/kafka-go)"
)

// cutover is a cluster with another producer's topics. The outbox publishes to orders.
type cutover struct {
	*testing.T
	Options
	cluster  *kfake.Cluster
	producer *kgo.Client
	rows     []event.EventRow
	clock    time.Time
	value    []byte
}

func newCutover(t *testing.T, user string) *cutover {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(6, orders, users), kfake.SeedTopics(1, "single"),
		kfake.EnableSASL(), kfake.EnableACLs(), kfake.Superuser("PLAIN", "admin", "admin"), kfake.User("PLAIN", "relay", "relay"))
	require.NoError(t, err)
	t.Cleanup(cluster.Close)
	loaded, err := config.Load(config.Options{Hostname: "relay-1", Environ: []string{"POSTRIDER_DATABASE_URL=sqlite:unused", "POSTRIDER_TOPIC=" + orders,
		"POSTRIDER_KAFKA_BOOTSTRAP_SERVERS=" + cluster.ListenAddrs()[0], "POSTRIDER_KAFKA_SECURITY_PROTOCOL=SASL_PLAINTEXT",
		"POSTRIDER_KAFKA_SASL_MECHANISM=PLAIN", "POSTRIDER_KAFKA_SASL_USERNAME=" + user, "POSTRIDER_KAFKA_SASL_PASSWORD=" + user}})
	require.NoError(t, err)
	c := &cutover{T: t, Options: Options{Config: store.NewTarget(&loaded.Config)}, cluster: cluster, clock: time.Now()}
	c.producer = c.client()
	return c
}

func (c *cutover) client(opts ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(c.cluster.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.SASL(plain.Auth{User: "admin", Pass: "admin"}.AsMechanism()))...)
	require.NoError(c, err)
	c.Cleanup(client.Close)
	return client
}

// write publishes one record for each key, leaving out those for which place returns a negative partition.
func (c *cutover) write(topic string, keys int, place func([]byte, int32) int32) {
	var records []*kgo.Record
	for i := 0; len(records) < keys; i++ {
		key := fmt.Append(nil, "secret-", i)
		if p := place(key, 6); p >= 0 {
			c.clock = c.clock.Add(time.Millisecond)
			records = append(records, &kgo.Record{Topic: topic, Key: key, Value: c.value, Partition: p, Timestamp: c.clock})
		}
	}
	require.NoError(c, c.producer.ProduceSync(c.Context(), records...).FirstErr())
}

// join adds a member that never commits.
func (c *cutover) join(group, clientID, topic string) {
	joined, done := context.WithTimeout(c.Context(), time.Minute)
	defer done()
	c.client(kgo.ClientID(clientID), kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(),
		kgo.OnPartitionsAssigned(func(_ context.Context, client *kgo.Client, _ map[string][]int32) {
			client.PauseFetchTopics(topic)
			done()
		}))
	<-joined.Done()
	require.ErrorIs(c, joined.Err(), context.Canceled)
}

func (c *cutover) count(key kmsg.Key) *atomic.Int32 {
	n := new(atomic.Int32)
	c.cluster.ControlKey(key.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		n.Add(1)
		return nil, nil, false
	})
	return n
}

func (c *cutover) report() *preflight.Report {
	d := &doctor{Options: c.Options, Report: preflight.NewReport(), seen: c.rows}
	d.Watcher = waits.NewWatcher(c.Config)
	require.NoError(c, d.withKafka(d.consumers)(c.Context()))
	require.NoError(c, d.withKafka(d.takeover)(c.Context()))
	require.NotContains(c, fmt.Sprint(d.Report), "secret")
	return d.Report
}

func (c *cutover) note() string {
	r := c.report()
	require.Len(c, r.Notes, 1)
	require.Empty(c, r.Findings)
	require.Empty(c, r.Skipped)
	return fmt.Sprint(r.Notes[0])
}

// finding is what makes a first start fail.
func (c *cutover) finding() string {
	r := c.report()
	require.Len(c, r.Findings, 1)
	require.Empty(c, r.Notes)
	require.Empty(c, r.Skipped)
	return fmt.Sprint(r.Findings[0])
}

func (c *cutover) requireSilence() { require.Equal(c, preflight.NewReport(), c.report()) }

var murmur2, crc32, fnv1a = partitioner.Murmur2.Of, partitioner.CRC32.Of, partitioner.FNV1a.Of

func TestPartitionerThatFitsEveryKeyIsRecommended(t *testing.T) {
	for _, theirs := range partitioner.All {
		t.Run(string(theirs), func(t *testing.T) {
			c := newCutover(t, "admin")
			c.requireSilence()
			c.write(orders, 20, theirs.Of)
			for _, ours := range partitioner.All {
				if c.Config.Record.Partitioner = string(ours); ours == theirs {
					c.requireSilence()
				} else if ours == partitioner.Murmur2 {
					require.Contains(t, c.finding(), "set record.partitioner: "+theirs)
				} else {
					require.Contains(t, c.note(), "set record.partitioner: "+theirs)
				}
			}
		})
	}
}

func TestNoPartitionerIsRecommendedOnDoubtfulEvidence(t *testing.T) {
	for name, test := range map[string]struct {
		want  string
		write func(*cutover)
	}{
		"19 keys, twice": {"too few", func(c *cutover) { c.write(orders, 19, crc32); c.write(orders, 19, crc32) }},
		"two fit": {"too few", func(c *cutover) {
			c.write(orders, 30, func(key []byte, n int32) int32 {
				if crc32(key, n) != fnv1a(key, n) {
					return -1
				}
				return crc32(key, n)
			})
		}},
		"added partitions": {"no partitioner fits", func(c *cutover) {
			c.write(orders, 60, func(key []byte, _ int32) int32 { return murmur2(key, 3) })
		}},
		"round robin": {"no partitioner fits", func(c *cutover) {
			var i int32
			c.write(orders, 60, func(_ []byte, n int32) int32 { i++; return i % n })
		}},
		"just taken over": {"of 1000 sampled keys", func(c *cutover) { c.write(orders, 5000, crc32); c.write(orders, 3, murmur2) }},
		"taken over":      {"moved already", func(c *cutover) { c.write(orders, 60, crc32); c.write(orders, 30, murmur2) }},
		"topics disagree": {"but would move keys of " + users, func(c *cutover) {
			c.rows = []event.EventRow{{Event: event.Event{Topic: users}}}
			c.write(orders, 60, crc32)
			c.write(users, 10, murmur2)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCutover(t, "admin")
			test.write(c)
			report := c.note
			if test.want == "too few" || name == "topics disagree" { // Another partitioner fits, so somebody has to choose.
				report = c.finding
			}
			text := report()
			require.Contains(t, text, test.want)
			require.NotRegexp(t, "set record.partitioner: (crc32|fnv1a)", text)
		})
	}
}

func TestSampleIgnoresMarkersAndUncommittedOrKeylessRecords(t *testing.T) {
	c := newCutover(t, "admin")
	c.write(orders, 40, crc32)
	for p := range int32(6) {
		require.NoError(t, c.producer.ProduceSync(t.Context(), &kgo.Record{Topic: orders, Partition: p},
			&kgo.Record{Topic: orders, Partition: p, Key: []byte{}}).FirstErr())
	}
	c.producer = c.client(kgo.TransactionalID("old"))
	require.NoError(t, c.producer.BeginTransaction())
	c.write(orders, 3000, fnv1a)
	require.NoError(t, c.producer.EndTransaction(t.Context(), kgo.TryAbort))
	require.NoError(t, c.producer.BeginTransaction())
	c.write(orders, 50, fnv1a)
	require.Contains(t, c.finding(), "of 40 sampled keys to another partition; crc32 fits them all")
}

func TestSampleOfLargeRecordsKeepsTheNewest(t *testing.T) {
	c := newCutover(t, "admin")
	c.value = make([]byte, 600_000)
	c.write(orders, 60, crc32)
	c.write(orders, 3, murmur2)
	fetches := c.count(kmsg.Fetch)
	require.Contains(t, c.note(), "no partitioner fits")
	require.LessOrEqual(t, int(fetches.Load()), 16<<20/len(c.value)+2)
}

func TestTopicsBeyondTheSampleAreListedAsSkipped(t *testing.T) {
	c := newCutover(t, "admin")
	for i := range 19 {
		_, err := kadm.NewClient(c.producer).CreateTopic(t.Context(), 2, 1, nil, fmt.Sprint(i, "-events"))
		require.NoError(t, err)
	}
	c.Config.Topic = record.DefaultTopic
	require.Contains(t, fmt.Sprint(c.report().Skipped), "limit before "+users+";")
}

func TestKeysAreNotReadWhereTheyCannotMatter(t *testing.T) {
	for name, configure := range map[string]func(*cutover){
		"console":          func(c *cutover) { c.Periodic = true },
		"one partition":    func(c *cutover) { c.Config.Topic = "single" },
		"partition column": func(c *cutover) { c.Config.Record.Partition = "shard" },
		"route":            func(c *cutover) { c.Config.Routes = []config.Route{{Topic: orders, Partition: new(int32)}} },
		"route's template": func(c *cutover) {
			c.Config.Routes = []config.Route{{Topic: record.DefaultTopic, Partition: new(int32)}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCutover(t, "admin")
			c.write(orders, 30, crc32)
			c.write("single", 30, func([]byte, int32) int32 { return 0 })
			configure(c)
			fetches := c.count(kmsg.Fetch)
			c.requireSilence()
			require.Zero(t, fetches.Load())
		})
	}
}

func TestExplicitPartitionOfAnotherTopicHidesNothing(t *testing.T) {
	c := newCutover(t, "admin")
	c.write(orders, 30, crc32)
	c.Config.Routes = []config.Route{{Topic: record.DefaultTopic, Partition: new(int32)}}
	c.Config.Routes[0].Match.AggregateType = "User"
	require.Contains(t, c.finding(), "crc32 fits")
}

func TestTemplateChoosesTopicsOnlyWhereRowsCannot(t *testing.T) {
	c := newCutover(t, "admin")
	c.write(orders, 30, crc32)
	c.Config.Topic = record.DefaultTopic
	require.Contains(t, c.note(), "fits this outbox's template")
	c.rows = []event.EventRow{{Event: event.Event{AggregateType: "User"}}}
	c.requireSilence()
	c.Config.Relay.AfterSend = "delete"
	require.Contains(t, c.note(), "fits this outbox's template")
	c.OwnTopicsOnly = true
	c.requireSilence()

	c.OwnTopicsOnly, c.rows, c.Config.Topic = false, nil, "${aggregate_type}"
	r := c.report()
	require.Empty(t, append(r.Notes, r.Findings...))
	require.Contains(t, fmt.Sprint(r.Skipped), "--set topic=NAME")
}

func TestRelaysACLsSkipTheSampleWithoutADeniedRequest(t *testing.T) {
	c := newCutover(t, "relay")
	// Describe on the cluster lists groups that the user may not describe.
	_, err := kadm.NewClient(c.producer).CreateACLs(t.Context(), kadm.NewACLs().Topics(orders).Clusters().Operations(kadm.OpDescribe).
		ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:relay").AllowHosts("*"))
	require.NoError(t, err)
	c.write(orders, 30, crc32)
	c.join("billing", kafkaGo, orders)
	fetches, describes := c.count(kmsg.Fetch), c.count(kmsg.DescribeGroups)
	r := c.report()
	require.Empty(t, append(r.Notes, r.Findings...))
	require.Len(t, r.Skipped, 1)
	require.Contains(t, r.Skipped[0].Reason.String(), "lacks Read on "+orders)
	require.Zero(t, fetches.Load()+describes.Load())
}

func TestFailedSampleIsOnlySkipped(t *testing.T) {
	c := newCutover(t, "admin")
	c.write(orders, 30, crc32)
	c.cluster.ControlKey(kmsg.Fetch.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		response := r.ResponseKind().(*kmsg.FetchResponse)
		response.ErrorCode = kerr.UnknownServerError.Code
		return response, nil, true
	})
	require.Contains(t, fmt.Sprint(c.report().Skipped), "not fully checked")
}

func TestFaultyClientsAreRecognizedByTheirDefaultIDs(t *testing.T) {
	c := newCutover(t, "admin")
	faulty := []string{kafkaGo, "kafka-python-1.4.7", "kafka-python-2.0.2", "kafka-python-2.1.6"}
	for _, id := range append(faulty, "kafka-python-2.2.3", "kafka-python-2.2.21", "kafka-python-2.10.0", "kafka-python-3.0.13", "aiokafka-0.15.0", "rdkafka") {
		c.join(id, id, orders)
	}
	c.join("elsewhere", kafkaGo, users)
	listings := c.count(kmsg.ListGroups)
	r := c.report()
	var groups []string
	for _, w := range r.Warnings() {
		groups = append(groups, strings.Split(w.Evidence.String(), `"`)[1])
	}
	require.Equal(t, faulty, groups)
	require.Len(t, r.Skipped, 1)
	require.Regexp(t, `"kafka-python-2.2.3".* kafka-python-ng`, r.Skipped[0].Reason.String())
	require.EqualValues(t, 1, listings.Load())
}

func TestFaultyClientsRemedyFitsTheMode(t *testing.T) {
	c := newCutover(t, "admin")
	c.join("billing\x1b[2J\n", "secret"+kafkaGo, orders)
	require.Contains(t, c.note(), `group "billing\x1b[2J\n"`)
	require.Contains(t, c.note(), "at-least-once")
	c.Config.Relay.Delivery = config.AtLeastOnce
	c.requireSilence()
	c.Config.Relay.Delivery, c.Config.Relay.Source, c.Config.Relay.AfterSend = config.ExactlyOnce, config.SourceTail, "leave"
	require.NotContains(t, c.note(), "at-least-once")
}

func TestRebalancingGroupIsJudgedByItsOffsets(t *testing.T) {
	c := newCutover(t, "admin")
	for group, topic := range map[string]string{"billing": orders, "elsewhere": users} {
		require.NoError(t, kadm.NewClient(c.producer).CommitAllOffsets(t.Context(), group, kadm.OffsetsFromRecords(kgo.Record{Topic: topic})))
		c.join(group, kafkaGo, topic)
	}
	c.join("new", kafkaGo, orders)
	c.cluster.ControlKey(kmsg.DescribeGroups.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		response := r.ResponseKind().(*kmsg.DescribeGroupsResponse)
		for _, name := range r.(*kmsg.DescribeGroupsRequest).Groups {
			response.Groups = append(response.Groups, kmsg.DescribeGroupsResponseGroup{Group: name, ProtocolType: "consumer",
				State: "PreparingRebalance", Members: []kmsg.DescribeGroupsResponseGroupMember{{ClientID: kafkaGo}}})
		}
		return response, nil, true
	})
	d := c.report()
	require.Len(t, d.Notes, 1)
	require.Contains(t, d.Notes[0].Evidence.String(), "billing")
	require.Contains(t, fmt.Sprint(d.Skipped), "rebalancing")
}

func TestReceiptsOutweighAnotherProducersKeys(t *testing.T) {
	c := newCutover(t, "admin")
	c.write(orders, 20, crc32)
	for sentWith, want := range map[partitioner.Name]string{partitioner.Murmur2: "keep record.partitioner", partitioner.CRC32: "set record.partitioner: crc32"} {
		c.rows = nil
		for _, key := range []string{"a", "b", "c"} {
			c.rows = append(c.rows, event.EventRow{Event: event.Event{Key: &key}, Receipt: &event.Receipt{Partition: sentWith.Of([]byte(key), 6)}})
		}
		report := map[partitioner.Name]func() string{partitioner.Murmur2: c.note, partitioner.CRC32: c.finding}[sentWith]
		require.Contains(t, report(), want)
	}
}
