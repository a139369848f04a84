package blocked

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/kafka/copytopic"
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
	closed := sync.OnceValues(func() ([]deadletters.Letter, error) {
		letters, _, err := g.letters(ctx, key, deadletters.Replayed, deadletters.Discarded)
		if missing(err) {
			err = nil
		}
		return letters, err
	})
	if err := g.deadLetters(ctx, key, closed, events); err != nil {
		return nil, err
	}
	topics, err := admin.ListTopics(ctx)
	if err != nil {
		return nil, fmt.Errorf("list topics: %w", err)
	}
	isParked := g.newParkedTest(closed, len(ops.AnnouncedTopics(committed)) > 0)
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
		return diagnosis.Usage.New("topic "+g.DeadTopic, "is not the dead-letter topic of group "+g.Name).
			Say("omit --topic to use " + announced[0])
	case len(announced) > 1:
		g.Caveat = fmt.Sprintf("only %s was searched, but the group has used %s; select another with --topic", g.DeadTopic, strings.Join(announced, " and "))
	}
	return nil
}

func missing(err error) bool {
	return errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.UnknownTopicID)
}

func (g *Group) deadLetters(ctx context.Context, key string, closed closedLetters, events map[place][]Event) error {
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
	open = slices.DeleteFunc(open, func(l deadletters.Letter) bool { return !selects(key, l.Key) || g.Table == nil && l.Facts.OtherClient })
	since, err := g.waitingSince(ctx, open)
	if err != nil {
		return err
	}
	freed, err := g.freed(open, closed)
	for i := range open {
		l := &open[i]
		e := Event{ID: l.EventID, State: Dead, Error: ops.DeadLetterCause(l.Class, l.Reason), Key: l.Key, Partition: l.OriginPartition, Offset: l.OriginOffset,
			At: l.Time, since: since[l.Position], skipped: l.Facts.Skipped}
		if isBehind(l) && !freed[placeOf(l)] {
			e.State = orphan
		}
		events[placeOf(l)] = append(events[placeOf(l)], e)
	}
	return err
}

func isBehind(l *deadletters.Letter) bool { return l.Class == string(consumer.ClassBehind) }

func placeOf(l *deadletters.Letter) place { return place{l.Topic, inbox.KeyText(l.Key)} }

// freed returns the keys whose first open record was parked behind one that an operator has closed, so that nothing is
// known to be lost. If it is parked again after a replay, the last closed record is no longer an earlier one.
func (g *Group) freed(open []deadletters.Letter, closed closedLetters) (map[place]bool, error) {
	first := map[place]*deadletters.Letter{}
	for i := range open {
		if l := &open[i]; first[placeOf(l)] == nil || l.OriginOffset < first[placeOf(l)].OriginOffset {
			first[placeOf(l)] = l
		}
	}
	maps.DeleteFunc(first, func(_ place, l *deadletters.Letter) bool { return !isBehind(l) })
	if g.Table != nil || len(first) == 0 { // The table's rows say what is lost.
		return nil, nil
	}
	letters, err := closed()
	freed := map[place]bool{}
	for i := range letters { // The oldest is first.
		if l := &letters[i]; first[placeOf(l)] != nil {
			freed[placeOf(l)] = l.OriginOffset < first[placeOf(l)].OriginOffset
		}
	}
	return freed, err
}

func (g *Group) waitingSince(ctx context.Context, letters []deadletters.Letter) (map[deadletters.Position]time.Time, error) {
	if len(letters) == 0 {
		return nil, nil
	}
	topic, err := deadletters.New(g.Cluster, g.DeadTopic)
	if err != nil {
		return nil, err
	}
	defer topic.Close()
	at := make([]deadletters.Position, len(letters))
	for i := range letters {
		at[i] = letters[i].Position
	}
	return topic.WaitingSince(ctx, at, g.Backdated)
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
	own, replay, found := strings.HasPrefix(topic, g.Name+"."), topic == g.Name+".replay", 0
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
			case replay && h[copytopic.HeaderBackfill] != "": // It has never failed, so it blocks nothing.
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
				Key: slices.Clone(rec.Key), Offset: origin, At: rec.Timestamp, skipped: deadletters.IsSkipped(rec), discard: h[consumer.HeaderReplayDiscard] != "",
				since: deadletters.WaitingSince(rec, g.Backdated), replay: replay})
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
