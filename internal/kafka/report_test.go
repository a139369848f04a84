package kafka

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/backlog"
)

func TestSurvey_ReportsABacklogOnceItHasStoodStillAtAnyOffset(t *testing.T) {
	t.Parallel()
	for _, offset := range []int64{0, 26} {
		m := newQuiet(Config{})
		m.work = t.Context()
		p := newPartition(m, TopicPartition{"orders", 0})
		p.prepared = true
		p.backlog.StartAt(offset)
		p.backlog.Push(backlog.NewDelivery(&kgo.Record{Offset: offset}))
		began := time.Now()
		for ticks := range standTicks + 1 {
			if _, standing := p.survey(began.Add(time.Duration(ticks) * tick())); standing != (ticks == standTicks) {
				t.Errorf("at offset %d after %d ticks, reported: %t", offset, ticks, standing)
			}
		}
	}
}
