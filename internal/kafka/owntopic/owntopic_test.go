package owntopic

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// cluster has a number of brokers and defaults. A factor of -1 means that it does not tell them.
type cluster struct {
	brokers int
	factor  int16
	inSync  string
}

func (c cluster) Request(_ context.Context, r kmsg.Request) (kmsg.Response, error) {
	if request, ok := r.(*kmsg.CreateTopicsRequest); !ok {
		return &kmsg.MetadataResponse{Brokers: make([]kmsg.MetadataResponseBroker, c.brokers)}, nil
	} else if !request.ValidateOnly {
		return nil, errors.New("asking for the defaults created a topic")
	}
	return &kmsg.CreateTopicsResponse{Topics: []kmsg.CreateTopicsResponseTopic{{ReplicationFactor: c.factor,
		Configs: []kmsg.CreateTopicsResponseTopicConfig{{Name: minInSync, Value: &c.inSync}}}}}, nil
}

func TestCreate_RaisesOnlyLowDefaults(t *testing.T) {
	stock := cluster{3, 1, "1"}
	for name, c := range map[string]struct {
		cluster    cluster
		configured int16
		refusal    error
		want       string // the factor and min.insync.replicas of each attempt
	}{
		"stock cluster":      {cluster: stock, want: "3/2"},
		"default asked for":  {cluster: stock, configured: -1, want: "3/2"},
		"one broker":         {cluster: cluster{1, 1, "1"}, want: "-1/"},
		"two brokers":        {cluster: cluster{2, 1, "1"}, want: "-1/"},
		"higher defaults":    {cluster: cluster{6, 5, "3"}, want: "-1/"},
		"only replicas":      {cluster: cluster{3, 3, "1"}, want: "-1/2"},
		"hidden defaults":    {cluster: cluster{3, -1, ""}, want: "3/2"},
		"configured one":     {cluster: stock, configured: 1, want: "1/"},
		"configured two":     {cluster: stock, configured: 2, want: "2/"},
		"configured four":    {cluster: cluster{4, 1, "1"}, configured: 4, want: "4/2"},
		"policy":             {cluster: stock, refusal: kerr.PolicyViolation, want: "3/2 -1/"},
		"policy, configured": {cluster: stock, configured: 3, refusal: kerr.InvalidConfig, want: "3/2 3/"},
		"too few to place":   {cluster: stock, refusal: kerr.InvalidReplicationFactor, want: "3/2 -1/"},
		"missing ACL":        {cluster: stock, refusal: kerr.TopicAuthorizationFailed, want: "3/2"},
		"timeout":            {cluster: stock, refusal: kerr.RequestTimedOut, want: "3/2"},
	} {
		var attempts []string
		err := Create(t.Context(), c.cluster, "g.dead", c.configured, func(r Replication) error {
			attempts = append(attempts, fmt.Sprint(r.Factor, "/", r.Configs[minInSync]))
			return c.refusal
		})
		if got := strings.Join(attempts, " "); got != c.want || !errors.Is(err, c.refusal) {
			t.Errorf("%s: tried %q with error %v; want %q", name, got, err, c.want)
		}
	}
}
