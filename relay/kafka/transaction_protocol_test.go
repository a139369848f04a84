package kafka

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/ops/preflight"
)

func TestGroup_ChoosesTransactionProtocol(t *testing.T) {
	t.Parallel()
	const impossible = "impossible on this cluster: a broker does not support ListTransactions v0"
	for name, c := range map[string]struct {
		versions       *kversion.Versions
		auto, explicit string // the protocol, or part of the error
	}{
		"4.0":        {kversion.V4_0_0(), "v2", "v1"},
		"3.9":        {kversion.V3_9_0(), "v1", "v1"},
		"3.7":        {kversion.V3_7_0(), "v1", "v1"},
		"3.6":        {kversion.V3_6_0(), "set relay.transaction_protocol: v1", "v1"},
		"3.0":        {kversion.V3_0_0(), "untested on this cluster: a broker does not support AddPartitionsToTxn v4", "v1"},
		"2.8":        {kversion.V2_8_0(), impossible, impossible},
		"redpanda.1": {kversion.V3_9_0(), "it runs Redpanda", "v1"},
	} {
		t.Run(name, func(t *testing.T) {
			seed := cluster(t, kfake.MaxVersions(c.versions), kfake.ClusterID(name)).ListenAddrs()[0]
			for explicit, want := range map[bool]string{false: c.auto, true: c.explicit} {
				g := idleGroup(t, seed, explicit)
				err := g.checkTransactions(t.Context())
				if p := txnProtocol(want); p == txnV1 || p == txnV2 {
					require.NoError(t, err)
					require.Equal(t, p, g.protocol())
				} else {
					require.ErrorContains(t, err, want)
					require.Equal(t, relay.SetupUsage, relay.AsSetup(err).Kind)
				}
			}
		})
	}
}

func idleGroup(t *testing.T, seed string, v1 bool) *Group {
	g, err := NewGroup(parsed(t, properties(seed)), Options{}, GroupOptions{Name: "shop", Table: "t", Lanes: 1, Flows: 1, TransactionsV1: v1})
	require.NoError(t, err)
	t.Cleanup(func() { _ = g.Close(contextOf(t)) })
	return g
}

func TestPreflight_PartitionVerification(t *testing.T) {
	t.Parallel()
	for value, findings := range map[string]int{"true": 0, "false": 1} {
		k := cluster(t, kfake.MaxVersions(kversion.V3_9_0()), kfake.BrokerConfigs(map[string]string{"transaction.partition.verification.enable": value}))
		r := preflight.NewReport()
		idleGroup(t, k.ListenAddrs()[0], false).Preflight(t.Context(), r, nil)
		require.Len(t, r.Findings, findings)
		require.Contains(t, fmt.Sprint(r.Notes), "transaction protocol v1")
	}
}

func TestTransactions_FeatureRaisedWhileRunning(t *testing.T) {
	t.Parallel()
	seed := cluster(t).ListenAddrs()[0]
	setLevel := func(level int16, upgradeType int8) {
		req := kmsg.NewPtrUpdateFeaturesRequest()
		req.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: "transaction.version", MaxVersionLevel: level, UpgradeType: upgradeType}}
		resp, err := req.RequestWith(t.Context(), plainClient(t, seed))
		require.NoError(t, err)
		require.Zero(t, resp.ErrorCode)
	}
	const upgrade, downgrade = 1, 2
	setLevel(1, downgrade)
	topic := newTopic(t, seed, 1, nil)
	s := openTx(t, seed, newLanes(t, seed, 1), Options{Patience: time.Minute})
	for n := range 2 * unmarked {
		if n == 1 {
			setLevel(2, upgrade)
		}
		insist(t, s, row(topic, "k", fmt.Sprint(n), 0))
	}
	inOrderCommitted(t, seed, topic, 1, 2*unmarked)
	for _, r := range committedRecords(t, seed, topic)[0] {
		require.Zero(t, r.ProducerEpoch, "v2 would advance the epoch")
	}
	require.Equal(t, txnV2, newLanes(t, seed, 1).protocol(), "after a restart")
}
