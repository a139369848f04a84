package cluster_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/source/lineage"
	"github.com/postrider/postrider/relay/internal/tests/clustertest"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

func without(keys ...kmsg.Key) kfake.Opt {
	versions := kversion.Stable()
	for _, key := range keys {
		versions.SetMaxKeyVersion(int16(key), -1)
	}
	return kfake.MaxVersions(versions)
}

func reset(t *testing.T, seed string, o control.Options, opts conn.Options) error {
	t.Helper()
	g := clustertest.Group(t, clustertest.Access(t, kafkatest.Properties(seed)), opts, o, nil)
	t.Cleanup(g.Close)
	survey, err := g.Guard.Survey(t.Context(), lineage.Confirm, false)
	if err != nil {
		return err
	}
	return g.Guard.Rebind(t.Context(), survey)
}

func TestReset_WorksWithoutListTransactions(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		versions kfake.Opt
		flows    int
	}{
		"Kafka 2.8":       {kfake.MaxVersions(kversion.V2_8_0()), 0},
		"transactions v2": {without(kmsg.ListTransactions, kmsg.DescribeTransactions, kmsg.DescribeProducers), 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			seed := kafkatest.Cluster(t, c.versions).ListenAddrs()[0]
			o := control.Options{Outbox: "shop", Table: "old", Flows: c.flows}
			for _, o.Lanes = range []int32{2, 3, 1} {
				var resetLog, relayLog logLines
				o.Table = fmt.Sprint("table ", o.Lanes)
				require.NoError(t, reset(t, seed, o, conn.Options{Logger: resetLog.logger()}))
				require.Len(t, resetLog.with("ListTransactions"), 1)

				all := kafkatest.NewOwners()
				g := startGroup(t, seed, o, kafkatest.NewKeeper(t, all, "a"), conn.Options{Logger: relayLog.logger()})
				require.NoError(t, g.RefusedOr(t, func() bool { return all.Count("a") == int(o.Lanes) }))
				require.NoError(t, g.Topic().FenceDeparted(t.Context()))
				require.NoError(t, g.Stop(t))
				require.Len(t, relayLog.with("ListTransactions"), 1)
			}
		})
	}
}

func TestReset_FailsIfTransactionsCanBeListedButAreNot(t *testing.T) {
	t.Parallel()
	k := kafkatest.Cluster(t)
	k.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.ListTransactions}, Err: kerr.UnknownServerError, TopLevel: true, Count: -1})
	require.ErrorContains(t, reset(t, k.ListenAddrs()[0], control.Options{Outbox: "shop", Table: "t", Lanes: 1}, conn.Options{}), "list the transactions")
}

func TestReset_NamesAChangeThatTheBrokersCannotMake(t *testing.T) {
	t.Parallel()
	seed := kafkatest.Cluster(t, without(kmsg.CreatePartitions, kmsg.DeleteTopics, kmsg.IncrementalAlterConfigs)).ListenAddrs()[0]
	kafkatest.CreateTopic(t, seed, "shop.postrider", 2, nil)
	for lanes, want := range map[int32][]string{1: {"DeleteTopics", "delete it"}, 2: {"IncrementalAlterConfigs", "cleanup.policy=compact"}, 3: {"CreatePartitions", "3 partitions"}} {
		setup := diagnosis.As(reset(t, seed, control.Options{Outbox: "shop", Table: "t", Lanes: lanes}, conn.Options{}))
		require.NotNil(t, setup)
		require.Contains(t, setup.Reason, want[0])
		require.Contains(t, setup.Fix.String(), want[1])
	}
}

func TestUncheckedCompactionIsReportedOnce(t *testing.T) {
	t.Parallel()
	for name, forbidden := range map[string]bool{"no ACL": true, "no API": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			opts := []kfake.Opt{kfake.SeedTopics(1, "orders", "shop.postrider")}
			if !forbidden {
				opts = append(opts, without(kmsg.DescribeConfigs))
			}
			k := kafkatest.Cluster(t, opts...)
			k.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeConfigs}, Err: kerr.TopicAuthorizationFailed, Count: -1})
			seed := k.ListenAddrs()[0]
			var log logLines
			all, o := kafkatest.NewOwners(), control.Options{Outbox: "shop", Table: "t", Lanes: 1}
			g := startGroup(t, seed, o, kafkatest.NewKeeper(t, all, "a"), conn.Options{Logger: log.logger()})
			require.NoError(t, g.RefusedOr(t, func() bool { return all.Count("a") == 1 }))
			for _, f := range open(t, clustertest.Access(t, kafkatest.Properties(seed)), conn.Options{}).Topics.Check(t.Context(), []string{"orders"}) {
				require.Equal(t, diagnosis.Fact, f.Severity, "%s", f)
			}
			require.NoError(t, g.Topic().Prepare(t.Context()))
			warnings := log.with("level=WARN")
			require.Len(t, warnings, 1)

			doctor := clustertest.Group(t, clustertest.Access(t, kafkatest.Properties(seed)), conn.Options{}, o, nil)
			t.Cleanup(doctor.Close)
			r := preflight.NewReport()
			doctor.Topic().Preflight(t.Context(), r, nil, doctor.Guard.Check)
			require.Empty(t, r.Findings)
			require.Len(t, r.Skipped, 1)
			require.Equal(t, "kafka.control-topic", r.Skipped[0].ID)
			for _, text := range []string{warnings[0], r.Skipped[0].Reason.String()} {
				require.Contains(t, text, "compaction is unchecked")
				require.Contains(t, text, "log position")
				require.Equal(t, forbidden, strings.Contains(text, "--operation DescribeConfigs"), text)
			}
		})
	}
}
