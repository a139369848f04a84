package kafka

import (
	"cmp"
	"context"
	"errors"
	"math"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/postrider/postrider/internal/position"
)

// OriginalCheck is how often a replay that waits for its original looks again.
const OriginalCheck = time.Second

// Rows are the group's positions, as one checkpoint has read them. Nobody changes them.
type Rows map[position.Row]int64

// Rows returns those of the last checkpoint.
func (m *Member) Rows() Rows { return *cmp.Or(m.rows.Load(), new(Rows)) }

// logEnds spares Kafka a request for each waiting key.
type logEnds struct {
	sync.Mutex
	known   map[TopicPartition]logEnd
	awaited time.Time // when a replay last had to wait
}

func (l *logEnds) awaitedSince(t time.Time) bool {
	l.Lock()
	defer l.Unlock()
	return l.awaited.After(t)
}

type logEnd struct {
	row   position.Row
	end   int64 // It is None if the partition does not exist.
	asked time.Time
}

// ReplayWaits completes the facts about a replay whose original is in a partition that any member may own. While Kafka does
// not tell them, the replay waits.
func (m *Member) ReplayWaits(ctx context.Context, r position.Replay, original TopicPartition, rows Rows) bool {
	if r.Position, r.LogEnd = position.None, math.MaxInt64; m.Positions == nil || !r.Waits() || !m.IsSource(original.Topic) {
		return false
	}
	m.ends.Lock()
	log := m.ends.known[original]
	m.ends.Unlock()
	if time.Since(log.asked) >= OriginalCheck || log.end <= r.Offset { // An older end must not let it pass.
		log = m.askLogEnd(ctx, original)
		m.ends.Lock()
		m.ends.known[original] = log
		m.ends.Unlock()
	}
	if row, found := rows[log.row]; found {
		r.Position = row
	}
	if r.LogEnd = log.end; !r.Waits() {
		return false
	}
	m.ends.Lock()
	defer m.ends.Unlock()
	m.ends.awaited = time.Now()
	return true
}

func (m *Member) askLogEnd(ctx context.Context, at TopicPartition) logEnd {
	ctx, cancel := context.WithTimeout(ctx, boundsTimeout)
	defer cancel()
	log := logEnd{end: math.MaxInt64}
	topics, _ := m.describeTopics(ctx, []string{at.Topic})
	for _, t := range topics {
		switch err := kerr.ErrorForCode(t.ErrorCode); {
		case errors.Is(err, kerr.UnknownTopicOrPartition), err == nil && (at.Partition < 0 || int(at.Partition) >= len(t.Partitions)):
			log.end = position.None
		case err == nil:
			log.row = position.RowOf(at.Topic, t.TopicID, at.Partition)
			if ends, err := m.listOffsets(ctx, []TopicPartition{at}, askEnd, 0); err == nil {
				log.end = ends[at]
			}
		}
	}
	log.asked = time.Now()
	return log
}
