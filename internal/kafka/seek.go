package kafka

import (
	"github.com/twmb/franz-go/pkg/kgo"
)

// seek makes the client continue at the offset that the backlog expects. Until then, records are dropped. p.mu is held.
func (p *Partition) seek() {
	p.seeking, p.epoch = true, -1
	p.m.wakeToSeek()
}

func (m *Member) wakeToSeek() {
	m.seeks.Store(true)
	if r := m.fetch.Load(); r != nil {
		r.stop()
	}
}

// applySeeks runs between two polls, so that no record from before a seek follows it.
//
// Before franz-go 1.22, the client ignores a seek while it is still setting a partition up, and then takes a repetition for
// no change. So each seek goes by way of another offset, and counts only once the partition has been fetched. unsure says
// that one has not.
func (m *Member) applySeeks(client *kgo.Client) (unsure bool) {
	detour, target := map[string]map[int32]kgo.EpochOffset{}, map[string]map[int32]kgo.EpochOffset{}
	for _, p := range m.Owned() {
		p.mu.Lock()
		if topic, offset := p.At.Topic, p.backlog.Expected(); p.seeking && !p.closing {
			if target[topic] == nil {
				detour[topic], target[topic] = map[int32]kgo.EpochOffset{}, map[int32]kgo.EpochOffset{}
			}
			detour[topic][p.At.Partition] = kgo.EpochOffset{Epoch: -1, Offset: offset + 1}
			target[topic][p.At.Partition] = kgo.EpochOffset{Epoch: -1, Offset: offset}
			p.seeking, unsure = !p.fetched, unsure || !p.fetched
		}
		p.mu.Unlock()
	}
	client.SetOffsets(detour)
	client.SetOffsets(target)
	return unsure
}
