package control

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/progress"
	"github.com/postrider/postrider/relay/internal/kafka/topics"
)

// minMessageBytes is the batch size that the topic must accept.
const minMessageBytes = progress.MaxRecord + 16<<10

// Prepare creates the topic if it is missing, and checks that a relay can work with it and join its group.
func (t *Topic) Prepare(ctx context.Context) error {
	if err := t.checkGroupProtocol(ctx); err != nil {
		return err
	}
	detail, err := t.findAuthorized(ctx)
	if err != nil {
		return err
	}
	return t.checkLayout(ctx, detail)
}

// Open is Prepare for a relay that only reads and writes records, and so needs neither the group nor a number of lanes.
func (t *Topic) Open(ctx context.Context) error {
	detail, err := t.findAuthorized(ctx)
	if err == nil {
		t.setID(detail.ID)
	}
	return err
}

func (t *Topic) findAuthorized(ctx context.Context) (kadm.TopicDetail, error) {
	detail, err := t.findOrCreate(ctx)
	if err != nil {
		return detail, err
	}
	return detail, t.checkACLs(detail)
}

// checkGroupProtocol refuses group.protocol: consumer on brokers without it, where the library would silently use the
// classic protocol. It asks by making a member leave that does not exist.
func (t *Topic) checkGroupProtocol(ctx context.Context) error {
	if !t.Conn.Config.ConsumerProtocol {
		return nil
	}
	client := t.Conn.Client().Client
	unavailable := func(reason string) error {
		return diagnosis.Usage.New("kafka.group.protocol", "the consumer protocol is unavailable: "+reason).
			Say("set group.protocol: classic\nor run Kafka 4.0 or later on all brokers, with the feature group.version=1 and consumer in group.coordinator.rebalance.protocols")
	}
	switch broker, err := brokerWithout(ctx, client, kmsg.ConsumerGroupHeartbeat, 1); {
	case err != nil:
		return err
	case broker != "":
		return unavailable("broker " + broker + " does not support it")
	}
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch = t.Name, "check", -1
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return fmt.Errorf("check the group protocol: %w", err)
	}
	switch err := kerr.ErrorForCode(resp.ErrorCode); {
	case errors.Is(err, kerr.UnsupportedVersion):
		return unavailable("it is disabled on the brokers")
	case conn.IsForbidden(err), kerr.IsRetriable(err):
		return fmt.Errorf("check the group protocol: %w", err)
	}
	return nil
}

func (t *Topic) checkACLs(detail kadm.TopicDetail) error {
	if topics.Denies(detail.AuthorizedOperations, kadm.OpRead) || topics.Denies(detail.AuthorizedOperations, kadm.OpWrite) {
		return t.Explain(kerr.TopicAuthorizationFailed)
	}
	return nil
}

// checkLayout checks the partitions and settings, since the topic may have been created by hand. It then records the id.
func (t *Topic) checkLayout(ctx context.Context, detail kadm.TopicDetail) error {
	if n := int32(len(detail.Partitions)); n != t.Lanes {
		return diagnosis.Conflict.New("topic "+t.Name,
			fmt.Sprintf("has %d partitions, but relay.lanes is %d; the two must match", n, t.Lanes)).
			Say(fmt.Sprintf("set relay.lanes: %d\nor, to change the number of lanes, ", n)).Then(HintReset)
	}
	info, err := t.describe(ctx)
	if err != nil {
		return err
	}
	if reason, name, value := badSetting(info); name != "" {
		return diagnosis.Conflict.New("topic "+t.Name, reason).
			Say("set " + name + "=" + value + " on the topic\nor ").Then(HintReset)
	}
	var findings diagnosis.List
	if info.ConfigErr != nil {
		findings = append(findings, t.unchecked(info))
	}
	for _, f := range append(findings, t.Cache.Findings(asOrdinary(info))...) {
		if _, logged := t.warned.LoadOrStore(f.Reason, true); !logged {
			t.Conn.Log.Warn("control topic configuration problem", "topic", f.Topic, "problem", f.Reason, "advice", f.Fix)
		}
	}
	t.setID(detail.ID)
	return nil
}

// unchecked describes what a control topic whose settings are unknown can cost.
func (t *Topic) unchecked(info *topics.Info) *diagnosis.Diagnosis {
	f := t.Cache.Unread(info, "compaction is unchecked, and without it a stop that outlasts the topic's retention loses the log position or repeats events")
	if f.Fix != nil {
		f.Fix = diagnosis.Say("; or ").Then(f.Fix)
	}
	f.Fix = diagnosis.Say("make sure that it has cleanup.policy=compact").Then(f.Fix)
	return f
}

// asOrdinary hides what this package reports itself from the checks for event topics, for which compaction is a finding.
func asOrdinary(info *topics.Info) *topics.Info {
	ordinary := *info
	if ordinary.Policy = ""; info.ConfigErr != nil {
		ordinary.ConfigErr, ordinary.MaxBytes = nil, math.MaxInt32
	}
	return &ordinary
}

func (t *Topic) describe(ctx context.Context) (*topics.Info, error) {
	found, err := t.Cache.Describe(ctx, []string{t.Name})
	if err == nil && found[0].Failure != nil {
		err = found[0].Failure
	}
	if err != nil {
		return nil, fmt.Errorf("look up the control topic: %w", err)
	}
	return found[0], nil
}

// badSetting finds a setting that relays cannot work with, and a value that they can.
func badSetting(info *topics.Info) (reason, name, value string) {
	switch {
	case info.ConfigErr != nil:
	case info.Policy != "compact":
		return "stores lane progress, which must not expire, but its cleanup.policy is " + info.Policy, "cleanup.policy", "compact"
	case info.MaxBytes < minMessageBytes:
		return fmt.Sprintf("its max.message.bytes is %d, but progress records need up to %d", info.MaxBytes, minMessageBytes),
			"max.message.bytes", fmt.Sprint(minMessageBytes)
	case info.MinISR > info.Replication:
		return fmt.Sprintf("min.insync.replicas is %d with %d replicas: no record can be acknowledged", info.MinISR, info.Replication),
			"min.insync.replicas", fmt.Sprint(max(1, info.Replication-1))
	}
	return "", "", ""
}
