package kafka

import (
	"cmp"
	"context"
	"time"

	"github.com/postrider/postrider/internal/position/offsetmeta"
)

const (
	// ReplayCheck must be well below the pause of `deadletters replay` before it looks for records that it has missed.
	ReplayCheck = 250 * time.Millisecond
	// replayGrace covers that pause, and the replay of those records.
	replayGrace = 5 * time.Second
	// replayTimeout is how long a replay may make no progress before new events stop waiting for it.
	replayTimeout = time.Minute
)

// replayWatch tells whether the group is working through a replay. New events of a blocked key then wait in place:
// dead-lettering them would block a busy key again, however often it is replayed.
type replayWatch struct {
	turn          chan struct{} // held during a check, which a stopping worker need not wait for
	checked, last time.Time     // last is when end or done changed
	replayProgress
}

type replayProgress struct {
	end, done      int64 // sums over the replay topic's partitions
	awaitsOriginal bool  // as in a catch-up after a restore, where the original can be the event that asks
}

// Replaying reports whether the group has a replay under way.
func (m *Member) Replaying(ctx context.Context) bool {
	w := &m.replays
	select {
	case w.turn <- struct{}{}:
		defer func() { <-w.turn }()
	case <-ctx.Done():
		return false
	}
	if time.Since(w.checked) > ReplayCheck {
		found, err := m.replayOffsets(ctx)
		if err == nil && found != w.replayProgress {
			if found.done < found.end || !w.checked.IsZero() && time.Since(w.checked) < replayGrace {
				w.last = time.Now()
			}
			if w.end == 0 { // the topic is new
				m.client.Load().ForceMetadataRefresh()
			}
			w.replayProgress = found
		}
		w.checked = time.Now()
	}
	if w.done < w.end {
		return !w.awaitsOriginal && time.Since(w.last) < replayTimeout
	}
	return time.Since(w.last) < replayGrace
}

func (m *Member) replayOffsets(ctx context.Context) (found replayProgress, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	name := m.ReplayTopic
	topics, err := m.describeTopics(ctx, []string{name})
	if err != nil || len(topics) == 0 || len(topics[0].Partitions) == 0 {
		return found, err
	}
	var all []TopicPartition
	for _, p := range topics[0].Partitions {
		all = append(all, TopicPartition{name, p.Partition})
	}
	ends, err := m.listOffsets(ctx, all, askEnd, 0)
	for _, offset := range ends {
		found.end += max(offset, 0)
	}
	offsets, fetchErr := m.groupOffsets(ctx, topics)
	for _, p := range offsets[name] {
		found.done += p.Offset
		report, _ := offsetmeta.Decode(*cmp.Or(p.Metadata, new(string)))
		for _, state := range report.Partitions {
			found.awaitsOriginal = found.awaitsOriginal || state.AwaitsOriginal
		}
	}
	return found, cmp.Or(err, fetchErr)
}
