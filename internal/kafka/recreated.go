package kafka

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// topicIDs tells a recreated topic by its new id. The client keeps asking for the old one, and some of its
// versions never resume a topic that is purged and added again. So the consumer replaces the client.
// The ids outlast each client, because a second topic may be recreated while the client is being replaced.
type topicIDs struct {
	mu    sync.Mutex            // guards known; only the watch uses the other fields
	known map[string][][16]byte // Former ids stay, because a broker with stale metadata can report one again.

	owned    map[string][]*Partition // as of the last check that found the topic, since its deletion can start a rebalance
	replaced map[string]oldTopic     // the topics that were recreated under the current client
}

// oldTopic is what the consumer had of a topic when it found it recreated.
type oldTopic struct {
	partitions []*Partition
	unread     int64 // records that are known to be gone
}

// note remembers a topic's id, and reports whether it is new and replaces another.
func (ids *topicIDs) note(name string, id [16]byte) (replaces bool) {
	ids.mu.Lock()
	defer ids.mu.Unlock()
	if slices.Contains(ids.known[name], id) {
		return false
	}
	ids.known[name] = append(ids.known[name], id)
	return len(ids.known[name]) > 1
}

// recreated reports whether the consumer has seen an earlier topic of this name. A rebalance can bring the new topic's id
// before the watch has noted it. The id is zero if Kafka has not reported it.
func (ids *topicIDs) recreated(name string, id [16]byte) bool {
	ids.mu.Lock()
	defer ids.mu.Unlock()
	known := ids.known[name]
	return len(known) > 1 || len(known) == 1 && id != known[0] && id != [16]byte{}
}

func (m *Member) findRecreated(topics []kmsg.MetadataResponseTopic) {
	ids := m.topicIDs
	for _, t := range topics {
		name, owned := *t.Topic, m.ownedOf(*t.Topic)
		if t.ErrorCode != 0 || t.TopicID == [16]byte{} {
			continue
		}
		if ids.note(name, t.TopicID) {
			revoked := slices.DeleteFunc(ids.owned[name], func(p *Partition) bool { return slices.Contains(owned, p) })
			ids.replaced[name] = oldTopic{append(revoked, owned...), ids.replaced[name].unread + m.restart(t)}
		}
		ids.owned[name] = owned
	}
}

// currentIDs returns the ids of topics. It leaves out those that Kafka does not tell promptly, because a rebalance waits for it.
func (m *Member) currentIDs(ctx context.Context, names []string) map[string][16]byte {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	topics, _ := m.describeTopics(ctx, names)
	ids := map[string][16]byte{}
	for _, t := range topics {
		if t.ErrorCode == 0 {
			ids[*t.Topic] = t.TopicID
		}
	}
	return ids
}

// oldTopicsAreDone reports that topics were recreated, and that the events read from the old ones are finished. No other copy
// of those is left.
func (m *Member) oldTopicsAreDone() bool {
	ids := m.topicIDs
	for name := range ids.replaced {
		if slices.ContainsFunc(m.ownedOf(name), func(p *Partition) bool { return p.unfinished() > 0 }) {
			m.Health.Report(problemRecreated, fmt.Errorf("events of the old topic %s are unfinished, and are lost if this consumer stops now", name))
			return false
		}
	}
	for name, old := range ids.replaced {
		for _, p := range old.partitions { // A rebalance may have taken some with their events.
			old.unread += p.unfinished()
		}
		m.reportRecreated(name, old.unread)
	}
	return len(ids.replaced) > 0
}

// restart makes the group's offsets in a topic 0, and returns how many records are known to be gone unread. An offset of the
// old topic may have been committed to the new one, where it would skip records.
func (m *Member) restart(created kmsg.MetadataResponseTopic) (unread int64) {
	for _, p := range m.ownedOf(*created.Topic) {
		p.mu.Lock()
		next := p.backlog.Expected()
		p.rewind(0)
		if p.topicID != created.TopicID { // A partition that was assigned after the recreation has lost nothing.
			unread += max(0, p.end-max(next, 0))
		}
		p.end, p.committed, p.newTopicID = 0, -1, created.TopicID
		if int(p.At.Partition) >= len(created.Partitions) { // It is gone, so a commit would fail.
			p.committed = 0
		}
		p.mu.Unlock()
	}
	return unread
}

// reportRecreated applies Options.OffsetLost if events are known to be lost, or could be taken for duplicates.
func (m *Member) reportRecreated(topic string, unread int64) {
	byOffset := m.IDsByOffset && m.IsSource(topic)
	if !m.ContinueOnLoss && (unread > 0 || byOffset) {
		m.Fail(fmt.Errorf("read as group %s: topic %s was recreated; at least %d of its records were not read\n"+
			"if events are identified by offset, first see docs/consume/inbox.md#event-ids, or new ones are dropped as duplicates\n"+
			"then start the consumer again to read the new topic, or set Options.OffsetLost to ContinueOnLoss", m.Group, topic, unread))
		return
	}
	m.Log.Warn("topic was recreated; continuing from its start", "topic", topic, "known_unread", unread)
}

func (m *Member) ownedOf(topic string) []*Partition {
	return slices.DeleteFunc(m.Owned(), func(p *Partition) bool { return p.At.Topic != topic })
}

func (p *Partition) unfinished() (events int64) {
	p.locked(func() { events = p.backlog.Unfinished })
	return events
}
