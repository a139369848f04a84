// Package testtopic creates Kafka topics for tests.
package testtopic

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
)

// Create creates a topic with the cluster's default replication and waits until every partition has a working
// leader. The controller confirms a topic before the brokers know it, by several seconds on a busy machine.
func Create(t testing.TB, admin *kadm.Client, name string, partitions int32, configs map[string]*string) {
	t.Helper()
	_, err := admin.CreateTopic(t.Context(), partitions, -1, configs, name)
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		ends, err := admin.ListEndOffsets(t.Context(), name)
		return err == nil && ends.Error() == nil && len(ends[name]) == int(partitions)
	}, time.Minute, 20*time.Millisecond, "topic %s has no leaders", name)
}
