package copytopic

import (
	"context"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// cappedCluster refuses a max.message.bytes above its cap.
type cappedCluster struct {
	cap, requested int
	refusal        *kerr.Error
}

func (c *cappedCluster) Request(_ context.Context, r kmsg.Request) (kmsg.Response, error) {
	c.requested = 0
	for _, config := range r.(*kmsg.CreateTopicsRequest).Topics[0].Configs {
		if config.Name == "max.message.bytes" {
			c.requested, _ = strconv.Atoi(*config.Value)
		}
	}
	topics := make([]kmsg.CreateTopicsResponseTopic, 1)
	if c.requested > c.cap {
		topics[0].ErrorCode = c.refusal.Code
	}
	return &kmsg.CreateTopicsResponse{Topics: topics}, nil
}

func TestCreate_StaysWithinClusterPolicy(t *testing.T) {
	for limit, want := range map[int]int{1 << 30: MaxBytes, 8 << 20: 8 << 20, 1 << 20: 0} {
		for _, refusal := range []*kerr.Error{kerr.PolicyViolation, kerr.InvalidConfig, kerr.InvalidRequest} {
			cluster := &cappedCluster{cap: limit, refusal: refusal}
			if err := Create(t.Context(), cluster, "g.dead", 1, 1); err != nil || cluster.requested != want {
				t.Errorf("cap %d: created with %d, error %v; want %d", limit, cluster.requested, err, want)
			}
		}
	}
}

// retainingCluster refuses a retention if it is strict.
type retainingCluster struct {
	strict    bool
	retention string
}

func (c *retainingCluster) Request(_ context.Context, r kmsg.Request) (kmsg.Response, error) {
	c.retention = ""
	for _, config := range r.(*kmsg.CreateTopicsRequest).Topics[0].Configs {
		if config.Name == "retention.ms" {
			c.retention = *config.Value
		}
	}
	topics := make([]kmsg.CreateTopicsResponseTopic, 1)
	if c.strict && c.retention != "" {
		topics[0].ErrorCode = kerr.PolicyViolation.Code
	}
	return &kmsg.CreateTopicsResponse{Topics: topics}, nil
}

func TestCreateKept_NeverExpiresWhereTheClusterAllows(t *testing.T) {
	for strict, want := range map[bool]string{false: "-1", true: ""} {
		cluster := &retainingCluster{strict: strict}
		if err := CreateKept(t.Context(), cluster, "g.dead", 1, 1); err != nil || cluster.retention != want {
			t.Errorf("strict %t: got %q, error %v", strict, cluster.retention, err)
		}
		if err := Create(t.Context(), cluster, "g.replay", 1, 1); err != nil || cluster.retention != "" {
			t.Errorf("a replay topic got %q, error %v", cluster.retention, err)
		}
	}
}
