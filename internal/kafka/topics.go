package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/internal/kafka/copytopic"
	"github.com/postrider/postrider/internal/kafka/kafkatool"
)

// metadataTimeout bounds one check of the topics.
const metadataTimeout = 10 * time.Second

// checkTopics reports the missing topics, and creates the group's own. Those count as
// missing too, because the brokers learn of a new topic one after the other.
func (m *Member) checkTopics(ctx context.Context) (topics []kmsg.MetadataResponseTopic, missing int, err error) {
	ctx, cancel := context.WithTimeout(ctx, metadataTimeout)
	defer cancel()
	names := append(m.retryTopicsWith(m.ReplayTopic, m.DeadLetterTopic), m.Sources()...)
	if topics, err = m.describeTopics(ctx, slices.Compact(slices.Sorted(slices.Values(names)))); err != nil {
		return nil, 0, err
	}
	m.hasSource.Store(slices.ContainsFunc(topics, func(t kmsg.MetadataResponseTopic) bool { return t.ErrorCode == 0 && m.IsSource(*t.Topic) }))
	for _, t := range topics {
		name, mine := *t.Topic, !m.IsSource(*t.Topic)
		// The first replay creates the replay topic, and a pattern's topics may go. Other errors show in reading and writing.
		optional := name == m.ReplayTopic || !mine && m.patterns != nil
		if optional || !errors.Is(kerr.ErrorForCode(t.ErrorCode), kerr.UnknownTopicOrPartition) {
			m.Health.Clear(problemTopic(name))
			continue
		}
		missing++
		if !mine {
			m.reportMissing(name)
		} else if err := m.create(ctx, name); err != nil && m.Health.Report(problemTopic(name), err) {
			m.Log.Error("cannot create a topic for the group's failed events", "topic", name, "error", err)
		}
	}
	return topics, missing, nil
}

// retryTopicsWith returns the retry topics, and those of the others that are not empty.
func (m *Member) retryTopicsWith(others ...string) []string {
	return slices.Concat(m.RetryTopics, slices.DeleteFunc(others, func(name string) bool { return name == "" }))
}

// describeTopics returns the metadata of topics. One that does not exist has an error code.
func (m *Member) describeTopics(ctx context.Context, names []string) ([]kmsg.MetadataResponseTopic, error) {
	response, err := metadataRequest(names).RequestWith(ctx, m.client.Load())
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(response.Topics, func(t kmsg.MetadataResponseTopic) bool { return t.Topic == nil }), nil
}

func metadataRequest(names []string) *kmsg.MetadataRequest {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{} // Nil would ask for every topic.
	for _, name := range names {
		t := kmsg.NewMetadataRequestTopic()
		t.Topic = kmsg.StringPtr(name)
		request.Topics = append(request.Topics, t)
	}
	return request
}

func (m *Member) reportMissing(name string) {
	means := "nothing is consumed from it until it is created"
	remedy := kafkatool.CreateTopic(m.client.Load(), name)
	if m.Health.Report(problemTopic(name), fmt.Errorf("does not exist: %s; create it: %s", means, remedy)) {
		m.Log.Warn("topic does not exist", "topic", name, "meaning", means, "next", remedy)
	}
}

func (m *Member) create(ctx context.Context, name string) error {
	create, configs := copytopic.Create, fmt.Sprint(" --config max.message.bytes=", copytopic.MaxBytes)
	if name == m.DeadLetterTopic {
		create, configs = copytopic.CreateKept, configs+" --config retention.ms=-1"
	}
	err := create(ctx, m.client.Load(), name, cmp.Or(m.CreateTopics.Partitions, -1), cmp.Or(m.CreateTopics.ReplicationFactor, -1))
	switch {
	case err == nil:
		m.Log.Info("topic created", "topic", name)
	case !errors.Is(err, kerr.TopicAlreadyExists): // It may exist before every broker knows of it.
		return fmt.Errorf("create topic %s: %w; failed events block their keys until you create it: %s%s",
			name, err, kafkatool.CreateTopic(m.client.Load(), name), configs)
	}
	return nil
}
