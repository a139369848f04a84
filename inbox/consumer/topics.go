package consumer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/postrider/postrider/internal/copytopic"
	"github.com/postrider/postrider/internal/shellquote"
)

// CreateTopics says how the group's own topics are made: the dead-letter topic and the retry topics.
type CreateTopics struct {
	Partitions        int32 // 0 or -1 is the brokers' default
	ReplicationFactor int16 // 0 or -1 is the brokers' default
}

// lookTimeout bounds one look at the topics.
const lookTimeout = 10 * time.Second

func problemTopic(name string) string { return "topic " + name }

// problemKafka is the key of a cluster that does not answer.
const problemKafka = "kafka"

// lookAtTopics reports the missing topics, and creates the group's own where Options.CreateTopics says so. Those count as
// missing too, because the brokers learn of a new topic one after the other.
func (c *Consumer) lookAtTopics(ctx context.Context) (topics []kmsg.MetadataResponseTopic, missing int, err error) {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	own := c.ownTopics()
	names := slices.Concat(c.topics(), own)
	if topics, err = c.describeTopics(ctx, slices.Compact(slices.Sorted(slices.Values(names)))); err != nil {
		return nil, 0, err
	}
	for _, t := range topics {
		name := *t.Topic
		// The first replay creates the replay topic. Other errors show in reading and writing.
		if name == c.o.replayTopic() || !errors.Is(kerr.ErrorForCode(t.ErrorCode), kerr.UnknownTopicOrPartition) {
			c.solve(problemTopic(name))
			continue
		}
		missing++
		mine := slices.Contains(own, name)
		if !mine || c.o.CreateTopics == nil {
			c.tellMissing(name, mine)
		} else if err := c.create(ctx, name); err != nil && c.problem(problemTopic(name), err) {
			c.o.Logger.Error("cannot create a topic for the group's failed events", "group", c.o.Group, "topic", name, "error", err)
		}
	}
	return topics, missing, nil
}

// lacksAllTopics reports that there is nothing to subscribe to, so that the client does not join the group. c.mu is held.
func (c *Consumer) lacksAllTopics() bool {
	return len(c.o.Topics) > 0 && !slices.ContainsFunc(c.o.Topics, func(name string) bool { return c.problems[problemTopic(name)] == nil })
}

// describeTopics asks for what the cluster knows of topics; one that does not exist comes with that error.
func (c *Consumer) describeTopics(ctx context.Context, names []string) ([]kmsg.MetadataResponseTopic, error) {
	request := kmsg.NewPtrMetadataRequest()
	for _, name := range names {
		t := kmsg.NewMetadataRequestTopic()
		t.Topic = kmsg.StringPtr(name)
		request.Topics = append(request.Topics, t)
	}
	response, err := request.RequestWith(ctx, c.client.Load())
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(response.Topics, func(t kmsg.MetadataResponseTopic) bool { return t.Topic == nil }), nil
}

// ownTopics are those that failed events go to.
func (c *Consumer) ownTopics() (own []string) {
	for _, r := range c.o.RetryTopics {
		own = append(own, r.Topic)
	}
	if !c.o.holds() {
		own = append(own, c.o.DeadLetterTopic)
	}
	return own
}

// createCommand returns the command that creates a topic. Kafka's tools read their TLS and SASL settings from a file.
func createCommand(client *kgo.Client, topic string) string {
	seeds, _ := client.OptValue(kgo.SeedBrokers).([]string)
	args := []string{"--bootstrap-server", strings.Join(seeds, ",")}
	usesTLS, _ := client.OptValue(kgo.DialTLS).(bool)
	if mechanisms, _ := client.OptValue(kgo.SASL).([]sasl.Mechanism); usesTLS || len(mechanisms) > 0 {
		args = append(args, "--command-config", "CLIENT_PROPERTIES_FILE")
	}
	return "kafka-topics.sh " + shellquote.Join(append(args, "--create", "--topic", topic))
}

func (c *Consumer) tellMissing(name string, own bool) {
	means := "nothing is consumed from it until it is created"
	remedy := createCommand(c.client.Load(), name)
	if own {
		means, remedy = "failed events cannot be moved to it and block their keys until it is created",
			fmt.Sprintf("%s --config max.message.bytes=%d; or set Options.CreateTopics", remedy, copytopic.MaxBytes)
	}
	if c.problem(problemTopic(name), fmt.Errorf("does not exist: %s; create it: %s", means, remedy)) {
		c.o.Logger.Warn("topic does not exist", "group", c.o.Group, "topic", name, "meaning", means, "next", remedy)
	}
}

func (c *Consumer) create(ctx context.Context, name string) error {
	err := copytopic.Create(ctx, c.client.Load(), name, cmp.Or(c.o.CreateTopics.Partitions, -1), cmp.Or(c.o.CreateTopics.ReplicationFactor, -1))
	switch {
	case err == nil:
		c.o.Logger.Info("topic created", "group", c.o.Group, "topic", name)
	case !errors.Is(err, kerr.TopicAlreadyExists): // it may exist before every broker knows of it
		return fmt.Errorf("create topic %s: %w", name, err)
	}
	return nil
}

// legalTopic reports whether Kafka takes the name for a topic.
func legalTopic(name string) bool {
	const legal = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"
	return name != "" && name != "." && name != ".." && len(name) <= 249 && strings.Trim(name, legal) == ""
}
