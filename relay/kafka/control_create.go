package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/postrider/postrider/relay"
)

// createControl creates the compacted control topic. Small segments are compacted sooner, but managed clusters may
// forbid them, and nothing depends on them.
func (g *Group) createControl(ctx context.Context, adm *kadm.Client) error {
	create := func(settings map[string]*string) (kadm.CreateTopicResponse, error) {
		settings["cleanup.policy"] = new("compact")
		results, err := adm.CreateTopics(ctx, g.o.Lanes, cmp.Or(g.o.Replication, -1), settings, g.topic)
		return results[g.topic], err
	}
	result, err := create(map[string]*string{"segment.bytes": new("16777216"), "segment.ms": new("3600000")})
	if violatesPolicy(result.Err) {
		g.log.Info("control topic settings rejected; retrying with only cleanup.policy=compact", "topic", g.topic, "error", creationError(result).Error())
		result, err = create(map[string]*string{})
	}
	if err != nil {
		return fmt.Errorf("create the control topic: %w", err)
	}
	switch err := creationError(result); {
	case err == nil:
		g.log.Info("control topic created", "topic", g.topic, "lanes", g.o.Lanes)
	case errors.Is(err, kerr.TopicAlreadyExists), kerr.IsRetriable(err):
	case violatesPolicy(err):
		return &relay.SetupError{Kind: relay.SetupUsage, Thing: "topic " + g.topic, Reason: "cannot be created: " + err.Error(), Err: err,
			Fix: fmt.Sprintf("create it with %d partitions and cleanup.policy=compact\n"+
				"or adapt outbox.name, relay.lanes or relay.create_topics.replication_factor to the cluster's policy", g.o.Lanes)}
	default:
		return g.setup(err)
	}
	return nil
}

func violatesPolicy(err error) bool {
	return errors.Is(err, kerr.PolicyViolation) || errors.Is(err, kerr.InvalidConfig) || errors.Is(err, kerr.InvalidRequest)
}

// creationError adds the broker's message, which alone says what a policy demands.
func creationError(r kadm.CreateTopicResponse) error {
	if r.Err == nil || r.ErrMessage == "" {
		return r.Err
	}
	return fmt.Errorf("%w Broker message: %q", r.Err, r.ErrMessage)
}
