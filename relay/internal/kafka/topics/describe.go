package topics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/settings"
	"github.com/postrider/postrider/relay/internal/kafka/topicread"
	"github.com/postrider/postrider/relay/internal/task"
)

// createWait bounds the wait for the leaders of a topic that was just created.
const createWait = 5 * time.Second

// Describe fetches the partitions and settings of topics, past the cache. It creates missing ones if the options say so.
func (c *Cache) Describe(ctx context.Context, names []string) ([]*Info, error) {
	found, err := c.layout(ctx, names)
	if err != nil {
		return nil, err
	}
	if c.conn.Options.CreateTopics != (conn.CreateTopics{}) {
		if found, err = c.create(ctx, found); err != nil {
			return nil, err
		}
	}
	c.configure(ctx, found)
	return slices.Collect(maps.Values(found)), nil
}

// layout fetches partitions and replicas.
func (c *Cache) layout(ctx context.Context, names []string) (map[string]*Info, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation = false
	for _, name := range names {
		t := kmsg.NewMetadataRequestTopic()
		t.Topic = kmsg.StringPtr(name)
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, c.conn.Client())
	if err != nil {
		return nil, err
	}
	c.conn.LearnBrokers(resp.Brokers)
	found := make(map[string]*Info, len(names))
	for _, rt := range resp.Topics {
		if rt.Topic == nil {
			continue
		}
		t := &Info{Name: *rt.Topic, Partitions: int32(len(rt.Partitions)), MaxBytes: defaultMax, id: rt.TopicID, fetchedAt: time.Now()}
		if err := kerr.ErrorForCode(rt.ErrorCode); err != nil {
			t.Failure = c.topicFailure(t.Name, err)
		} else if t.Partitions == 0 {
			t.Failure = c.topicFailure(t.Name, kerr.LeaderNotAvailable)
		} else {
			c.conn.Network.Partitions.Observe(t.Name, t.id, t.Partitions)
			t.Replication = len(rt.Partitions[0].Replicas)
			t.leaders = make([]int32, len(rt.Partitions))
			for _, p := range rt.Partitions {
				if int(p.Partition) < len(t.leaders) {
					t.leaders[p.Partition] = p.Leader
				}
			}
		}
		found[t.Name] = t
	}
	for _, name := range names {
		if found[name] == nil {
			return nil, fmt.Errorf("look up topic %s: missing from the broker's response", name)
		}
	}
	return found, nil
}

func (c *Cache) topicFailure(name string, err error) *event.Failure {
	f := c.conn.RequestFailure(name, err)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		f.Text = "topic " + name + ": does not exist"
	}
	return f
}

// configure fetches the settings of the topics that exist. Without the DescribeConfigs ACL, Kafka's defaults are assumed.
// The admin client is of no use here, because it drops the whole response if one topic is denied.
func (c *Cache) configure(ctx context.Context, found map[string]*Info) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	for name, t := range found {
		if t.Failure == nil {
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name})
		}
	}
	if len(req.Resources) == 0 {
		return
	}
	resp, err := req.RequestWith(ctx, c.conn.Client())
	for _, asked := range req.Resources {
		found[asked.ResourceName].ConfigErr = cmp.Or[error](err, kerr.UnknownTopicOrPartition) // It stays if the response lacks the topic.
	}
	if err != nil {
		return
	}
	for _, answer := range resp.Resources {
		if t := found[answer.ResourceName]; t != nil {
			if t.ConfigErr = kerr.ErrorForCode(answer.ErrorCode); t.ConfigErr == nil {
				t.read(answer.Configs)
			}
		}
	}
}

func (t *Info) read(described []kmsg.DescribeConfigsResponseResourceConfig) {
	configs := make([]kadm.Config, len(described))
	for i, setting := range described {
		configs[i] = kadm.Config{Key: setting.Name, Value: setting.Value}
	}
	t.retention = topicread.TimestampRetention(configs)
	for i := range configs {
		value := configs[i].MaybeValue()
		switch configs[i].Key {
		case "max.message.bytes":
			if n, err := strconv.Atoi(value); err == nil {
				t.MaxBytes = n
			}
		case "min.insync.replicas":
			t.MinISR, _ = strconv.Atoi(value)
		case "cleanup.policy":
			t.Policy = value
		}
	}
}

// create creates the missing topics and waits until they have partitions.
func (c *Cache) create(ctx context.Context, found map[string]*Info) (map[string]*Info, error) {
	var missing []string
	for name, t := range found {
		if t.Failure != nil && t.Failure.Code == kerr.UnknownTopicOrPartition.Message {
			missing = append(missing, name)
		}
	}
	if len(missing) == 0 {
		return found, nil
	}
	partitions, replication := int32(-1), int16(-1) // the broker's defaults
	if n := c.conn.Options.CreateTopics.Partitions; n > 0 {
		partitions = n
	}
	if n := c.conn.Options.CreateTopics.ReplicationFactor; n > 0 {
		replication = n
	}
	answers, err := c.conn.Admin().CreateTopics(ctx, partitions, replication, nil, missing...)
	if err != nil {
		return nil, fmt.Errorf("create topics: %w", err)
	}
	var waiting []string
	for _, name := range missing {
		if err := CreationError(answers[name]); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			found[name].Failure = c.topicFailure(name, err)
			found[name].Failure.Text = fmt.Sprintf("topic %s: cannot be created: %s", name, err)
			continue
		}
		if answers[name].Err == nil {
			c.conn.Log.Info("topic created", "topic", name)
		}
		waiting = append(waiting, name)
	}
	return found, c.awaitCreated(ctx, found, waiting)
}

func (c *Cache) awaitCreated(ctx context.Context, found map[string]*Info, waiting []string) error {
	ctx, cancel := context.WithTimeout(ctx, c.conn.Stretch(createWait))
	defer cancel()
	for pause := 10 * time.Millisecond; len(waiting) > 0; pause = min(2*pause, 250*time.Millisecond) {
		fresh, err := c.layout(ctx, waiting)
		if err != nil {
			return err
		}
		for name, t := range fresh {
			if t.Failure != nil && t.Failure.Code == kerr.UnknownTopicOrPartition.Message { // this broker's metadata lags
				t.Failure = c.topicFailure(name, kerr.LeaderNotAvailable)
				t.Failure.Text, t.Failure.Hint = "topic "+name+": was just created and is not ready yet", diagnosis.Say(conn.HintCreating)
			}
			found[name] = t
		}
		waiting = slices.DeleteFunc(waiting, func(name string) bool { return fresh[name].Failure == nil })
		if len(waiting) == 0 {
			return nil
		}
		if !task.Sleep(ctx, pause) {
			return nil // They keep their failures, and are looked up again later.
		}
	}
	return nil
}

// CreationError adds the broker's message, which alone says what a policy demands.
func CreationError(r kadm.CreateTopicResponse) error {
	if r.Err == nil || r.ErrMessage == "" {
		return r.Err
	}
	return fmt.Errorf("%w Broker message: %q", r.Err, r.ErrMessage)
}

func (c *Cache) illegal(name string) *Info {
	shown := name
	if len(shown) > 249 {
		shown = shown[:249] + "…"
	}
	f := c.conn.Failure(name, kerr.InvalidTopicException)
	f.Text = fmt.Sprintf("topic %q: %s", shown, settings.NameProblem(name))
	return &Info{Name: name, Failure: f, fetchedAt: time.Now()}
}
