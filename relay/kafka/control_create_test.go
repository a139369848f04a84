package kafka

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const policyMessage = "not allowed on this plan"

// clusterWithPolicy refuses topics that set a configuration with this prefix, or all topics if it is empty.
func clusterWithPolicy(t *testing.T, code *kerr.Error, prefix string) string {
	c := cluster(t)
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
		all := &ownership{owner: map[int32]string{}}
		startGroup(t, clusterWithPolicy(t, code, "segment."), GroupOptions{Name: "shop", Table: "t", Lanes: 2}, newKeeper(t, all, "a"), Options{})
		until(t, time.Minute, "lanes after "+code.Message, func() bool { return all.has("a") == 2 })
	}
}

func TestTopicPolicy_ShowsTheBrokersMessage(t *testing.T) {
	t.Parallel()
	seed := clusterWithPolicy(t, kerr.PolicyViolation, "")
	r := startGroup(t, seed, GroupOptions{Name: "shop", Table: "t", Lanes: 2}, newKeeper(t, &ownership{}, "a"), Options{})
	err := <-r.done
	r.done <- nil
	require.ErrorContains(t, err, policyMessage)
	require.ErrorContains(t, err, "2 partitions and cleanup.policy=compact")

	s := open(t, parsed(t, properties(seed)), Options{CreateTopics: CreateTopics{Partitions: 1}})
	found, err := s.describe(t.Context(), []string{"orders"})
	require.NoError(t, err)
	require.Contains(t, found[0].failure.Text, policyMessage)
}
