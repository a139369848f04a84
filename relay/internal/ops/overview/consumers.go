package overview

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/kafka/topicread"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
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
	NonBlocking bool `json:"-"`                         // Some open records do not block their keys.
}

// GroupLag is how far one group is behind on one topic.
type GroupLag struct {
	Group       string `json:"group"`
	State       string `json:"state"` // as Kafka reports it; Empty means no members
	Topic       string `json:"topic"`
	Lag         int64  `json:"lag"`          // in offsets
	DeadLetters int64  `json:"dead_letters"` // open records from this topic

	Ignored     int  `json:"ignored_records,omitempty"` // in the group's dead-letter topic
	NonBlocking bool `json:"-"`
}

func (m *Monitor) readConsumers(ctx context.Context) (out Consumers, err error) {
	m.backlog.await() // The backlog gets the connection first.
	topics := m.Topics(ctx, listedSince()).Known
	err = m.queryKafka(ctx, func(client *kgo.Client) error {
		groups, err := m.o.Watcher.Groups.Current(ctx, client, listedSince(), topics, nil)
		if err != nil && len(groups) == 0 {
			return err
		}
		out = consumerLag(ctx, client, &m.o.Watcher.Groups.Refusals, groups)
		out.Partial = out.Partial || err != nil || len(topics) >= maxTopics
		ctx, cancel := context.WithTimeout(ctx, ops.TimeLimit(2*lookupTimeout))
		defer cancel()
		for _, group := range groups {
			counted, err := m.o.Watcher.Groups.CountDeadLetters(ctx, client, group)
			out.Partial = out.Partial || err != nil || group.Err != nil
			out.addDeadLetters(group, counted)
		}
		if m.deadLetters.Swap(out.DeadLetters) > out.DeadLetters { // They may now wait as replays.
			m.waiting.invalidate(true)
		}
		return nil
	})
	return out, err
}

func (c *Consumers) addDeadLetters(group ops.ConsumerGroup, counted deadletters.Scan) {
	c.Ignored += counted.Ignored
	for _, topic := range group.Topics {
		c.DeadLetters += counted.Origins[topic].Open
		c.NonBlocking = c.NonBlocking || counted.Origins[topic].NonBlocking
	}
	for i := range c.Groups {
		if g := &c.Groups[i]; g.Group == group.Name {
			g.DeadLetters, g.NonBlocking, g.Ignored = counted.Origins[g.Topic].Open, counted.Origins[g.Topic].NonBlocking, counted.Ignored
		}
	}
}

func consumerLag(ctx context.Context, client *kgo.Client, refusals *ops.Refusals, found []ops.ConsumerGroup) Consumers {
	out := Consumers{Groups: []GroupLag{}}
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
					lag.Lag += partitionLag(probing, refusals, reader, partition, unread)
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
	return out
}

var errUnread = errors.New("unread record")

// partitionLag returns 0 if only transaction markers are left. Many clients never commit past them, and would
// otherwise always seem to be behind.
func partitionLag(ctx context.Context, refusals *ops.Refusals, reader *topicread.Reader, partition int32, unread topicread.Extent) int64 {
	lag := unread.To - unread.From
	read := func() error { return reader.Read(ctx, partition, unread, func(*kgo.Record) error { return errUnread }) }
	if lag <= 0 || lag <= waits.MaxMarkers && refusals.Try(ops.ReadTopic, reader.Topic, read) == nil {
		return 0
	}
	return lag
}
