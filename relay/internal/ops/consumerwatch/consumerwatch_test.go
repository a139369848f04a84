package consumerwatch

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/overview"
	"github.com/postrider/postrider/relay/internal/ops/waits"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/task"
)

var update = flag.Bool("update", false, "regenerate this package's table in docs/reference/metrics.md")

func init() { ops.MinTimeLimit = time.Minute }

const orders, foreign, dead = "order-events", "salaries", "points.dead"

// world has the declared group points, which also reads another team's topic. Its relay has the documented ACLs.
type world struct {
	*testing.T
	sampler *Sampler
	cluster *kfake.Cluster
	client  *kgo.Client
	admin   *kadm.Client
}

func newWorld(t *testing.T, withheld string) *world {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, orders, foreign, dead),
		kfake.EnableSASL(), kfake.EnableACLs(), kfake.Superuser("PLAIN", "admin", "admin"), kfake.User("PLAIN", "relay", "relay"))
	require.NoError(t, err)
	t.Cleanup(cluster.Close)
	loaded, err := config.Load(config.Options{Hostname: "relay-1", Environ: []string{"POSTRIDER_DATABASE_URL=sqlite:unused", "POSTRIDER_TOPIC=" + orders,
		"POSTRIDER_CONSUMERS_GROUPS=points, points", "POSTRIDER_KAFKA_BOOTSTRAP_SERVERS=" + cluster.ListenAddrs()[0], "POSTRIDER_KAFKA_SECURITY_PROTOCOL=SASL_PLAINTEXT",
		"POSTRIDER_KAFKA_SASL_MECHANISM=PLAIN", "POSTRIDER_KAFKA_SASL_USERNAME=relay", "POSTRIDER_KAFKA_SASL_PASSWORD=relay"}})
	require.NoError(t, err)
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.TransactionalID("relay"),
		kgo.SASL(plain.Auth{User: "admin", Pass: "admin"}.AsMechanism()))
	require.NoError(t, err)
	t.Cleanup(client.Close)
	cfg := store.NewTarget(&loaded.Config)
	watcher := waits.NewWatcher(cfg)
	noTable := func(context.Context, func(store.Queue) error) error { return errors.New("the database is down") }
	w := &world{t, &Sampler{Config: cfg, Watcher: watcher, Log: slog.New(slog.DiscardHandler),
		Topics: overview.NewTopicFinder(cfg, overview.NewTraffic(), watcher.Groups, noTable)}, cluster, client, kadm.NewClient(client)}
	for name, acl := range map[string]*kadm.ACLBuilder{
		"group":        kadm.NewACLs().Groups("points", "pionts").Operations(kadm.OpDescribe),
		"write":        kadm.NewACLs().Topics(orders, foreign).Operations(kadm.OpWrite, kadm.OpDescribeConfigs),
		"events":       kadm.NewACLs().Topics(orders, foreign).Operations(kadm.OpRead),
		"dead letters": kadm.NewACLs().Topics(dead).Operations(kadm.OpRead),
	} {
		if name != withheld {
			_, err := w.admin.CreateACLs(t.Context(), acl.Allow("User:relay").AllowHosts().ResourcePatternType(kadm.ACLPatternLiteral))
			require.NoError(t, err)
		}
	}
	w.commit(orders, 0, 0)
	w.commit(foreign, 0, 0)
	w.write(kgo.TryCommit, &kgo.Record{Topic: foreign})
	return w
}

// write publishes a record that is an hour old.
func (w *world) write(end kgo.TransactionEndTry, r *kgo.Record) {
	r.Timestamp = time.Now().Add(-time.Hour)
	require.NoError(w, w.client.BeginTransaction())
	require.NoError(w, w.client.ProduceSync(w.Context(), r).FirstErr())
	require.NoError(w, w.client.EndTransaction(w.Context(), end))
}

func (w *world) deadLetter(origin string) {
	w.write(kgo.TryCommit, &kgo.Record{Topic: dead, Headers: []kgo.RecordHeader{{Key: consumer.HeaderGroup, Value: []byte("points")},
		{Key: consumer.HeaderTopic, Value: []byte(origin)}, {Key: consumer.HeaderClass, Value: []byte("permanent")}}})
}

func (w *world) commit(topic string, partition int32, offset int64) {
	var offsets kadm.Offsets
	offsets.AddOffset(topic, partition, offset, -1)
	require.NoError(w, w.admin.CommitAllOffsets(w.Context(), "points", offsets))
}

func (w *world) count(keys ...kmsg.Key) *atomic.Int32 {
	n := new(atomic.Int32)
	for _, key := range keys {
		w.cluster.ControlKey(key.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
			n.Add(1)
			return nil, nil, false
		})
	}
	return n
}

func (w *world) scrape() *prometheus.Registry {
	w.sampler.latest.Store(new(w.sampler.sample(w.Context())))
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(w.sampler)
	return registry
}

// expect takes a sample. Delays are in whole hours.
func (w *world) expect(want string) {
	w.Helper()
	families, err := w.scrape().Gather()
	require.NoError(w, err)
	var got []string
	for _, f := range families {
		for _, m := range f.GetMetric() {
			switch value := int(m.GetGauge().GetValue()); len(m.GetLabel()) {
			case 0:
				require.Equal(w, 300, value)
			case 1:
				got = append(got, fmt.Sprint(strings.TrimPrefix(f.GetName(), "outbox_consumer_"), "=", value))
			default:
				got = append(got, fmt.Sprint(m.GetLabel()[1].GetValue(), "=", value/3600))
			}
		}
	}
	require.Equal(w, want, strings.Join(got, " "), w.sampler.latest.Load().Unchecked())
	require.Equal(w, want == healthy, w.sampler.Problem() == "")
}

const healthy, delayed = "checked=1 dead_letters=0 order-events=0", "checked=1 dead_letters=0 order-events=1"

func TestDelayCountsOnlyCommittedRecordsOfThisOutbox(t *testing.T) {
	w := newWorld(t, "")
	listings := w.count(kmsg.ListGroups)
	w.expect(healthy)
	w.write(kgo.TryAbort, &kgo.Record{Topic: orders})
	w.expect(healthy)
	w.write(kgo.TryCommit, &kgo.Record{Topic: orders})
	w.expect(delayed)
	w.commit(orders, 0, 3) // Only the marker is left.
	w.expect(healthy)
	require.Zero(t, listings.Load())
}

func TestAPartitionWithoutACommitCountsFromItsStart(t *testing.T) {
	w := newWorld(t, "")
	w.write(kgo.TryCommit, &kgo.Record{Topic: orders, Partition: 1})
	w.expect(delayed)
	w.commit(orders, 1, 1)
	w.expect(healthy)
}

func TestATemplateStandsInWhileNoRowShowsTheTopic(t *testing.T) {
	w := newWorld(t, "")
	w.sampler.Config.Topic = "${aggregate_type}-events"
	w.expect(healthy)
	w.write(kgo.TryCommit, &kgo.Record{Topic: orders})
	w.deadLetter(orders)
	w.expect("checked=1 dead_letters=1 order-events=1")
}

func TestAnEventOnAnotherTopicDoesNotHideAStuckOneWhoseRowsAreDeleted(t *testing.T) {
	for afterSend, want := range map[string]string{"delete": delayed + " salaries=1", "mark": "checked=1 dead_letters=0 salaries=1"} {
		t.Run(afterSend, func(t *testing.T) {
			w := newWorld(t, "")
			w.sampler.Config.Topic, w.sampler.Config.Relay.AfterSend = "${aggregate_type}-events", afterSend
			w.write(kgo.TryCommit, &kgo.Record{Topic: orders})
			w.expect(delayed)
			w.sampler.Config.Routes = []config.Route{{Topic: foreign}} // The relay knows this topic from now on.
			w.expect(want)
		})
	}
}

// join adds a member that commits nothing.
func (w *world) join(topics ...string) *kgo.Client {
	joined := make(chan struct{}, 1)
	member, err := kgo.NewClient(kgo.SeedBrokers(w.cluster.ListenAddrs()...), kgo.SASL(plain.Auth{User: "admin", Pass: "admin"}.AsMechanism()),
		kgo.ConsumerGroup("points"), kgo.ConsumeTopics(topics...), kgo.DisableAutoCommit(), kgo.FetchMaxWait(50*time.Millisecond),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { task.Signal(joined) }))
	require.NoError(w, err)
	w.Cleanup(member.Close)
	<-joined
	return member
}

func TestAStoppedGroupIsJudgedOnTheTopicsThatItLastRead(t *testing.T) {
	const both = healthy + " salaries=1"
	for name, c := range map[string]struct {
		reads            []string
		neverCommitted   bool
		running, stopped string
	}{
		"it has left a topic":                {[]string{orders}, false, healthy, healthy},
		"it fails at a topic's first record": {[]string{orders, foreign}, true, both, both},
		"its event listeners stopped first":  {[]string{dead}, false, "checked=0 dead_letters=0", both},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, "")
			w.sampler.Config.Routes = []config.Route{{Topic: foreign}}
			if c.neverCommitted {
				_, err := w.admin.DeleteOffsets(t.Context(), "points", kadm.TopicsSet{foreign: {0: {}}})
				require.NoError(t, err)
			}
			member := w.join(c.reads...)
			w.expect(c.running)
			member.Close()
			w.expect(c.stopped)
		})
	}
}

func TestDeadLettersAreReadAgainOnlyWhenTheirOffsetsMove(t *testing.T) {
	w := newWorld(t, "")
	fetches, configs := w.count(kmsg.Fetch), w.count(kmsg.DescribeConfigs)
	w.deadLetter(foreign)
	w.expect(healthy)
	w.deadLetter(orders)
	w.expect("checked=1 dead_letters=1 order-events=0")
	fetches.Store(0)
	w.expect("checked=1 dead_letters=1 order-events=0")
	require.EqualValues(t, 1, fetches.Load(), "only the probe of the event topic")
	require.Zero(t, configs.Load(), "that ACL is not documented")
	_, err := w.admin.DeleteTopic(t.Context(), dead)
	require.NoError(t, err)
	w.expect(healthy)
}

func TestDeletedRecordsAreLoggedOnceAndAreAProblemWithoutMembers(t *testing.T) {
	w := newWorld(t, "")
	var log bytes.Buffer
	w.sampler.Log = slog.New(slog.NewTextHandler(&log, nil))
	look := func() string {
		log.Reset()
		list := w.sampler.sample(t.Context())
		w.sampler.logChanges(w.sampler.latest.Swap(&list), list)
		return log.String()
	}
	member := w.join(orders)
	w.write(kgo.TryCommit, &kgo.Record{Topic: orders})
	deleted, err := w.admin.DeleteRecords(t.Context(), kadm.OffsetsFromRecords(kgo.Record{Topic: orders, Offset: 1}))
	require.NoError(t, errors.Join(err, deleted.Error()))
	require.Regexp(t, "level=INFO .*may have lost events.* group=points", look())
	w.expect(healthy)

	member.Close()
	require.Regexp(t, "level=WARN .*may have lost events.* group=points", look())
	require.Empty(t, look())
	require.Contains(t, w.sampler.Problem(), "may have lost events")
	w.commit(orders, 0, 2)
	w.expect(healthy)
}

func TestAMistypedGroupIsUnchecked(t *testing.T) {
	w := newWorld(t, "")
	w.sampler.Config.Consumers.Groups = []string{"pionts"}
	w.expect("checked=0")
	require.Contains(t, w.sampler.latest.Load().Unchecked(), `"pionts": it has no offsets`)
}

func TestAMissingACLIsReportedWhileIdleAndNotAskedForAgainSoon(t *testing.T) {
	for withheld, c := range map[string]struct {
		want, remedy string
		refused      []kmsg.Key
	}{
		"group":        {"checked=0", "Describe on the group", []kmsg.Key{kmsg.FindCoordinator, kmsg.OffsetFetch}},
		"events":       {"checked=0 dead_letters=0", "Read on topic " + orders, []kmsg.Key{kmsg.Fetch}},
		"dead letters": {"checked=0 order-events=0", "Read on topic " + dead, nil},
	} {
		t.Run(withheld, func(t *testing.T) {
			w := newWorld(t, withheld)
			w.expect(c.want)
			repeated := w.count(c.refused...)
			w.expect(c.want)
			require.Contains(t, w.sampler.latest.Load().Unchecked(), c.remedy)
			require.Zero(t, repeated.Load())
		})
	}
}

func TestAKafkaOutageLeavesNoHealthyNumbers(t *testing.T) {
	w := newWorld(t, "")
	w.expect(healthy)
	w.cluster.Close()
	w.expect("checked=0")
}

func TestNothingIsRequestedOrExportedWithoutDeclaredGroups(t *testing.T) {
	w := newWorld(t, "")
	w.client.Close()
	connections := w.count(kmsg.ApiVersions)
	w.sampler.Config.Consumers.Groups = nil
	w.sampler.Run(t.Context())
	collected := make(chan prometheus.Metric, 10)
	w.sampler.Collect(collected)
	require.Empty(t, collected)
	require.Zero(t, connections.Load())
}

func TestMetricsReference(t *testing.T) {
	families, err := newWorld(t, "").scrape().Gather()
	require.NoError(t, err)
	var table bytes.Buffer
	for _, f := range families {
		var labels []string
		for _, l := range f.GetMetric()[0].GetLabel() {
			labels = append(labels, l.GetName())
		}
		fmt.Fprintf(&table, "| `%s` | gauge | %s | %s |\n", f.GetName(), strings.Join(labels, ", "), f.GetHelp())
	}
	const path = "../../../../docs/reference/metrics.md"
	page, err := os.ReadFile(path)
	require.NoError(t, err)
	old := regexp.MustCompile("(?m)(^\\| `outbox_.*\n)+").FindAll(page, -1)[1]
	if *update {
		require.NoError(t, os.WriteFile(path, bytes.Replace(page, old, table.Bytes(), 1), 0o644))
		return
	}
	require.Equal(t, table.String(), string(old), "run this test with -update")
}
