package ops

import (
	"context"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/kafka/topicread"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
)

// countedTopic is a group's dead-letter topic as it was last read.
type countedTopic struct {
	name    string
	id      kadm.TopicID
	extents map[int32]topicread.Extent
	scan    deadletters.Scan
	used    time.Time
}

// CountDeadLetters summarizes a group's dead letters from all topics. It reads them again only if the offsets of their
// topic have moved, which a replay or a discard also causes. A missing topic has none.
func (gs *Groups) CountDeadLetters(ctx context.Context, client *kgo.Client, g ConsumerGroup) (deadletters.Scan, error) {
	now := countedTopic{name: g.DeadLetterTopic(), used: time.Now()}
	reader, err := gs.Topic(ctx, client, now.name)
	if NoTopic(err) {
		return now.scan, nil
	} else if err != nil {
		return now.scan, err
	}
	if now.extents, err = reader.Committed(ctx); err != nil {
		return now.scan, err
	}
	gs.countsMu.Lock()
	last := gs.counts[g.Name]
	gs.countsMu.Unlock()
	if now.id, now.scan = reader.ID(), last.scan; now.name != last.name || now.id != last.id || !maps.Equal(now.extents, last.extents) {
		err = gs.Try(ReadTopic, now.name, func() error {
			if err := reader.Probe(ctx, now.extents); err != nil {
				return err
			}
			return gs.DeadLetters(g).withTopic(ctx, func(topic *deadletters.Topic) error {
				_, _, err := topic.List(ctx, deadletters.Filter{Group: g.Name}, 0)
				now.scan = topic.LastScan()
				return err
			})
		})
		if err != nil {
			return deadletters.Scan{}, err
		}
	}
	gs.countsMu.Lock()
	defer gs.countsMu.Unlock()
	maps.DeleteFunc(gs.counts, func(_ string, c countedTopic) bool { return time.Since(c.used) > time.Hour })
	gs.counts[g.Name] = now
	return now.scan, nil
}
