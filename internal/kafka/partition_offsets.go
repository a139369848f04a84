package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// bounds are a partition's log start offset, high watermark and last stable offset.
type bounds struct{ start, end, stable int64 }

// contain reports whether reading can resume at an offset. Kafka's tools may set one above the last stable offset.
func (b bounds) contain(offset int64) bool { return b.start <= offset && offset <= b.end }

// boundsTimeout keeps one silent broker from delaying the partitions of the others.
const boundsTimeout = 5 * time.Second

// ListOffsets takes these values in place of a timestamp.
const askStart, askEnd = -2, -1

// errStopping ends the client's session once Run has its error, which need not be reported twice.
var errStopping = errors.New("the consumer is stopping")

// begin decides where each newly assigned partition is read from: at the group's offset if that still exists, and
// otherwise as Options.Start and Options.OffsetLost say. The client calls it before the first fetch. A partition with a
// position may yet start elsewhere (assignment.go).
//
// A partition whose leader does not list its bounds keeps the client's position, and delays no other. If its offset is
// lost, the first fetch shows that.
func (m *Member) begin(ctx context.Context, from map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
	ids := m.currentIDs(ctx, slices.Collect(maps.Keys(from))) // They come first, so that the bounds cannot be those of an older topic.
	var assigned []TopicPartition
	for topic, partitions := range from {
		for n := range partitions {
			assigned = append(assigned, TopicPartition{topic, n})
		}
	}
	known, unknown := m.listBounds(ctx, assigned)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if unknown != nil {
		m.Log.Warn("cannot list the offsets of some partitions; they will be read once available", "error", unknown)
	}
	lost := slices.DeleteFunc(slices.Clone(assigned), func(at TopicPartition) bool {
		b, listed := known[at]
		committed := from[at.Topic][at.Partition].EpochOffset().Offset
		return !listed || committed < 0 || b.contain(committed) || m.IsSource(at.Topic)
	})
	read := sync.OnceValues(func() (map[string]int64, error) { return m.committedSums(ctx, m.Topics) })
	var skipping []string
	var begun []func() // These run last, because one committed offset makes the whole topic count as read.
	for _, at := range assigned {
		topic, committed := at.Topic, from[at.Topic][at.Partition].EpochOffset().Offset
		b, listed := known[at]
		start, p := b.start, m.partition(at)
		o := partitionOffsets{offset: committed, answer: m.answer.Load()}
		if o.topicID, o.hasID = ids[topic]; listed {
			o.log = &b
		}
		switch {
		case committed >= 0 && (!listed || b.contain(committed)):
			start = committed
		case committed >= 0 && m.Positions != nil && m.IsSource(topic): // Its row decides.
		case committed >= 0:
			var err error
			if start, err = m.lostAt(at, committed, b, lost...); err != nil {
				return nil, errStopping
			}
		case m.FromLatest && slices.Contains(m.Topics, topic):
			topics, err := read()
			if err != nil {
				return nil, err
			}
			if _, hasOffsets := topics[topic]; hasOffsets || m.topicIDs.recreated(topic, ids[topic]) { // The partition is new.
				break
			}
			if !listed { // Later it would count as new, and be read from its start.
				return nil, fmt.Errorf("find the latest offset of %s: %w", at, unknown)
			}
			start, o.offset, o.latest = b.stable, b.stable, true
			skipping = append(skipping, fmt.Sprintf("%s from offset %d", at, start))
		}
		if !listed && committed < 0 {
			start = -1
		} else if start != committed { // Otherwise it keeps its leader epoch.
			from[topic][at.Partition] = kgo.NewOffset().At(start)
		}
		if p != nil {
			begun = append(begun, func() {
				if start >= 0 {
					p.begin(o.topicID, from[topic][at.Partition].EpochOffset(), committed, max(start, b.end))
				}
				if committed >= 0 {
					p.inherited.Store(cmp.Or(o.log, &anyBounds).end)
				}
				p.track(o)
			})
		}
	}
	for _, begin := range begun {
		begin()
	}
	if signal(m.assignments); len(skipping) > 0 {
		slices.Sort(skipping)
		m.Log.Warn("no committed offsets; starting at the latest offset (Options.Start), so this group "+
			"will never read the existing records, except in partitions for which its database has a position", "partitions", skipping)
	}
	return from, nil
}

// begin records where the partition is read from.
func (p *Partition) begin(topicID [16]byte, start kgo.EpochOffset, committed, end int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.backlog.StartAt(start.Offset); p.assignment != nil {
		p.assignment.fetched = start.Offset
	}
	if p.topicID, p.end = topicID, end; start.Offset == committed {
		p.committed, p.epoch = committed, start.Epoch // A report may commit the same offset again.
	}
}

// listBounds leaves out the partitions whose bounds are unavailable, and err says why.
func (m *Member) listBounds(ctx context.Context, of []TopicPartition) (known map[TopicPartition]bounds, err error) {
	ctx, cancel := context.WithTimeout(ctx, boundsTimeout)
	defer cancel()
	starts, err := m.listOffsets(ctx, of, askStart, 0)
	ends, endsErr := m.listOffsets(ctx, of, askEnd, 0)
	stable, stableErr := m.listOffsets(ctx, of, askEnd, 1)
	known = map[TopicPartition]bounds{}
	for at, end := range stable {
		_, first := starts[at]
		if _, last := ends[at]; first && last {
			known[at] = bounds{start: starts[at], end: max(ends[at], end), stable: end}
		}
	}
	return known, cmp.Or(err, endsErr, stableErr)
}

// listOffsets returns one offset of each partition that answers, at this isolation level, and the first error.
func (m *Member) listOffsets(ctx context.Context, of []TopicPartition, ask int64, isolation int8) (map[TopicPartition]int64, error) {
	if len(of) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, boundsTimeout)
	defer cancel()
	request := kmsg.NewPtrListOffsetsRequest()
	request.IsolationLevel = isolation
	byTopic := map[string][]kmsg.ListOffsetsRequestTopicPartition{}
	for _, at := range of {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = at.Partition, ask
		byTopic[at.Topic] = append(byTopic[at.Topic], p)
	}
	for topic, partitions := range byTopic {
		request.Topics = append(request.Topics, kmsg.ListOffsetsRequestTopic{Topic: topic, Partitions: partitions})
	}
	response, err := request.RequestWith(ctx, m.client.Load())
	if err != nil {
		err = fmt.Errorf("list offsets: %w", err)
	}
	listed := map[TopicPartition]int64{}
	for _, t := range cmp.Or(response, &kmsg.ListOffsetsResponse{}).Topics {
		for _, p := range t.Partitions {
			at := TopicPartition{t.Topic, p.Partition}
			if refused := kerr.ErrorForCode(p.ErrorCode); refused != nil {
				err = cmp.Or(err, fmt.Errorf("list offsets of %s: %w", at, refused))
				continue
			}
			listed[at] = p.Offset
		}
	}
	return listed, err
}

// committedSums returns the sum of the group's offsets for each of the topics in which it has any.
func (m *Member) committedSums(ctx context.Context, names []string) (map[string]int64, error) {
	topics, err := m.describeTopics(ctx, names)
	if err != nil {
		return nil, fmt.Errorf("read the topics' ids: %w", err)
	}
	offsets, err := m.groupOffsets(ctx, topics)
	sums := map[string]int64{}
	for topic, partitions := range offsets {
		for _, p := range partitions {
			sums[topic] += p.Offset
		}
	}
	return sums, err
}

// groupOffsets returns the offsets that the group has, by topic. Newer brokers name a topic only by its id.
func (m *Member) groupOffsets(ctx context.Context, topics []kmsg.MetadataResponseTopic) (map[string][]kmsg.OffsetFetchResponseGroupTopicPartition, error) {
	byID := map[[16]byte]string{}
	for _, t := range topics {
		byID[t.TopicID] = *t.Topic
	}
	request, group := kmsg.NewPtrOffsetFetchRequest(), kmsg.NewOffsetFetchRequestGroup()
	request.Group, group.Group = m.Group, m.Group
	request.Groups = append(request.Groups, group)
	response, err := request.RequestWith(ctx, m.client.Load())
	if err != nil {
		return nil, fmt.Errorf("read the group's offsets: %w", err)
	}
	offsets := map[string][]kmsg.OffsetFetchResponseGroupTopicPartition{}
	for _, g := range response.Groups {
		if err := kerr.ErrorForCode(g.ErrorCode); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
			return nil, fmt.Errorf("read the group's offsets: %w", err)
		}
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				if name := cmp.Or(t.Topic, byID[t.TopicID]); p.Offset >= 0 {
					offsets[name] = append(offsets[name], p)
				}
			}
		}
	}
	return offsets, nil
}
