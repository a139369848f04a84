package conn

import (
	"sync"
	"sync/atomic"
)

// maxCounts bounds the topics whose counts are remembered.
const maxCounts = 10_000

// PartitionCounts has the highest partition count that any flow of this process has seen for each topic. A key's partition
// depends on the count, so a flow that used an older one would move the key back. It is safe for concurrent use.
type PartitionCounts struct {
	mu     sync.Mutex
	topics map[string]partitionCount

	growths, expiries atomic.Int64
}

type partitionCount struct {
	topicID    [16]byte
	partitions int32
}

// Observe records the count from a broker's response.
// A lower count is from a broker that lags behind, unless the topic was recreated or has no id to show that.
func (p *PartitionCounts) Observe(topic string, id [16]byte, partitions int32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	old, known := p.topics[topic]
	switch same := known && old.topicID == id; {
	case same && partitions > old.partitions:
		p.growths.Add(1)
	case same && id != [16]byte{}:
		return
	case p.topics == nil, !known && len(p.topics) == maxCounts:
		p.topics = map[string]partitionCount{}
	}
	p.topics[topic] = partitionCount{id, partitions}
}

// Highest returns a topic's count, or 0 if it is unknown.
func (p *PartitionCounts) Highest(topic string, id [16]byte) int32 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if count := p.topics[topic]; count.topicID == id {
		return count.partitions
	}
	return 0
}

// Growths counts how often a topic has grown. A client from before the last time may not know the new partitions.
func (p *PartitionCounts) Growths() int64 { return p.growths.Load() }

// Expire is called when keys come from another relay, which may have seen higher counts.
func (p *PartitionCounts) Expire() { p.expiries.Add(1) }

// Expiries counts the calls of Expire. Metadata that was requested before the last one must not be used.
func (p *PartitionCounts) Expiries() int64 { return p.expiries.Load() }
