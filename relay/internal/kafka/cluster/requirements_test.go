package cluster_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/tests/clustertest"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

func TestGroup_RefusesAnotherTable(t *testing.T) {
	t.Parallel()
	seed := kafkatest.Cluster(t).ListenAddrs()[0]
	all := kafkatest.NewOwners()
	o := control.Options{Outbox: "shop", Table: "postgres://db/app outbox_events", Lanes: 2}
	startGroup(t, seed, o, kafkatest.NewKeeper(t, all, "a"), conn.Options{})
	kafkatest.Until(t, "owned", func() bool { return all.Count("a") == 2 })
	o.Table = "mysql://other/x outbox_event"
	err := startGroup(t, seed, o, kafkatest.NewKeeper(t, all, "b"), conn.Options{}).Refusal(t)
	for _, want := range []string{"outbox.name shop", "postgres://db/app outbox_events", o.Table, "a unique outbox.name"} {
		require.ErrorContains(t, err, want)
	}
}

// TestGroup_AcceptsAMovedTableAfterAnOffsetReset pg_upgrade changes the name of a database. Resetting the offsets removes the binding to the old one.
func TestGroup_AcceptsAMovedTableAfterAnOffsetReset(t *testing.T) {
	t.Parallel()
	seed := kafkatest.Cluster(t).ListenAddrs()[0]
	all := kafkatest.NewOwners()
	o := control.Options{Outbox: "shop", Table: "PostgreSQL 1, outbox_events", Lanes: 2}
	before := startGroup(t, seed, o, kafkatest.NewKeeper(t, all, "a"), conn.Options{})
	kafkatest.Until(t, "owned", func() bool { return all.Count("a") == 2 })
	require.NoError(t, before.Stop(t))
	o.Table = "PostgreSQL 2, outbox_events"
	refused := startGroup(t, seed, o, kafkatest.NewKeeper(t, all, "b"), conn.Options{})
	err := refused.Wait(t)
	require.ErrorContains(t, err, "an upgrade")
	require.ErrorContains(t, err, "postrider lanes reset")
	// Resetting the offsets with Kafka's own tools works too.
	client, err := kgo.NewClient(kgo.SeedBrokers(seed))
	require.NoError(t, err)
	defer client.Close()
	var earliest kadm.Offsets
	earliest.Add(kadm.Offset{Topic: "shop.postrider", Partition: 0, LeaderEpoch: -1})
	earliest.Add(kadm.Offset{Topic: "shop.postrider", Partition: 1, LeaderEpoch: -1})
	require.NoError(t, kadm.NewClient(client).CommitAllOffsets(t.Context(), "shop.postrider", earliest))
	startGroup(t, seed, o, kafkatest.NewKeeper(t, all, "c"), conn.Options{})
	kafkatest.Until(t, "owned", func() bool { return all.Count("c") == 2 })
}

// The error deliver before the first event, and names the cause and the remedy.
func TestGroup_RefusesAnUnsuitableCluster(t *testing.T) {
	t.Parallel()
	topic := func(partitions int32, settings map[string]string) func(*testing.T, *kfake.Cluster) {
		return func(t *testing.T, k *kfake.Cluster) {
			kafkatest.CreateTopic(t, k.ListenAddrs()[0], "shop.postrider", partitions, settings)
		}
	}
	old := kversion.Stable()
	old.SetMaxKeyVersion(int16(kmsg.ConsumerGroupHeartbeat), 0)
	orReset := " on the topic; or " + control.HintReset.String()
	for name, c := range map[string]struct {
		opts   []kfake.Opt
		before func(*testing.T, *kfake.Cluster)
		props  []string
		kind   diagnosis.Kind
		want   string
	}{
		"transaction.max.timeout.ms": {opts: []kfake.Opt{kfake.BrokerConfigs(map[string]string{"transaction.max.timeout.ms": "10000"})}, kind: diagnosis.Usage,
			want: "relay.delivery: the transaction timeout of 15s exceeds the brokers' transaction.max.timeout.ms; lower kafka.transaction.timeout.ms; or raise transaction.max.timeout.ms on the brokers; or set delivery: at-least-once"},
		"lanes": {before: topic(3, map[string]string{"cleanup.policy": "compact"}), kind: diagnosis.Conflict,
			want: "topic shop.postrider: has 3 partitions, but relay.lanes is 2; the two must match; set relay.lanes: 3; or, to change the number of lanes, " + control.HintReset.String()},
		"cleanup.policy": {before: topic(2, nil), kind: diagnosis.Conflict,
			want: "topic shop.postrider: stores lane progress, which must not expire, but its cleanup.policy is delete; set cleanup.policy=compact" + orReset},
		"cleanup.policy, both": {before: topic(2, map[string]string{"cleanup.policy": "compact,delete"}), kind: diagnosis.Conflict,
			want: "topic shop.postrider: stores lane progress, which must not expire, but its cleanup.policy is compact,delete; set cleanup.policy=compact" + orReset},
		"max.message.bytes": {before: topic(2, map[string]string{"cleanup.policy": "compact", "max.message.bytes": "100000"}), kind: diagnosis.Conflict,
			want: "topic shop.postrider: its max.message.bytes is 100000, but progress records need up to 278528; set max.message.bytes=278528" + orReset},
		"min.insync.replicas": {before: topic(2, map[string]string{"cleanup.policy": "compact", "min.insync.replicas": "2"}), kind: diagnosis.Conflict,
			want: "topic shop.postrider: min.insync.replicas is 2 with 1 replicas: no record can be acknowledged; set min.insync.replicas=1" + orReset},
		"group.protocol, brokers too old": {opts: []kfake.Opt{kfake.MaxVersions(old)}, props: []string{"group.protocol", "consumer"}, kind: diagnosis.Usage,
			want: "kafka.group.protocol: the consumer protocol is unavailable: broker 0 does not support it; set group.protocol: classic; or run Kafka 4.0 or later on all brokers, with the feature group.version=1 and consumer in group.coordinator.rebalance.protocols"},
		"group.protocol, switched off": {before: func(_ *testing.T, k *kfake.Cluster) {
			k.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.ConsumerGroupHeartbeat}, Err: kerr.UnsupportedVersion, TopLevel: true, Count: -1})
		}, props: []string{"group.protocol", "consumer"}, kind: diagnosis.Usage,
			want: "kafka.group.protocol: the consumer protocol is unavailable: it is disabled on the brokers; set group.protocol: classic; or run Kafka 4.0 or later on all brokers, with the feature group.version=1 and consumer in group.coordinator.rebalance.protocols"},
		"another assignor": {before: func(t *testing.T, k *kfake.Cluster) {
			kafkatest.CreateTopic(t, k.ListenAddrs()[0], "shop.postrider", 2, map[string]string{"cleanup.policy": "compact"})
			c := kafkatest.Client(t, k.ListenAddrs()[0], kgo.ConsumerGroup("shop.postrider"), kgo.ConsumeTopics("shop.postrider"), kgo.Balancers(kgo.RangeBalancer()))
			kafkatest.Until(t, "another consumer is a member", func() bool { _, gen := c.GroupMetadata(); return gen > 0 })
		}, kind: diagnosis.Conflict,
			want: "group shop.postrider: its members use an unknown assignment protocol; they are not relays, or run a different version; " +
				"list them: postrider lanes reset --dry-run; if they are relays of this outbox, stop them; otherwise choose another outbox.name"},
		"session": {opts: []kfake.Opt{kfake.BrokerConfigs(map[string]string{"group.min.session.timeout.ms": "12000"})}, kind: diagnosis.Usage,
			want: "relay.session_timeout: 10s is outside the range the brokers allow; choose a value between group.min.session.timeout.ms (6s by default) and group.max.session.timeout.ms"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			k := kafkatest.Cluster(t, c.opts...)
			if c.before != nil {
				c.before(t, k)
			}
			seed := k.ListenAddrs()[0]
			setup := refusal(t, clustertest.Access(t, kafkatest.Properties(seed, c.props...)), control.Options{Outbox: "shop", Relay: "a", Table: "t", Lanes: 2, Flows: 1})
			require.Equal(t, c.want, setup.Error())
			require.Equal(t, c.kind, setup.Kind)
		})
	}
}

func TestPreflight_ReportsDisabledPartitionVerification(t *testing.T) {
	t.Parallel()
	for value, findings := range map[string]int{"true": 0, "false": 1} {
		k := kafkatest.Cluster(t, kfake.MaxVersions(kversion.V3_9_0()), kfake.BrokerConfigs(map[string]string{"transaction.partition.verification.enable": value}))
		r := preflight.NewReport()
		g := clustertest.Group(t, clustertest.Access(t, kafkatest.Properties(k.ListenAddrs()[0])), conn.Options{}, control.Options{Outbox: "shop", Table: "t", Lanes: 1, Flows: 1}, nil)
		t.Cleanup(g.Close)
		g.Topic().Preflight(t.Context(), r, nil, g.Guard.Check)
		require.Len(t, r.Findings, findings)
		require.Contains(t, fmt.Sprint(r.Notes), "transaction protocol v1")
	}
}

func TestGroup_UsesTheConfiguredTransactionTimeout(t *testing.T) {
	t.Parallel()
	k := kafkatest.Cluster(t)
	k.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.InitProducerID}, Err: kerr.InvalidTransactionTimeout, Count: -1,
		When: func(r kmsg.Request) bool { return r.(*kmsg.InitProducerIDRequest).TransactionTimeoutMillis > 14_000 }})
	all := kafkatest.NewOwners()
	startGroup(t, k.ListenAddrs()[0], control.Options{Outbox: "shop", Table: "t", Lanes: 1, Flows: 1}, kafkatest.NewKeeper(t, all, "a"), conn.Options{}, "transaction.timeout.ms", "14000")
	kafkatest.Until(t, "a owns the lane, although the default timeout is rejected", func() bool { return all.Count("a") == 1 })
}
