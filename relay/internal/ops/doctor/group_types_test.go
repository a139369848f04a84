package doctor

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/waits"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// watched is an outbox's topic with one partition, and a declared group of the same name.
type watched struct {
	*testing.T
	seed, name string
	cfg        *store.Target
	client     *kgo.Client
	admin      *kadm.Client
}

func newWatched(t *testing.T, seed string) *watched {
	name := kafkatest.NewTopic(t, seed, 1, nil)
	loaded, err := config.Load(config.Options{Hostname: "relay-1", Environ: []string{"POSTRIDER_DATABASE_URL=sqlite:unused",
		"POSTRIDER_TOPIC=" + name, "POSTRIDER_CONSUMERS_GROUPS=" + name, "POSTRIDER_KAFKA_BOOTSTRAP_SERVERS=" + seed}})
	require.NoError(t, err)
	client := kafkatest.Client(t, seed, kgo.TransactionalID(name))
	w := &watched{t, seed, name, store.NewTarget(&loaded.Config), client, kadm.NewClient(client)}
	t.Cleanup(func() { _, _ = w.admin.DeleteGroup(context.Background(), name) })
	return w
}

// publish writes a record that is an hour old and then a marker, so it takes two offsets.
func (w *watched) publish(end kgo.TransactionEndTry) {
	require.NoError(w, w.client.BeginTransaction())
	written, err := w.client.ProduceSync(w.Context(), &kgo.Record{Topic: w.name, Timestamp: time.Now().Add(-time.Hour)}).First()
	require.NoError(w, errors.Join(err, w.client.EndTransaction(w.Context(), end)))
	kafkatest.Until(w, "the marker", func() bool {
		stable, err := w.admin.ListCommittedOffsets(w.Context(), w.name)
		require.NoError(w, err)
		return stable[w.name][0].Offset == written.Offset+2
	})
}

func (w *watched) commit(offset int64, metadata string) {
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: w.name, At: offset, LeaderEpoch: -1, Metadata: metadata})
	require.NoError(w, w.admin.CommitAllOffsets(w.Context(), w.name, offsets))
}

// diagnose returns the severity and id of everything that doctor says about the group, and the whole text.
func (w *watched) diagnose() (summary, text string) {
	d := &doctor{Options: Options{Config: w.cfg, Watcher: waits.NewWatcher(w.cfg)}, Report: preflight.NewReport()}
	require.NoError(w, d.withKafka(d.consumers)(w.Context()))
	var said []string
	for _, f := range d.Findings {
		said = append(said, "finding "+f.ID)
	}
	for _, n := range d.Notes {
		said = append(said, map[bool]string{true: "warning ", false: "note "}[n.Warning]+n.ID)
	}
	return strings.Join(said, ", "), fmt.Sprint(d.Report)
}

func (w *watched) expect(want string, phrases ...string) {
	w.Helper()
	got, text := w.diagnose()
	require.Equal(w, want, got, text)
	for _, phrase := range phrases {
		require.Contains(w, text, phrase)
	}
}

// sample looks at the group as a relay does for its metrics.
func (w *watched) sample() *waits.Declared {
	watcher, own := waits.NewWatcher(w.cfg), ops.Topics{Known: []string{w.name}}
	list, err := watcher.Find(w.Context(), w.client, watcher.Declared(w.Context(), w.client, own), own)
	require.NoError(w, err)
	return list.Declared[0]
}

func (w *watched) need(key kmsg.Key) {
	versions, err := kmsg.NewPtrApiVersionsRequest().RequestWith(w.Context(), w.client)
	require.NoError(w, err)
	if !kversion.FromApiVersionsResponse(versions).HasKey(key.Int16()) {
		w.Skip("the broker has no " + key.Name())
	}
}

// joinStreams adds a member with the requests of KIP-1071.
func (w *watched) joinStreams() (leave func()) {
	w.need(kmsg.StreamsGroupHeartbeat)
	found := w.admin.FindGroupCoordinators(w.Context(), w.name)
	require.NoError(w, found.Error())
	send := func(request *kmsg.StreamsGroupHeartbeatRequest) {
		response, err := request.RequestWith(w.Context(), w.client.Broker(int(found[w.name].NodeID)))
		require.NoError(w, err)
		require.NoError(w, kerr.ErrorForCode(response.ErrorCode))
	}
	join := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	join.Group, join.MemberID, join.ProcessID, join.RebalanceTimeoutMillis = w.name, rand.Text(), new(rand.Text()), 300_000
	join.ActiveTasks, join.StandbyTasks, join.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	join.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
		Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{w.name}}}}
	send(join)
	return func() {
		request := kmsg.NewPtrStreamsGroupHeartbeatRequest()
		request.Group, request.MemberID, request.MemberEpoch = w.name, join.MemberID, -1
		send(request)
	}
}

func (w *watched) configureGroup(settings map[string]string) {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: w.name}
	for name, value := range settings {
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: &value})
	}
	request := kmsg.NewPtrIncrementalAlterConfigsRequest()
	request.Resources = append(request.Resources, resource)
	response, err := request.RequestWith(w.Context(), w.client)
	require.NoError(w, err)
	require.NoError(w, kerr.ErrorForCode(response.Resources[0].ErrorCode))
}

func TestAStoppedStreamsGroupHasNoMembersAndKeepsItsDelay(t *testing.T) {
	t.Parallel()
	w := newWatched(t, kafkatest.RealBroker(t))
	w.publish(kgo.TryCommit)
	w.commit(0, "")
	leave := w.joinStreams()
	w.expect("finding inbox.stalled", "add capacity")

	leave()
	w.expect("warning inbox.stalled", "no members")
	sample := w.sample()
	require.Empty(t, sample.Unchecked)
	require.Greater(t, sample.Delays[w.name], time.Hour.Seconds()-1)

	w.commit(1, "")
	w.expect("")
}

func TestAStreamsGroupThatHasNeverCommittedHasNoOffsets(t *testing.T) {
	t.Parallel()
	w := newWatched(t, kafkatest.RealBroker(t))
	w.expect("warning inbox.unchecked", "has no offsets")
	w.joinStreams()()
	w.expect("warning inbox.unchecked", "has no offsets")
}

func TestAShareGroupIsUncheckedBecauseItIsOne(t *testing.T) {
	t.Parallel()
	w := newWatched(t, kafkatest.RealBroker(t))
	w.need(kmsg.ShareGroupHeartbeat)
	w.configureGroup(map[string]string{"share.auto.offset.reset": "earliest", "share.isolation.level": "read_committed"})
	w.publish(kgo.TryAbort)
	w.publish(kgo.TryCommit)
	member := kafkatest.Client(t, w.seed, kgo.ShareGroup(w.name), kgo.ConsumeTopics(w.name))
	fetched := member.PollFetches(kafkatest.Context(t))
	require.NoError(t, fetched.Err())
	require.EqualValues(t, 2, fetched.Records()[0].Offset, "the documented setting hides the aborted record")
	for _, stop := range []func(){func() {}, member.Close} {
		stop()
		w.expect("warning inbox.unchecked", "it is a share group")
		require.Contains(t, w.sample().Unchecked, "it is a share group")
	}
}

// Some releases of Kafka 3 log a denial for each group that a listing hides.
func TestSamplingDeclaredGroupsListsNoneOnKafka3(t *testing.T) {
	t.Parallel()
	cluster := kafkatest.Cluster(t, kfake.MaxVersions(kversion.V3_3_0()))
	w := newWatched(t, cluster.ListenAddrs()[0])
	listings := (&cutover{cluster: cluster}).count(kmsg.ListGroups)
	require.Contains(t, w.sample().Unchecked, "has no offsets")
	w.publish(kgo.TryCommit)
	w.commit(0, "")
	require.Empty(t, w.sample().Unchecked)
	require.Zero(t, listings.Load())
	w.expect("warning inbox.stalled", "no members")
}
