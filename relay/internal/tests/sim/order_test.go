//go:build synctests

package sim

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/scan"
)

// With these limits, the few rows behind a blocked key or in another relay's lanes are skipped as a large backlog is.
func init() { scan.DefaultLimits = scan.Limits{Backlog: 2, SurveyRows: 5, SpanRows: 1, Spans: 3} }

// maxGrowth is how many partitions a topic can gain.
const maxGrowth = 6

func (s *scenario) drawOrder() {
	d := s.draw("order")
	s.grows = d.sometimes(0.3)
	if older := s.draw("older relays"); older.sometimes(0.4) {
		s.olderRelays = 1 + older.IntN(s.relays)
	}
	if d.sometimes(0.3) && len(s.jumps) == 0 { // A step of the clock changes what the times in the table mean.
		s.scheduled, s.skew = 0.25, s.skew.Abs() // The writer drops a time that has passed by its own clock.
	}
}

// delayOf is how long after its writing an event is due, or 0.
func (w *world) delayOf(id string) time.Duration {
	if d := w.draw("delay", id); d.sometimes(w.scheduled) {
		return 1100*time.Millisecond + d.upTo(6*time.Second)
	}
	return 0
}

// grow adds partitions to the topics, twice each.
func (w *world) grow() {
	for i := 0; w.grows && i < 2*w.topics; i++ {
		d := w.draw("grow", i)
		time.Sleep(d.upTo(w.span / time.Duration(2*w.topics)))
		w.grewAt.LoadOrStore(topicName(i/2), time.Now())
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		_, err := kadm.NewClient(w.care).CreatePartitions(ctx, 1+d.IntN(maxGrowth/2), topicName(i/2))
		cancel()
		w.log.add("people", "add partitions", topicName(i/2), err)
	}
}

// checkKeysStay holds that no key moves in a topic that had a record before it first grew.
func (w *world) checkKeysStay(committed []*kgo.Record) {
	used := map[string]bool{}
	for _, r := range committed {
		if grewAt, grown := w.grewAt.Load(r.Topic); grown && r.Timestamp.Add(time.Millisecond).Before(grewAt.(time.Time)) {
			used[r.Topic] = w.olderRelays == 0
		}
	}
	for _, r := range committed {
		if used[r.Topic] && r.Key != nil && r.Partition != javaPartition(r, w.partitions) {
			w.fail("P3: key %s has moved with event %s: %s", r.Key, eventID(r), at(r))
		}
	}
}

// precedes is the promised order of two events of one key. If their times are too close to tell, neither precedes the other.
func precedes(a, b *entry) bool {
	const precision = 2 * time.Millisecond
	switch {
	case a.NotBefore.IsZero() && b.NotBefore.IsZero():
		return a.counter < b.counter
	case a.NotBefore.IsZero():
		return a.counter < b.counter || a.committed.Add(precision).Before(b.NotBefore)
	case b.NotBefore.IsZero():
		return a.counter < b.counter && a.NotBefore.Add(precision).Before(b.created)
	}
	return a.NotBefore.Add(precision).Before(b.NotBefore) && a.committed.Add(precision).Before(b.NotBefore)
}

// checkAcrossPartitions follows each key through all topics. A record's timestamp is when it was sent.
func (w *world) checkAcrossPartitions(ledger map[string]*entry, committed []*kgo.Record) {
	if w.atLeastOnce {
		return
	}
	byKey := map[string][]*kgo.Record{}
	for _, r := range committed {
		if id := eventID(r); ledger[id] != nil && !(w.onDead == event.OnDeadSkip && (w.wasDead[id] || w.revived[id])) {
			byKey[string(r.Key)] = append(byKey[string(r.Key)], r)
		}
	}
	for key, records := range byKey {
		slices.SortStableFunc(records, func(a, b *kgo.Record) int {
			return cmp.Or(a.Timestamp.Compare(b.Timestamp), cmp.Compare(ledger[eventID(a)].counter, ledger[eventID(b)].counter))
		})
		for i, r := range records {
			e := ledger[eventID(r)]
			if j := slices.IndexFunc(records[:i], func(before *kgo.Record) bool {
				return before.Timestamp.Before(r.Timestamp) && precedes(e, ledger[eventID(before)])
			}); j >= 0 {
				w.fail("P3: event %s of key %s is sent after %s: %s", e.ID, key, eventID(records[j]), at(r))
			}
		}
		for _, r := range movedBack(records, w.partitions) {
			w.fail("P3: key %s has moved back with event %s: %s", key, eventID(r), at(r))
		}
	}
}

// movedBack returns those of a key's records, sorted by time, that only fewer partitions than before can explain.
// Records of one instant have no known order, so each is judged by the earlier instants alone.
func movedBack(records []*kgo.Record, partitions int32) (moved []*kgo.Record) {
	counts := map[string]int32{} // by topic, the fewest partitions that explain the records so far
	var earlier map[string]int32
	for i, r := range records {
		if i > 0 && records[i-1].Timestamp.Before(r.Timestamp) {
			earlier = maps.Clone(counts)
		}
		n := max(earlier[r.Topic], partitions)
		for n <= partitions+maxGrowth && javaPartition(r, n) != r.Partition {
			n++
		}
		if n > partitions+maxGrowth {
			moved = append(moved, r)
		} else {
			counts[r.Topic] = max(counts[r.Topic], n)
		}
	}
	return moved
}

func TestMovedBack_JudgesARecordByEarlierInstants(t *testing.T) {
	// The key k3 is in partition 0 of 2, 4 or 8, and in partition 4 of 6 or 7.
	sent := func(second int64, partition int32) *kgo.Record {
		return &kgo.Record{Topic: "t0", Key: []byte("k3"), Timestamp: time.Unix(second, 0), Partition: partition}
	}
	assert.Empty(t, movedBack([]*kgo.Record{sent(1, 0), sent(2, 4), sent(2, 0), sent(3, 4)}, 2), "growth within one instant")
	assert.Len(t, movedBack([]*kgo.Record{sent(1, 4), sent(2, 0), sent(3, 4)}, 2), 1, "back at a later instant")
	assert.Len(t, movedBack([]*kgo.Record{sent(1, 4), sent(2, 0), sent(3, 0), sent(3, 4)}, 2), 1, "back beside a record that stays")
}

func javaPartition(r *kgo.Record, partitions int32) int32 {
	return int32(kgo.StickyKeyPartitioner(nil).ForTopic(r.Topic).Partition(r, int(partitions)))
}
