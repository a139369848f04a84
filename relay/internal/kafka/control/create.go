package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/kafka/owntopic"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/topics"
	"github.com/postrider/postrider/relay/internal/task"
)

// findOrCreate returns once the topic has partitions.
func (t *Topic) findOrCreate(ctx context.Context) (kadm.TopicDetail, error) {
	admin := t.Conn.Admin()
	ctx = kadm.WithAuthorizedOps(ctx)
	for isNew := false; ; isNew = true {
		details, err := admin.ListTopics(ctx, t.Name)
		if err != nil {
			return kadm.TopicDetail{}, fmt.Errorf("look up the control topic: %w", err)
		}
		switch found := details[t.Name]; {
		case found.Err == nil && len(found.Partitions) > 0:
			if isNew {
				t.awaitBrokers(ctx)
			}
			return found, nil
		case errors.Is(found.Err, kerr.UnknownTopicOrPartition):
			if err := t.create(ctx, t.Replication); err != nil {
				return kadm.TopicDetail{}, err
			}
		case found.Err != nil && !kerr.IsRetriable(found.Err):
			return kadm.TopicDetail{}, t.Explain(found.Err)
		}
		if !task.Sleep(ctx, MinBackoff) {
			return kadm.TopicDetail{}, fmt.Errorf("look up the control topic: %w", ctx.Err())
		}
	}
}

// awaitBrokers gives every broker a moment to learn of a new topic. Until then, a request that reaches another broker
// would report the topic as missing. A broker that is down or stays behind must not prevent the start.
func (t *Topic) awaitBrokers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, min(2*time.Second, t.Conn.Config.RequestTimeout/4))
	defer cancel()
	for _, broker := range t.Conn.Client().DiscoveredBrokers() {
		for {
			_, err := t.metadataFrom(ctx, broker)
			if !errors.Is(err, kerr.UnknownTopicOrPartition) || !task.Sleep(ctx, MinBackoff) {
				break
			}
		}
	}
}

// create creates the compacted topic.
func (t *Topic) create(ctx context.Context, replication int16) error {
	result, err := t.request(ctx, t.Conn.Admin().CreateTopics, replication)
	if err != nil {
		return fmt.Errorf("create the control topic: %w", err)
	}
	if result.Err == nil {
		t.Conn.Log.Info("control topic created", "topic", t.Name, "lanes", t.Lanes)
	}
	return t.creationError(result)
}

// creator is kadm's CreateTopics or ValidateCreateTopics.
type creator func(context.Context, int32, int16, map[string]*string, ...string) (kadm.CreateTopicResponses, error)

// request returns the answer to the last settings that it has tried. Small segments are compacted sooner, but managed
// clusters may forbid them, and nothing depends on them.
func (t *Topic) request(ctx context.Context, send creator, replication int16) (result kadm.CreateTopicResponse, _ error) {
	err := owntopic.Create(ctx, t.Conn.Client(), t.Name, replication, func(r owntopic.Replication) error {
		for _, settings := range []map[string]*string{{"segment.bytes": new("16777216"), "segment.ms": new("3600000")}, {}} {
			settings["cleanup.policy"] = new("compact")
			for key, value := range r.Configs {
				settings[key] = &value
			}
			results, err := send(ctx, t.Lanes, r.Factor, settings, t.Name)
			if result = results[t.Name]; err != nil || !owntopic.RefusesSettings(result.Err) {
				return cmp.Or(err, result.Err)
			}
			t.Conn.Log.Info("control topic settings rejected", "topic", t.Name, "error", topics.CreationError(result))
		}
		return result.Err
	})
	if result.Err != nil {
		return result, nil
	}
	return result, err
}

// creationError returns nil unless an operator must act.
func (t *Topic) creationError(result kadm.CreateTopicResponse) error {
	switch err := topics.CreationError(result); {
	case err == nil, errors.Is(err, kerr.TopicAlreadyExists), kerr.IsRetriable(err):
	case owntopic.RefusesSettings(err):
		return diagnosis.Usage.New("topic "+t.Name, "cannot be created: "+err.Error()).Wrap(err).
			Say(fmt.Sprintf("create it with %d partitions and cleanup.policy=compact\n"+
				"or adapt outbox.name, relay.lanes or relay.create_topics.replication_factor to the cluster's policy", t.Lanes))
	default:
		return t.Explain(err)
	}
	return nil
}

// Resize changes the topic from so many partitions to one for each lane, and calls then with their end offsets. Kafka
// cannot remove partitions, so fewer lanes take a new topic.
func (t *Topic) Resize(ctx context.Context, from int32, then func(ends map[int32]Edge) error) error {
	replication := t.Replication
	switch {
	case from > t.Lanes:
		partitions, err := t.Lookup(ctx)
		if err != nil {
			return err
		}
		if replication == 0 && len(partitions) > 0 {
			if kept := len(partitions[0].Replicas); kept >= owntopic.Replicas || len(t.Conn.Client().DiscoveredBrokers()) < owntopic.Replicas {
				replication = int16(kept)
			}
		}
		if _, err := t.Conn.Admin().DeleteTopic(ctx, t.Name); err != nil {
			return t.changeFailed(ctx, kmsg.DeleteTopics, "Delete", "delete it", err)
		}
	case from > 0:
		results, err := t.Conn.Admin().UpdatePartitions(ctx, int(t.Lanes), t.Name)
		if err := errors.Join(err, results.Error()); err != nil {
			return t.changeFailed(ctx, kmsg.CreatePartitions, "Alter", fmt.Sprintf("give it %d partitions", t.Lanes), err)
		}
	}
	return t.Retry(ctx, func() error {
		partitions, err := t.Lookup(ctx)
		if err == nil && len(partitions) == 0 {
			err = t.create(ctx, replication)
		}
		if err != nil {
			return err
		}
		if len(partitions) != int(t.Lanes) {
			return fmt.Errorf("wait for %d partitions of %s: %w", t.Lanes, t.Name, errNoResult)
		}
		t.Conn.Client().PurgeTopicsFromClient(t.Name)
		ends, err := t.Ends(ctx, AllLanes(t.Lanes), HighWatermark)
		if err != nil {
			return err
		}
		return then(ends)
	})
}

// RepairSettings corrects the settings that a relay would refuse, and waits until brokers show them.
func (t *Topic) RepairSettings(ctx context.Context) error {
	return t.Retry(ctx, func() error {
		info, err := t.describe(ctx)
		if err != nil {
			return err
		}
		_, name, value := badSetting(info)
		if name == "" {
			return nil
		}
		results, err := t.Conn.Admin().AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: name, Value: &value}}, t.Name)
		for _, r := range results {
			err = errors.Join(err, r.Err)
		}
		if err != nil {
			return t.changeFailed(ctx, kmsg.IncrementalAlterConfigs, "AlterConfigs", "set "+name+"="+value, err)
		}
		return fmt.Errorf("wait for %s=%s on %s: %w", name, value, t.Name, errNoResult)
	})
}

// changeFailed explains a rejected change of the topic. Relays do not need these APIs or ACLs, so they are often missing.
func (t *Topic) changeFailed(ctx context.Context, api kmsg.Key, operation, change string, err error) error {
	if broker, _ := brokerWithout(ctx, t.Conn.Client().Client, api, 0); broker != "" {
		return diagnosis.Usage.New("topic "+t.Name,
			"cannot be changed, because broker "+broker+" lacks "+api.Name()).Wrap(err).Say(change + " with the cluster's own tools, then repeat the command")
	}
	if !conn.IsForbidden(err) {
		return fmt.Errorf("change topic %s (%s): %w", t.Name, operation, err)
	}
	return diagnosis.Permission.New("topic "+t.Name,
		fmt.Sprintf("%s lacks the %s ACL", t.Conn.Config.Principal(), operation)).Wrap(err).Say("grant it or use other credentials, then repeat the command")
}
