package consumer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// bounds are the first offset of a partition, the one after its last, and the stable end: that of the oldest transaction
// that is open, or the end where none is.
type bounds struct{ start, end, stable int64 }

// have tells whether a reader can go on at an offset. It may lie above the stable end: Kafka's own tools set it there.
func (b bounds) have(offset int64) bool { return b.start <= offset && offset <= b.end }

// boundsTimeout is how long the partitions' bounds are waited for. One broker that is silent does not hold up what the others have.
const boundsTimeout = 5 * time.Second

// ListOffsets asks by these in place of a timestamp.
const (
	askStart = -2
	askEnd   = -1
)

// begin decides where each newly assigned partition is read from: at the group's offset where it has one
// that still exists; else as Options.Start and Options.OffsetLost say. The client calls it between
// the assignment and the first fetch.
//
// A partition that does not tell its bounds now, since it has no leader or a new one, keeps what the client has for it and
// holds up no other. The client asks until it is told, and an offset that is lost shows with the first fetch.
func (c *Consumer) begin(ctx context.Context, from map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
	ids := c.currentIDs(ctx, from) // They come first, so that the bounds cannot be those of an older topic.
	known, unknown := c.listBounds(ctx, from)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if unknown != nil {
		c.o.Logger.Warn("cannot list the offsets of some partitions; they will be read once available", "group", c.o.Group, "error", unknown)
	}
	read := sync.OnceValues(func() (map[string]bool, error) { return c.topicsRead(ctx) })
	var skipping []string
	var begun []func() // once all are decided: with the first offset that is committed the group is new to none of the topic
	for topic, partitions := range from {
		for n, offset := range partitions {
			at, committed := topicPartition{topic, n}, offset.EpochOffset().Offset
			b, told := known[at]
			start := b.start
			switch {
			case committed >= 0 && (!told || b.have(committed)):
				start = committed
			case committed >= 0:
				var err error
				if start, err = c.lostAt(at, committed, b); err != nil {
					return nil, err
				}
			case c.o.Start == Latest && c.sourceOf(topic).kind == origin:
				topics, err := read()
				if err != nil {
					return nil, err
				}
				if topics[topic] || c.topicIDs.recreated(topic, ids[topic]) { // the partition is new
					break
				}
				if !told { // once the group has an offset of the topic it would read the whole past of this one
					return nil, fmt.Errorf("find the latest offset of %s: %w", at, unknown)
				}
				start = b.stable
				skipping = append(skipping, fmt.Sprintf("%s from offset %d", at, start))
			}
			if !told && committed < 0 {
				continue
			}
			partitions[n] = kgo.NewOffset().At(start)
			if start == committed {
				partitions[n] = offset // with its leader epoch
			}
			if p := c.partition(at); p != nil {
				begun = append(begun, func() { p.begin(ids[topic], start, committed, max(start, b.end)) })
			}
		}
	}
	for _, begin := range begun {
		begin()
	}
	if len(skipping) > 0 {
		slices.Sort(skipping)
		c.o.Logger.Warn("no committed offsets; starting at the latest offset (Options.Start), so this group "+
			"will never read the existing records", "group", c.o.Group, "partitions", skipping)
	}
	return from, nil
}

// begin notes where the partition is read from.
func (p *partition) begin(topicID [16]byte, start, committed, end int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.topicID, p.order.next, p.end = topicID, start, end
	if start == committed {
		p.committed = committed
	}
}

// offsetLost adds the ways on from a lost offset. reused says that new records may get offsets that the group has read.
func (c *Consumer) offsetLost(err error, resume int64, reused bool) error {
	var first string
	if reused {
		first = "\nif events are identified by offset, first see docs/consume/inbox.md#event-ids, or new ones are dropped as duplicates"
	}
	return fmt.Errorf("read as group %s: %w%s\nto continue without the lost records, reset the group's offset in this partition to %d\n"+
		"to also accept every later loss, set Options.OffsetLost to ContinueOnLoss", c.o.Group, err, first, resume)
}

// lostAt reports that a group's offset is not in the partition and returns the one to go on at.
func (c *Consumer) lostAt(at topicPartition, offset int64, b bounds) (int64, error) {
	err := fmt.Errorf("%s: offset %d no longer exists, oldest is %d: %d messages are gone", at, offset, b.start, b.start-offset)
	if offset > b.end {
		err = fmt.Errorf("%s: offset %d does not exist, the partition ends at %d: it was truncated or recreated", at, offset, b.end)
	}
	if c.o.OffsetLost == ContinueOnLoss {
		c.o.Logger.Error("the group's offset is lost; continuing from the oldest record", "group", c.o.Group, "topic", at.topic,
			"partition", at.partition, "offset", offset, "oldest", b.start, "error", err)
		return b.start, nil
	}
	err = c.offsetLost(err, b.start, offset > b.end)
	c.fail(err)
	return 0, err
}

// overtaken deals with a partition whose records were deleted before they were read. It rests until the client is told
// from where to go on.
func (p *partition) overtaken() {
	for n := 1; ; n++ {
		known, err := p.c.listBounds(p.ctx, map[string]map[int32]kgo.Offset{p.at.topic: {p.at.partition: {}}})
		if b, told := known[p.at]; told {
			start := p.expected()
			if start < 0 { // the group has no offset yet
				start = b.start
			} else if !b.have(start) {
				if start, err = p.c.lostAt(p.at, start, b); err != nil {
					return
				}
				p.rewind(start)
			}
			p.c.client.Load().SetOffsets(map[string]map[int32]kgo.EpochOffset{p.at.topic: {p.at.partition: {Epoch: -1, Offset: start}}})
			p.goOn()
			return
		}
		p.log.Error("cannot look up the oldest offset", "error", err)
		select {
		case <-p.shut:
			return
		case <-time.After(p.c.o.Retry.pause(n)):
		}
	}
}

// expected is the offset that the next record was to have, or more.
func (p *partition) expected() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.order.stale > 0 && p.order.stale == p.order.open() {
		return p.order.resume
	}
	if n := len(p.order.items); n > p.order.head {
		return p.order.items[n-1].offset + 1
	}
	return p.order.next
}

// listBounds asks for the bounds of all partitions. Those that do not tell theirs are left out, and err says why.
func (c *Consumer) listBounds(ctx context.Context, of map[string]map[int32]kgo.Offset) (known map[topicPartition]bounds, err error) {
	ctx, cancel := context.WithTimeout(ctx, boundsTimeout)
	defer cancel()
	starts, err := c.listOffsets(ctx, of, askStart, 0)
	ends, endsErr := c.listOffsets(ctx, of, askEnd, 0)
	stable, stableErr := c.listOffsets(ctx, of, askEnd, 1)
	known = map[topicPartition]bounds{}
	for at, end := range stable {
		_, first := starts[at]
		if _, last := ends[at]; first && last {
			known[at] = bounds{start: starts[at], end: max(ends[at], end), stable: end}
		}
	}
	return known, cmp.Or(err, endsErr, stableErr)
}

// listOffsets asks all partitions for one of their offsets, as a reader of that isolation level sees it. It returns those
// that it was told, and the first error.
func (c *Consumer) listOffsets(ctx context.Context, of map[string]map[int32]kgo.Offset, ask int64, isolation int8) (map[topicPartition]int64, error) {
	request := kmsg.NewPtrListOffsetsRequest()
	request.IsolationLevel = isolation
	for topic, partitions := range of {
		t := kmsg.NewListOffsetsRequestTopic()
		t.Topic = topic
		for n := range partitions {
			p := kmsg.NewListOffsetsRequestTopicPartition()
			p.Partition, p.Timestamp = n, ask
			t.Partitions = append(t.Partitions, p)
		}
		request.Topics = append(request.Topics, t)
	}
	response, err := request.RequestWith(ctx, c.client.Load())
	if err != nil {
		err = fmt.Errorf("list offsets: %w", err)
	}
	if response == nil {
		return nil, err
	}
	told := map[topicPartition]int64{}
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			at := topicPartition{t.Topic, p.Partition}
			if refused := kerr.ErrorForCode(p.ErrorCode); refused != nil {
				err = cmp.Or(err, fmt.Errorf("list offsets of %s: %w", at, refused))
				continue
			}
			told[at] = p.Offset
		}
	}
	return told, err
}

// topicsRead tells which topics the group has an offset of, in any partition.
func (c *Consumer) topicsRead(ctx context.Context) (map[string]bool, error) {
	names, err := c.topicNames(ctx)
	if err != nil {
		return nil, err
	}
	request := kmsg.NewPtrOffsetFetchRequest()
	request.Group = c.o.Group
	group := kmsg.NewOffsetFetchRequestGroup()
	group.Group = c.o.Group
	request.Groups = append(request.Groups, group)
	response, err := request.RequestWith(ctx, c.client.Load())
	if err != nil {
		return nil, fmt.Errorf("read the group's offsets: %w", err)
	}
	read := map[string]bool{}
	for _, g := range response.Groups {
		if err := kerr.ErrorForCode(g.ErrorCode); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
			return nil, fmt.Errorf("read the group's offsets: %w", err)
		}
		for _, t := range g.Topics {
			if t.Topic == "" { // newer brokers answer by id
				t.Topic = names[t.TopicID]
			}
			for _, p := range t.Partitions {
				read[t.Topic] = read[t.Topic] || p.Offset >= 0
			}
		}
	}
	return read, nil
}

// topicNames finds the names of the topics by their ids.
func (c *Consumer) topicNames(ctx context.Context) (map[[16]byte]string, error) {
	topics, err := c.describeTopics(ctx, c.o.Topics)
	if err != nil {
		return nil, fmt.Errorf("read the topics' ids: %w", err)
	}
	names := map[[16]byte]string{}
	for _, t := range topics {
		names[t.TopicID] = *t.Topic
	}
	return names, nil
}
