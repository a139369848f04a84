package e2e

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kversion"
)

func TestTransactionProtocol_OldBrokersNeedTheSetting(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, r.name), kfake.MaxVersions(kversion.V3_6_0()))
	require.NoError(t, err)
	t.Cleanup(cluster.Close)
	r.set("kafka.bootstrap.servers", cluster.ListenAddrs()[0])
	r.ownTable()
	r.insert(10, 2)

	const remedy = "set relay.transaction_protocol: v1"
	_, stderr, code := r.run("run", "--until-drained")
	require.Equal(t, 2, code, stderr)
	require.Contains(t, stderr, remedy)
	require.Zero(t, r.count("status = 'SENT'"))
	report, _, _ := r.run("doctor")
	require.Contains(t, report, remedy)

	r.set("relay.transaction_protocol", "v1")
	_, stderr, code = r.run("run", "--until-drained")
	require.Zero(t, code, stderr)
	require.Contains(t, stderr, "exactly-once is untested on this cluster")
	require.Equal(t, 10, r.count("status = 'SENT'"))
	report, _, _ = r.run("doctor")
	require.NotContains(t, report, remedy)
}
