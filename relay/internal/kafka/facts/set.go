// Package facts is an outbox's long memory: the partition counts that its keys are hashed over, the fields that its rules
// have protected, and the topics that it has found to be another outbox's. See progress.Fact for the records.
//
// Facts are only ever added, and each is written before a relay acts on it. So relays need no agreement: one that reads the
// control topic after it has seen a topic's count finds every count that records were published under before.
package facts

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/progress"
	"github.com/postrider/postrider/relay/internal/record/fields"
)

// Set is some facts. The zero value is empty.
type Set struct {
	keys   map[string]bool
	born   bool                       // It has progress.Fact.New.
	counts map[progress.Fact][]int32  // by progress.TopicFact
	used   map[progress.Fact]bool     // likewise; it has a count that is not only assumed
	others map[progress.Fact][]string // likewise
	fields []fields.Field
}

func (s *Set) add(key string) {
	f, ok := progress.ParseFact(key)
	if !ok || s.keys[key] {
		return
	}
	if s.keys == nil {
		s.keys, s.counts, s.others = map[string]bool{}, map[progress.Fact][]int32{}, map[progress.Fact][]string{}
		s.used = map[progress.Fact]bool{}
	}
	s.keys[key] = true
	switch topic := (progress.Fact{Topic: f.Topic, TopicID: f.TopicID}); {
	case f.New:
		s.born = true
	case f.Partitions > 0:
		s.counts[topic], s.used[topic] = append(s.counts[topic], f.Partitions), s.used[topic] || !f.Assumed
	case f.Outbox != "":
		s.others[topic] = append(s.others[topic], f.Outbox)
	case f.Path != "":
		s.fields = append(s.fields, fields.Field{Type: f.Type, Path: f.Path})
	}
}

// count returns the highest count that is remembered for a topic, or 0.
func (s *Set) count(t Topic) (highest int32) {
	for _, n := range s.counts[t.fact()] {
		if t.ID != [16]byte{} || n <= t.Partitions { // Without an id, fewer partitions are the only sign of a recreated topic.
			highest = max(highest, n)
		}
	}
	return highest
}

// KeyPartitions returns over how many partitions a relay hashes a topic's keys.
func (s *Set) KeyPartitions(t Topic) int32 { return cmp.Or(s.count(t), t.Partitions) }

// Remembers reports whether the outbox has a count for the topic.
func (s *Set) Remembers(t Topic) bool { return s.count(t) > 0 }

// Fields returns those that relays have protected.
func (s *Set) Fields() []fields.Field { return slices.Clone(s.fields) }

// Topics returns the names of those that the outbox is known to have published to.
func (s *Set) Topics() (names []string) {
	for topic, used := range s.used {
		if used {
			names = append(names, topic.Topic)
		}
	}
	return names
}

// uses reports whether the topic has a count, and is known to be the outbox's.
func (s *Set) uses(t Topic) bool { return s.used[t.fact()] && s.Remembers(t) }

// isNew reports whether the outbox has never published.
func (s *Set) isNew() bool { return s.born && len(s.counts) == 0 }

// Read returns all facts of a control topic, and none if it does not exist.
func Read(ctx context.Context, topic *control.Topic) (*Set, error) {
	s := new(Set)
	err := topic.Retry(ctx, func() error {
		partitions, err := topic.Lookup(ctx)
		if len(partitions) > 0 {
			_, err = topic.ReadFacts(ctx, 0, s.add)
		}
		return err
	})
	return s, err
}

// WriteTo writes the facts to a control topic that has replaced theirs.
func (s *Set) WriteTo(ctx context.Context, topic *control.Topic) error {
	return write(ctx, topic, slices.Sorted(maps.Keys(s.keys)))
}

// Begin records that an outbox is new. It must precede the first binding of its name.
func Begin(ctx context.Context, topic *control.Topic) error {
	return write(ctx, topic, []string{progress.Fact{New: true}.Key()})
}

// Adopt makes relays hash a topic's keys over all of its partitions.
func Adopt(ctx context.Context, topic *control.Topic, t Topic) error {
	return write(ctx, topic, []string{t.countFact().Key()})
}

func write(ctx context.Context, topic *control.Topic, keys []string) error {
	records := make([]*kgo.Record, len(keys))
	for i, key := range keys {
		records[i] = progress.FactRecord(topic.Name, key)
	}
	results, err := topic.Produce(ctx, records...)
	if err = cmp.Or(err, results.FirstErr()); err != nil {
		return fmt.Errorf("record what the outbox must remember: %w", err)
	}
	return nil
}
