// Package testtopic creates Kafka topics for tests.
package testtopic

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Create creates a topic with the cluster's default replication and waits until every partition has a working
// leader. The controller confirms a topic before the brokers know it, by several seconds on a busy machine.
// It also waits until groups can commit offsets, so that a test can be the first on a new broker.
func Create(t testing.TB, admin *kadm.Client, name string, partitions int32, configs map[string]*string) {
	t.Helper()
	_, err := admin.CreateTopic(t.Context(), partitions, -1, configs, name)
	require.NoError(t, err)
	awaitLeaders(t, admin, name, partitions)
	// A broker creates its offsets topic when it is first asked for a group, and has no coordinator until then.
	require.Eventually(t, func() bool {
		_, err := admin.FetchOffsets(t.Context(), name)
		return err == nil || errors.Is(err, kerr.GroupIDNotFound)
	}, time.Minute, 20*time.Millisecond, "the cluster has no group coordinator")
}

// Grow raises a topic's number of partitions and waits for their leaders, as Create does.
func Grow(t testing.TB, admin *kadm.Client, name string, partitions int32) {
	t.Helper()
	results, err := admin.UpdatePartitions(t.Context(), int(partitions), name)
	require.NoError(t, errors.Join(err, results.Error()))
	awaitLeaders(t, admin, name, partitions)
}

func awaitLeaders(t testing.TB, admin *kadm.Client, name string, partitions int32) {
	t.Helper()
	require.Eventually(t, func() bool {
		ends, err := admin.ListEndOffsets(t.Context(), name)
		return err == nil && ends.Error() == nil && len(ends[name]) == int(partitions)
	}, time.Minute, 20*time.Millisecond, "topic %s has no leaders", name)
}
