package blocked

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/topicread"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
)

// orphan is a record that was parked behind an event of which the dead-letter topic shows no trace.
const orphan = "orphan"

// records reads the topics in the direction in which records move, from offsets taken before, so that none slips through.
func (g *Group) records(ctx context.Context, key string) (map[place][]Event, error) {
	client, err := g.Cluster.Client(kgo.WithContext(ctx))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	committed, err := admin.FetchOffsets(ctx, g.Name)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, fmt.Errorf("read the offsets of group %s: %w", g.Name, err)
	}
	if err := g.chooseTopic(committed); err != nil {
		return nil, err
	}
	events := map[place][]Event{}
	if err := g.deadLetters(ctx, key, events); err != nil {
		return nil, err
	}
	topics, err := admin.ListTopics(ctx)
	if err != nil {
		return nil, fmt.Errorf("list topics: %w", err)
	}
	isParked := g.newParkedTest(ctx, key, len(ops.AnnouncedTopics(committed)) > 0)
	for name := range topics {
		// A retry topic can have any name, so the group's other topics are read until their first foreign record.
		if name == g.Name+".replay" || strings.HasPrefix(name, g.Name+".retry.") || committed[name] != nil {
			if err := g.unread(ctx, client, name, committed, key, isParked, events); err != nil {
				return nil, fmt.Errorf("read topic %s: %w", name, err)
			}
		}
	}
	return events, nil
}

// chooseTopic refuses a topic that the group does not use, since all its events would look lost.
func (g *Group) chooseTopic(committed kadm.OffsetResponses) error {
	announced := ops.AnnouncedTopics(committed)
	g.DeadTopic = cmp.Or(g.DeadTopic, ops.ConsumerGroup{Name: g.Name, Offsets: committed}.DeadLetterTopic())
	switch {
	case len(announced) > 0 && !slices.Contains(announced, g.DeadTopic):
		return &event.SetupError{Kind: event.SetupUsage, Thing: "topic " + g.DeadTopic, Reason: "is not the dead-letter topic of group " + g.Name,
			Fix: "omit --topic to use " + announced[0]}
	case len(announced) > 1:
		g.Caveat = fmt.Sprintf("only %s was searched, but the group has used %s; select another with --topic", g.DeadTopic, strings.Join(announced, " and "))
	}
	return nil
}

func missing(err error) bool {
	return errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.UnknownTopicID)
}

func (g *Group) deadLetters(ctx context.Context, key string, events map[place][]Event) error {
	open, all, err := g.letters(ctx, key, deadletters.Open)
	switch {
	case missing(err):
		g.Caveat = "topic " + g.DeadTopic + " does not exist; if the group has another dead-letter topic, pass it with --topic"
		return nil
	case err != nil:
		return err
	case all > len(open):
		return tooMany()
	}
	for _, l := range open {
		if !selects(key, l.Key) || g.Table == nil && l.Facts.OtherClient {
			continue
		}
		e := Event{ID: l.EventID, State: Dead, Error: l.Reason, Key: l.Key, Partition: l.OriginPartition, Offset: l.OriginOffset, At: l.Time,
			skipped: l.Facts.Skipped}
		if l.Class == string(consumer.ClassBehind) {
			e.State = orphan
		}
		at := place{l.Topic, inbox.KeyText(l.Key)}
		events[at] = append(events[at], e)
	}
	return nil
}

var errForeign = errors.New("not one of the group's own topics")

// unread adds the records that the group has yet to read in a retry or replay topic.
func (g *Group) unread(ctx context.Context, client *kgo.Client, topic string, committed kadm.OffsetResponses, key string,
	isParked parkedTest, events map[place][]Event) error {
	r, err := topicread.New(ctx, client, topic)
	var parts map[int32]topicread.Extent
	if err == nil {
		parts, err = r.Committed(ctx)
	}
	own, found := strings.HasPrefix(topic, g.Name+"."), 0
	for partition, extent := range parts {
		offset, _ := committed.Lookup(topic, partition)
		extent.From = max(extent.From, offset.At)
		err = r.Read(ctx, partition, extent, func(rec *kgo.Record) error {
			h := map[string]string{}
			for _, header := range rec.Headers {
				h[header.Key] = string(header.Value)
			}
			switch {
			case h[consumer.HeaderGroup] == "" && !own:
				return errForeign
			case h[consumer.HeaderGroup] != g.Name || !selects(key, rec.Key) || h[consumer.HeaderReplayRelease] != "":
				return nil
			}
			if parked, err := isParked(rec, h[consumer.HeaderReplayOf]); err != nil || !parked {
				return err
			}
			if found++; found > maxEvents {
				return tooMany()
			}
			origin, _ := strconv.ParseInt(h[consumer.HeaderOffset], 10, 64)
			at := place{h[consumer.HeaderTopic], inbox.KeyText(rec.Key)}
			events[at] = append(events[at], Event{ID: h[consumer.HeaderEventID], State: Retrying, Error: h[consumer.HeaderReason],
				Key: slices.Clone(rec.Key), Offset: origin, At: rec.Timestamp, skipped: deadletters.IsSkipped(rec), discard: h[consumer.HeaderReplayDiscard] != ""})
			return nil
		})
		if err != nil {
			break
		}
	}
	if errors.Is(err, errForeign) || !own && errors.Is(err, kerr.TopicAuthorizationFailed) {
		return nil
	}
	return err
}
