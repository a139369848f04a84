package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// With Options.Start at Latest, a partition of a topic that counted as the old one would skip the new topic's records.
func TestTopicIDs_ARebalanceKnowsARecreatedTopicBeforeTheWatch(t *testing.T) {
	t.Parallel()
	ids, first, second, untold := New(Config{}).topicIDs, [16]byte{1}, [16]byte{2}, [16]byte{}
	if ids.recreated("t", first) || ids.note("t", first) || ids.recreated("t", first) || ids.recreated("t", untold) {
		t.Fatal("the first topic counts as recreated")
	}
	if !ids.recreated("t", second) {
		t.Fatal("a new id counts only once the watch has noted it")
	}
	if !ids.note("t", second) || !ids.recreated("t", untold) {
		t.Fatal("the watch misses the new id")
	}
	if ids.note("t", first) || ids.note("t", second) {
		t.Fatal("stale metadata counts as another recreation")
	}
}

// An assignment can learn the old topic's offset before or after the watch has found the new topic.
func TestRestart_CommitsZeroWheneverThePartitionBegins(t *testing.T) {
	t.Parallel()
	for _, begins := range []string{"before", "after", "never"} {
		m := newQuiet(Config{})
		m.work = t.Context()
		p, other := newPartition(m, TopicPartition{"orders", 0}), newPartition(m, TopicPartition{"payments", 0})
		m.parts[p.At], m.parts[other.At] = p, other
		begin := func(p *Partition) { p.begin([16]byte{1}, kgo.EpochOffset{Offset: 3}, 3, 5) }
		if begin(other); begins == "before" {
			begin(p)
		}
		m.restart(kmsg.MetadataResponseTopic{Topic: &p.At.Topic, TopicID: [16]byte{2}, Partitions: make([]kmsg.MetadataResponseTopicPartition, 1)})
		if begins == "after" {
			begin(p)
		}
		if next, due := p.progress(); next.Offset != 0 || !due {
			t.Errorf("begins %s: the offset is %d, and its commit is due: %t", begins, next.Offset, due)
		}
		if next, _ := other.progress(); next.Offset != 3 {
			t.Errorf("begins %s: the other topic's offset is %d", begins, next.Offset)
		}
	}
}
