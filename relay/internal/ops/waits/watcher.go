package waits

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/task"
)

const (
	// stalledAfter is above the 30 seconds between the commits of Kafka Streams.
	stalledAfter = 40 * time.Second
	// watchFor is above the 5 seconds between automatic commits. It tells a stalled group from one that is catching up.
	watchFor = 6 * time.Second
	// forgetAfter bounds the memory for groups that are gone.
	forgetAfter = 10 * time.Minute
)

// Watcher remembers since when offsets have stood still. It is safe for concurrent use, and the zero value has seen none.
type Watcher struct {
	mu   sync.Mutex
	seen map[groupPartition]sighting
}

type groupPartition struct {
	group, topic string
	partition    int32
}

// sighting is an offset that has records after it.
type sighting struct {
	offset      int64
	first, last time.Time
	arrived     bool // The group was at another offset shortly before.
}

// Find returns the waits of groups in their Topics. If it meets an old record for the first time, it looks again after
// six seconds, unless ctx would end before that. The error says why the list is partial.
func (w *Watcher) Find(ctx context.Context, client *kgo.Client, groups []ops.ConsumerGroup) (List, error) {
	w.forget(time.Now())
	s := w.survey(ctx, client, groups)
	if deadline, limited := ctx.Deadline(); s.undecided && (!limited || time.Until(deadline) > watchFor+time.Second) && task.Sleep(ctx, watchFor) {
		names := make([]string, len(groups))
		for i, g := range groups {
			names[i] = g.Name
		}
		if fetched := kadm.NewClient(client).FetchManyOffsets(ctx, names...); fetched.Error() == nil {
			again := make([]ops.ConsumerGroup, len(groups))
			for i, g := range groups {
				again[i] = ops.ConsumerGroup{Name: g.Name, Topics: g.Topics, AllOffsets: fetched[g.Name].Fetched}
			}
			s = w.survey(ctx, client, again)
		}
	}
	return List{Waits: s.waits, Partial: s.err != nil}, s.err
}

func (w *Watcher) see(at groupPartition, offset int64, now time.Time) sighting {
	w.mu.Lock()
	defer w.mu.Unlock()
	s, known := w.seen[at]
	if !known || s.offset != offset {
		s = sighting{offset: offset, first: now, arrived: known && now.Sub(s.last) < stalledAfter}
	}
	if w.seen == nil {
		w.seen = map[groupPartition]sighting{}
	}
	s.last = now
	w.seen[at] = s
	return s
}

// reset forgets an offset that is idle or explained, so that this time does not count towards a later stall.
func (w *Watcher) reset(at groupPartition) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.seen, at)
}

func (w *Watcher) forget(now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.seen, func(_ groupPartition, s sighting) bool { return now.Sub(s.last) > forgetAfter })
}
