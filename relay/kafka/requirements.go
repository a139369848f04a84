package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay"
)

// checkTransactions finds out before the first event whether the cluster and this user's rights are up to
// transactions. Delivery is never downgraded in silence.
func (g *Group) checkTransactions(ctx context.Context) error {
	if g.o.Flows == 0 {
		return nil
	}
	if err := g.chooseProtocol(ctx); err != nil {
		return err
	}
	err := g.beginNotes(ctx)
	switch {
	case errors.Is(err, kerr.InvalidTransactionTimeout):
		return &relay.SetupError{Kind: relay.SetupUsage, Thing: "relay.delivery", Err: err,
			Reason: fmt.Sprintf("the transaction timeout of %s exceeds the brokers' transaction.max.timeout.ms", g.lend.cfg.transactionTimeout),
			Fix:    "lower kafka.transaction.timeout.ms\nor raise transaction.max.timeout.ms on the brokers\nor set delivery: at-least-once"}
	case err != nil:
		return fmt.Errorf("initialize a transactional id: %w", err)
	}
	return nil
}

// checkProtocol finds out whether the brokers speak the group protocol that was asked for: the client library would
// use the classic one otherwise and not say so. The member that is told to leave does not exist.
func (g *Group) checkProtocol(ctx context.Context) error {
	if !g.lend.cfg.consumerProtocol {
		return nil
	}
	c := g.lend.current().Client
	refused := func(reason string) error {
		return &relay.SetupError{Kind: relay.SetupUsage, Thing: "kafka.group.protocol", Reason: "the consumer protocol is unavailable: " + reason,
			Fix: "set group.protocol: classic\nor run Kafka 4.0 or later on all brokers, with the feature group.version=1 and consumer in group.coordinator.rebalance.protocols"}
	}
	old, err := lacking(ctx, c, kmsg.ConsumerGroupHeartbeat, 1)
	switch {
	case err != nil:
		return err
	case old != "":
		return refused("broker " + old + " does not support it")
	}
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch = g.topic, "check", -1
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return fmt.Errorf("check the group protocol: %w", err)
	}
	switch err := kerr.ErrorForCode(resp.ErrorCode); {
	case errors.Is(err, kerr.UnsupportedVersion):
		return refused("it is disabled on the brokers")
	case forbidden(err), kerr.IsRetriable(err):
		return fmt.Errorf("check the group protocol: %w", err)
	}
	return nil
}

// checkRights says whether this user may do with the control topic what it will have to.
func (g *Group) checkRights(t kadm.TopicDetail) error {
	if len(t.AuthorizedOperations) == 0 {
		return nil // the brokers do not say
	}
	for _, op := range []kadm.ACLOperation{kadm.OpRead, kadm.OpWrite} {
		if !slices.Contains(t.AuthorizedOperations, op) {
			return g.setup(kerr.TopicAuthorizationFailed)
		}
	}
	return nil
}

// checkTopic judges how the control topic is kept. It may have been made by hand.
func (g *Group) checkTopic(ctx context.Context, t kadm.TopicDetail) error {
	if n := int32(len(t.Partitions)); n != g.o.Lanes {
		return &relay.SetupError{Kind: relay.SetupConflict, Thing: "topic " + g.topic,
			Reason: fmt.Sprintf("has %d partitions, but relay.lanes is %d; the two must match", n, g.o.Lanes),
			Fix:    fmt.Sprintf("set relay.lanes: %d\nor, to change the number of lanes, %s", n, hintReset)}
	}
	found, err := g.lend.describe(ctx, []string{g.topic})
	if err != nil {
		return fmt.Errorf("look up the control topic: %w", err)
	}
	info := found[0]
	if info.failure != nil {
		return fmt.Errorf("look up the control topic: %w", info.failure)
	}
	if reason, name, value := badSetting(info); name != "" {
		return &relay.SetupError{Kind: relay.SetupConflict, Thing: "topic " + g.topic, Reason: reason,
			Fix: fmt.Sprintf("set %s=%s on the topic\nor %s", name, value, hintReset)}
	}
	info.policy = "" // is as it should be
	for _, f := range g.lend.check(info) {
		g.log.Warn("control topic configuration problem", "topic", f.Topic, "problem", f.Problem, "advice", f.Advice)
	}
	return nil
}

// badSetting finds a setting of the control topic that relays cannot work with, and a value that they can.
func badSetting(info *topicInfo) (reason, name, value string) {
	switch {
	case info.configErr != nil:
	case info.policy != "compact":
		return "stores lane progress, which must not expire, but its cleanup.policy is " + info.policy, "cleanup.policy", "compact"
	case info.maxBytes < leastBytes:
		return fmt.Sprintf("its max.message.bytes is %d, but progress records need up to %d", info.maxBytes, leastBytes), "max.message.bytes", fmt.Sprint(leastBytes)
	case info.minISR > info.replication:
		return fmt.Sprintf("min.insync.replicas is %d with %d replicas: no record can be acknowledged", info.minISR, info.replication),
			"min.insync.replicas", fmt.Sprint(max(1, info.replication-1))
	}
	return "", "", ""
}

// leastBytes is what the control topic must take in one batch.
const leastBytes = maxNote + 16<<10
