package overview

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/broker/topicread"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/waits"
)

const (
	maxLagRows    = 100
	lookupTimeout = 3 * time.Second // for lookups that only refine the result
)

// Consumers lists the groups that have committed offsets on the outbox's topics, largest lag first.
type Consumers struct {
	Groups      []GroupLag `json:"groups"`
	DeadLetters int64      `json:"dead_letters"` // open records of all groups
	Partial     bool       `json:"partial"`      // a limit was reached, or some offsets could not be read

	Ignored     int  `json:"ignored_records,omitempty"` // records in another format in the dead-letter topics
	OtherClient bool `json:"-"`                         // Some open records are not from Postrider's consumer.
}

// GroupLag is how far one group is behind on one topic.
type GroupLag struct {
	Group       string `json:"group"`
	State       string `json:"state"` // as Kafka reports it; Empty means no members
	Topic       string `json:"topic"`
	Lag         int64  `json:"lag"`          // in offsets
	DeadLetters int64  `json:"dead_letters"` // open records from this topic

	Ignored     int  `json:"ignored_records,omitempty"` // in the group's dead-letter topic
	OtherClient bool `json:"-"`
}

func (m *Monitor) readConsumers(ctx context.Context) (out Consumers, err error) {
	topics := m.Topics(ctx)
	var groups []ops.ConsumerGroup
	err = m.queryKafka(ctx, func(client *kgo.Client) (err error) {
		out, groups, err = consumerLag(ctx, client, topics)
		return err
	})
	ctx, cancel := context.WithTimeout(ctx, ops.TimeLimit(2*lookupTimeout))
	defer cancel()
	for _, group := range groups {
		open, exact, err := ops.CountOpen(ctx, m.o.Config, group)
		out.Partial = out.Partial || err != nil || !exact
		out.Ignored += open.Ignored
		for _, topic := range group.Topics {
			out.DeadLetters += open.Records[topic]
			out.OtherClient = out.OtherClient || open.OtherClient[topic]
		}
		for i := range out.Groups {
			if g := &out.Groups[i]; g.Group == group.Name {
				g.DeadLetters, g.OtherClient, g.Ignored = open.Records[g.Topic], open.OtherClient[g.Topic], open.Ignored
			}
		}
	}
	return out, err
}

func consumerLag(ctx context.Context, client *kgo.Client, topics []string) (Consumers, []ops.ConsumerGroup, error) {
	found, err := ops.ConsumerGroups(ctx, kadm.NewClient(client), func(topic string) bool { return slices.Contains(topics, topic) })
	if err != nil && len(found) == 0 {
		return Consumers{}, nil, err
	}
	out := Consumers{Groups: []GroupLag{}, Partial: err != nil || len(topics) >= maxTopics}
	byTopic := map[string][]ops.ConsumerGroup{}
	for _, group := range found {
		for _, topic := range group.Topics {
			byTopic[topic] = append(byTopic[topic], group)
		}
	}
	probing, cancel := context.WithTimeout(ctx, ops.TimeLimit(lookupTimeout))
	defer cancel()
	for topic, groups := range byTopic {
		var extents map[int32]topicread.Extent
		reader, err := topicread.New(ctx, client, topic)
		if err == nil {
			extents, err = reader.Committed(ctx)
		}
		if err != nil {
			out.Partial = true
			continue
		}
		reader.Bytes = 16 << 10
		for _, group := range groups {
			lag := GroupLag{Group: group.Name, State: group.State, Topic: topic}
			for partition, unread := range extents {
				if offset, ok := group.Offsets.Lookup(topic, partition); ok && offset.Err != nil {
					out.Partial = true
				} else {
					unread.From = max(unread.From, offset.At)
					lag.Lag += partitionLag(probing, reader, partition, unread)
				}
			}
			out.Groups = append(out.Groups, lag)
		}
	}
	slices.SortFunc(out.Groups, func(a, b GroupLag) int {
		return cmp.Or(cmp.Compare(b.Lag, a.Lag), cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic))
	})
	if len(out.Groups) > maxLagRows {
		out.Groups, out.Partial = out.Groups[:maxLagRows], true
	}
	return out, found, nil
}

var errUnread = errors.New("unread record")

// partitionLag returns 0 if only transaction markers are left. Many clients never commit past them, and would
// otherwise always seem to be behind.
func partitionLag(ctx context.Context, reader *topicread.Reader, partition int32, unread topicread.Extent) int64 {
	lag := unread.To - unread.From
	if lag <= waits.MaxMarkers && reader.Read(ctx, partition, unread, func(*kgo.Record) error { return errUnread }) == nil {
		return 0
	}
	return lag
}
