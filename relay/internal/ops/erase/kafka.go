package erase

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/relay/internal/kafka/topicread"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
)

// kafkaLimit bounds the questions to Kafka, whose answers only inform.
const kafkaLimit = 30 * time.Second

// Copies says when a topic will have deleted the key's records. Its JSON form is public.
type Copies struct {
	Topic       string         `json:"topic"`
	ForgottenBy *time.Time     `json:"forgotten_by"` // It is nil if that is never, or unknown.
	Detail      diagnosis.Text `json:"detail"`
}

// copies covers the topics of the key's events, and the dead-letter topics that have the key.
func (e *eraser) copies(ctx context.Context) []Copies {
	topics, all := slices.Sorted(maps.Keys(e.topics)), []Copies{}
	ctx, cancel := context.WithTimeout(ctx, ops.TimeLimit(kafkaLimit))
	defer cancel()
	client, err := e.connect(ctx)
	if err != nil {
		for _, topic := range topics {
			all = append(all, Copies{Topic: topic, Detail: diagnosis.Say("unknown: ").Then(diagnosis.Message(err))})
		}
		return all
	}
	defer client.Close()
	for _, topic := range topics {
		all = append(all, forgetting(ctx, client, topic, e.topics[topic]))
	}
	return append(all, e.deadLetters(ctx, client, topics)...)
}

func (e *eraser) connect(ctx context.Context) (*kgo.Client, error) {
	if e.cfg.Kafka["bootstrap.servers"].Empty() {
		return nil, errors.New("kafka.bootstrap.servers is not set")
	}
	if e.cfg.Cluster.Reach(ctx) != nil {
		return nil, &diagnosis.Diagnosis{Reason: "no broker can be reached", Fix: diagnosis.Say("see ").Run("postrider doctor")}
	}
	return e.cfg.Cluster.Client()
}

// forgetting allows for segment.ms, because Kafka deletes a segment only once its newest record has expired.
func forgetting(ctx context.Context, client *kgo.Client, topic string, sent time.Time) Copies {
	described, err := kadm.NewClient(client).DescribeTopicConfigs(ctx, topic)
	var configs []kadm.Config
	for _, resource := range described {
		err, configs = cmp.Or(err, resource.Err), resource.Configs
	}
	values := map[string]string{}
	for i := range configs {
		values[configs[i].Key] = configs[i].MaybeValue()
	}
	segment, _ := strconv.ParseInt(values["segment.ms"], 10, 64)
	c, kept := Copies{Topic: topic}, topicread.Retention(configs)
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		c.Detail = diagnosis.Say("does not exist")
	case err != nil:
		c.Detail = diagnosis.Say("unknown: ").Then(diagnosis.Message(err))
	case values["cleanup.policy"] == "compact":
		c.Detail = diagnosis.Say("never by itself, because it is compacted; publish a tombstone for the key")
	case kept == 0 && values["retention.ms"] != "0" || segment > math.MaxInt64/int64(time.Millisecond):
		c.Detail = diagnosis.Say("never by itself, because it has no time limit")
	default:
		c.ForgottenBy = new(sent.Add(kept).Add(time.Duration(segment) * time.Millisecond).Truncate(time.Second).Add(time.Second).UTC())
		c.Detail = diagnosis.Say("forgets the key by " + c.ForgottenBy.Format(time.RFC3339))
	}
	return c
}

// deadLetters searches the relay's dead-letter topic, and those of the groups that read the outbox's topics.
func (e *eraser) deadLetters(ctx context.Context, client *kgo.Client, topics []string) (all []Copies) {
	recent, _ := ops.RecentTopics(ctx, &e.cfg.Config, ops.BrowseRows(&e.cfg.Config, e.outbox), time.Second) // The key's rows may be gone.
	topics = slices.Concat(topics, recent.Known, ops.ConfiguredTopics(&e.cfg.Config).Routed)
	groups, err := ops.NewGroups(e.cfg).Current(ctx, client, time.Now(), topics, e.cfg.Consumers.Groups)
	if err != nil {
		e.Warn("some dead-letter topics may not have been searched: " + err.Error())
	}
	trims := map[string]diagnosis.Text{} // by topic, the command that deletes its closed records
	for _, g := range groups {
		trims[g.DeadLetterTopic()] = diagnosis.Run("postrider deadletters trim --group " + shellquote.Word(g.Name) + " --older-than 0s")
	}
	if name := e.cfg.Relay.Retry.DeadLetterTopic; name != "" {
		trims[name] = diagnosis.Run("postrider deadletters trim --topic " + shellquote.Word(name) + " --older-than 0s")
	}
	for _, name := range slices.Sorted(maps.Keys(trims)) {
		open, newest, err := e.searchLetters(ctx, name, topics)
		switch {
		case err != nil && !ops.NoTopic(err):
			all = append(all, Copies{Topic: name, Detail: diagnosis.Say("unknown: it cannot be read; see ").Run("postrider deadletters list --topic " + shellquote.Word(name))})
		case !newest.IsZero():
			c := forgetting(ctx, client, name, newest)
			if open > 0 {
				c.Detail = c.Detail.Say(fmt.Sprintf("; it has open dead letters of the key (%d), so discard those first", open))
			}
			c.Detail = c.Detail.Say("; to delete all closed dead letters, run: ").Then(trims[name])
			all = append(all, c)
		}
	}
	return all
}

func (e *eraser) searchLetters(ctx context.Context, name string, origins []string) (open int, newest time.Time, err error) {
	topic, err := deadletters.New(e.cfg.Cluster, name)
	if err != nil {
		return 0, newest, err
	}
	defer topic.Close()
	_, err = topic.History(ctx, func(l *deadletters.Letter, _ *kgo.Record) error {
		if string(l.Key) != e.Key || l.Group != "" && !slices.Contains(origins, l.Topic) {
			return nil
		}
		if l.State == deadletters.Open {
			open++
		}
		if l.Time.After(newest) {
			newest = l.Time
		}
		return nil
	})
	return open, newest, err
}
