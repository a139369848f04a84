package store

import (
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// idSampleOverlap is how many earlier rows are checked with each batch, since a block of ids may span batches.
const idSampleOverlap = 1000

// snapshotOrderCheck returns a function for the batches of a snapshot. It warns once if the snapshot is sorted by ids that seem to be
// allocated in blocks.
func (r *LogReader) snapshotOrderCheck() func([]*event.Event) {
	done := r.logger == nil || r.cfg.Outbox.OrderBy != "" || r.cfg.Table().Own
	var sample []mapping.IDSample
	return func(events []*event.Event) {
		if done {
			return
		}
		sample = sample[max(0, len(sample)-idSampleOverlap):]
		for _, e := range events {
			sample = mapping.AppendIDSample(sample, e)
		}
		if problem := mapping.IDBlocks(sample, time.Second); problem != "" {
			done = true
			r.logger.Warn("the snapshot may be out of order", "warning", problem, "fix", "set outbox.order_by to the creation time or a sequence number before a snapshot")
		}
	}
}
