package cluster_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/tests/clustertest"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

func TestSink_MissingTopicIsNoticedOnceItExists(t *testing.T) {
	t.Parallel()
	kafkatest.EachBroker(t, func(t *testing.T, seed string) {
		name := kafkatest.UniqueName("late")
		s := open(t, clustertest.Access(t, kafkatest.Properties(seed)), conn.Options{UnknownTopicGrace: time.Hour})
		f := kafkatest.Send(t, s, kafkatest.Record(name, "k", "v"))[0].Failure
		require.Equal(t, event.ClassPermanent, f.Class)
		require.Equal(t, time.Hour, f.Grace)
		require.Equal(t, "topic "+name+": does not exist", f.Text)
		require.Contains(t, f.Hint.String(), "kafka-topics.sh --bootstrap-server "+seed+" --create --topic '"+name+"' --partitions 12 --replication-factor ")
		require.NotContains(t, f.Hint.String(), "{")
		require.Contains(t, f.Hint.String(), "or set relay.create_topics.partitions and .replication_factor; then, if events are already DEAD, run postrider events retry --status DEAD")
		kafkatest.CreateTopic(t, seed, name, 1, nil)
		require.Eventually(t, func() bool { return kafkatest.Send(t, s, kafkatest.Record(name, "k", "v"))[0].Failure == nil }, kafkatest.HangLimit, 20*time.Millisecond)
	})
}

func TestSink_CreatesTopicsByChoiceOnly(t *testing.T) {
	t.Parallel()
	kafkatest.EachBroker(t, func(t *testing.T, seed string) {
		name := kafkatest.UniqueName("made")
		t.Cleanup(func() { dropTopic(t, seed, name) })
		s := open(t, clustertest.Access(t, kafkatest.Properties(seed)), conn.Options{CreateTopics: conn.CreateTopics{Partitions: 3}})
		require.Nil(t, kafkatest.Send(t, s, kafkatest.Record(name, "k", "v"))[0].Failure)
		m, err := kafkatest.Admin(t, seed).Metadata(t.Context(), name)
		require.NoError(t, err)
		require.Len(t, m.Topics[name].Partitions, 3)
		found := s.Topics.Check(t.Context(), []string{name, name})
		require.Len(t, found, 1)
		require.Equal(t, diagnosis.Fact, found[0].Severity, "a cluster with one broker has one replica of each topic")
	})
}

// A command that the cluster would reject is no help.
func TestSink_HintAsksForReplicasThatTheClusterHas(t *testing.T) {
	t.Parallel()
	for brokers, want := range map[int]string{1: "--replication-factor 1;", 2: "--replication-factor 2;", 5: "--replication-factor 3;"} {
		cluster, err := kfake.NewCluster(kfake.NumBrokers(brokers))
		require.NoError(t, err)
		defer cluster.Close()
		s := open(t, clustertest.Access(t, kafkatest.Properties(cluster.ListenAddrs()[0])), conn.Options{})
		require.Contains(t, kafkatest.Send(t, s, kafkatest.Record("nowhere", "k", "v"))[0].Failure.Hint.String(), want)
		require.Contains(t, s.Topics.Check(t.Context(), []string{"elsewhere"})[0].Fix.String(), want)
	}
}

func dropTopic(t *testing.T, seed, name string) {
	_, err := kafkatest.Admin(t, seed).DeleteTopic(kafkatest.Context(t), name)
	require.NoError(t, err)
}

// The client's sequence numbers for the old topic must not make new records look like duplicates.
func TestSink_TopicDeletedAndCreatedAgain(t *testing.T) {
	t.Parallel()
	kafkatest.EachBroker(t, func(t *testing.T, seed string) {
		name := kafkatest.UniqueName("again")
		kafkatest.CreateTopic(t, seed, name, 2, nil)
		other := kafkatest.NewTopic(t, seed, 1, nil)
		s := open(t, clustertest.Access(t, kafkatest.Properties(seed)), conn.Options{})
		for life := range 3 {
			sent := 0
			require.Eventually(t, func() bool {
				results := kafkatest.Send(t, s, kafkatest.Record(name, "k", fmt.Sprint(sent)), kafkatest.Record(other, "k", "v"))
				if results[1].Failure != nil {
					require.Equal(t, event.ClassUnavailable, results[1].Failure.Class)
				}
				if f := results[0].Failure; f != nil {
					require.Contains(t, []event.Class{event.ClassUnavailable, event.ClassPermanent}, f.Class)
					require.True(t, f.Class == event.ClassUnavailable || f.Grace > 0, "%v", f)
					return false
				}
				sent++
				return sent == 5
			}, kafkatest.HangLimit, 20*time.Millisecond, "life %d", life)
			kafkatest.RequireInOrder(t, seed, name, 1, 5)
			dropTopic(t, seed, name)
			if life == 1 { // This time the sink writes while the topic is missing.
				require.Eventually(t, func() bool {
					f := kafkatest.Send(t, s, kafkatest.Record(name, "k", "lost"))[0].Failure
					return f != nil && f.Code == "UNKNOWN_TOPIC_OR_PARTITION"
				}, kafkatest.HangLimit, 20*time.Millisecond)
			}
			awaitGone(t, seed, name)
			kafkatest.CreateTopic(t, seed, name, 2, nil)
		}
	})
}

func awaitGone(t *testing.T, seed, name string) {
	t.Helper()
	adm := kafkatest.Admin(t, seed)
	require.Eventually(t, func() bool {
		m, err := adm.Metadata(t.Context(), name)
		return err == nil && m.Topics[name].Err != nil
	}, kafkatest.HangLimit, 20*time.Millisecond)
}

func TestSink_UsesAnAddedPartitionThatARecordNames(t *testing.T) {
	t.Parallel()
	kafkatest.EachBroker(t, func(t *testing.T, seed string) {
		topic := kafkatest.NewTopic(t, seed, 1, nil)
		s := open(t, clustertest.Access(t, kafkatest.Properties(seed)), conn.Options{})
		require.Nil(t, kafkatest.Send(t, s, kafkatest.Record(topic, "k", "v"))[0].Failure)
		_, err := kafkatest.Admin(t, seed).CreatePartitions(t.Context(), 2, topic)
		require.NoError(t, err)
		third := int32(2)
		r := kafkatest.Record(topic, "k", "v")
		r.Partition = &third
		require.Eventually(t, func() bool { return kafkatest.Send(t, s, r)[0].Failure == nil }, kafkatest.HangLimit, 50*time.Millisecond)
	})
}

func TestSink_RefreshesMetadataInTheBackground(t *testing.T) {
	t.Parallel()
	k := kafkatest.Cluster(t)
	seed := k.ListenAddrs()[0]
	topic := kafkatest.NewTopic(t, seed, 1, nil)
	s := open(t, clustertest.Access(t, kafkatest.Properties(seed)), conn.Options{TopicTTL: 10 * time.Millisecond})
	require.Nil(t, kafkatest.Send(t, s, kafkatest.Record(topic, "k", "v"))[0].Failure)
	kafkatest.SetTopicConfig(t, seed, topic, "cleanup.policy", "compact")
	require.Eventually(t, func() bool {
		f := kafkatest.Send(t, s, event.Record{Topic: topic, Value: []byte("v")})[0].Failure
		return f != nil && f.Code == "INVALID_RECORD" && f.Class == event.ClassPermanent && strings.Contains(f.Text, "compacted")
	}, kafkatest.HangLimit, 10*time.Millisecond)
	require.Nil(t, kafkatest.Send(t, s, kafkatest.Record(topic, "k", "v"), event.Record{Topic: topic, Key: []byte("k")})[1].Failure, "a tombstone has a key")

	// The cached settings stay in use while they cannot be refreshed.
	k.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeConfigs}, Err: kerr.BrokerNotAvailable, Count: -1})
	for range 5 {
		require.Nil(t, kafkatest.Send(t, s, kafkatest.Record(topic, "k", "v"))[0].Failure)
	}
}

func TestSink_CheckTopics(t *testing.T) {
	t.Parallel()
	k := kafkatest.Cluster(t, kfake.NumBrokers(3))
	seed := k.ListenAddrs()[0]
	adm := kafkatest.Admin(t, seed)
	create := func(name string, replicas int16, config map[string]*string) {
		_, err := adm.CreateTopic(t.Context(), 1, replicas, config, name)
		require.NoError(t, err)
	}
	text := func(s string) *string { return &s }
	create("good", 3, map[string]*string{"min.insync.replicas": text("2")})
	create("single", 1, nil)
	create("weak", 3, map[string]*string{"min.insync.replicas": text("1")})
	create("brittle", 3, map[string]*string{"min.insync.replicas": text("3")})
	create("pair", 2, map[string]*string{"min.insync.replicas": text("1")})
	create("impossible", 2, map[string]*string{"min.insync.replicas": text("3")})
	create("small", 3, map[string]*string{"min.insync.replicas": text("2"), "max.message.bytes": text("1000")})
	create("compacted", 3, map[string]*string{"min.insync.replicas": text("2"), "cleanup.policy": text("compact,delete")})
	s := open(t, clustertest.Access(t, kafkatest.Properties(seed, "max.request.size", "5000")), conn.Options{})
	got := map[string]diagnosis.List{}
	names := []string{"good", "single", "weak", "brittle", "pair", "impossible", "small", "compacted", "missing", "not legal", "good"}
	for _, f := range s.Topics.Check(t.Context(), names) {
		got[f.Topic] = append(got[f.Topic], f)
	}
	require.Empty(t, got["good"])
	for name, want := range map[string]string{
		"single":     "only one replica; losing its broker loses even acknowledged records",
		"weak":       "min.insync.replicas is 1 with 3 replicas",
		"brittle":    "min.insync.replicas is 3, equal to the replication factor: one broker outage stops all writes",
		"pair":       "min.insync.replicas is 1 with 2 replicas",
		"impossible": "min.insync.replicas is 3 with 2 replicas: no record can be acknowledged",
		"small":      "max.message.bytes is 1000, below the client's max.request.size of 5000",
		"compacted":  "compacted (cleanup.policy)",
		"missing":    "does not exist (UNKNOWN_TOPIC_OR_PARTITION)",
		"not legal":  "the name contains ' '",
	} {
		require.Len(t, got[name], 1, name)
		require.Contains(t, got[name][0].Reason, want)
		require.Equal(t, name == "impossible" || name == "missing" || name == "not legal", got[name][0].Severity == diagnosis.Fault, name)
	}
	require.Equal(t, "raise it to 2: kafka-configs.sh --bootstrap-server "+seed+" --alter --entity-type topics --entity-name 'weak' --add-config min.insync.replicas=2", got["weak"][0].Fix.String())
	require.NotContains(t, got["pair"][0].Fix.String(), "kafka-configs.sh", "with two replicas, requiring both stops writes at every broker restart")

	k.Close()
	down := open(t, clustertest.Access(t, kafkatest.Properties(seed, "request.timeout.ms", "1000")), conn.Options{}).Topics.Check(t.Context(), []string{"good"})
	require.Len(t, down, 1)
	require.Equal(t, diagnosis.Fault, down[0].Severity)
	require.Contains(t, down[0].Reason, "metadata lookup failed: kafka broker "+seed)
}

const policyMessage = "not allowed on this plan"

// clusterWithPolicy refuses topics that set a configuration with this prefix, or all topics if it is empty.
func clusterWithPolicy(t *testing.T, code *kerr.Error, prefix string) string {
	c := kafkatest.Cluster(t)
	c.ControlKey(kmsg.CreateTopics.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		topic := r.(*kmsg.CreateTopicsRequest).Topics[0]
		response := r.ResponseKind().(*kmsg.CreateTopicsResponse)
		response.Topics = []kmsg.CreateTopicsResponseTopic{{Topic: topic.Topic, ErrorCode: code.Code, ErrorMessage: new(policyMessage)}}
		return response, nil, prefix == "" || slices.ContainsFunc(topic.Configs, func(c kmsg.CreateTopicsRequestTopicConfig) bool {
			return strings.HasPrefix(c.Name, prefix)
		})
	})
	return c.ListenAddrs()[0]
}

func TestTopicPolicy_ControlTopicDropsSegmentSettings(t *testing.T) {
	t.Parallel()
	for _, code := range []*kerr.Error{kerr.PolicyViolation, kerr.InvalidConfig, kerr.InvalidRequest} {
		all := kafkatest.NewOwners()
		startGroup(t, clusterWithPolicy(t, code, "segment."), control.Options{Outbox: "shop", Table: "t", Lanes: 2}, kafkatest.NewKeeper(t, all, "a"), conn.Options{})
		kafkatest.Until(t, "lanes after "+code.Message, func() bool { return all.Count("a") == 2 })
	}
}

func TestTopicPolicy_ShowsTheBrokersMessage(t *testing.T) {
	t.Parallel()
	seed := clusterWithPolicy(t, kerr.PolicyViolation, "")
	r := startGroup(t, seed, control.Options{Outbox: "shop", Table: "t", Lanes: 2}, kafkatest.NewKeeper(t, kafkatest.NewOwners(), "a"), conn.Options{})
	err := r.Wait(t)
	require.ErrorContains(t, err, policyMessage)
	require.ErrorContains(t, err, "2 partitions and cleanup.policy=compact")

	s := open(t, clustertest.Access(t, kafkatest.Properties(seed)), conn.Options{CreateTopics: conn.CreateTopics{Partitions: 1}})
	require.Contains(t, s.Topics.Check(t.Context(), []string{"orders"})[0].Reason, policyMessage)
}
