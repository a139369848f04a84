package testtopic

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
)

// Replication waits for a topic, and returns its replicas and min.insync.replicas, as in "3/2".
func Replication(t testing.TB, admin *kadm.Client, name string) (text string) {
	t.Helper()
	require.Eventually(t, func() bool {
		topics, _ := admin.ListTopics(t.Context(), name)
		described, _ := admin.DescribeTopicConfigs(t.Context(), name)
		for _, topic := range described {
			for _, config := range topic.Configs {
				if replicas := topics[name].Partitions.NumReplicas(); config.Key == "min.insync.replicas" && replicas > 0 {
					text = fmt.Sprint(replicas, "/", config.MaybeValue())
				}
			}
		}
		return text != ""
	}, time.Minute, 50*time.Millisecond, "topic %s was not created", name)
	return text
}
