package store

import (
	"strconv"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/table/mapping"
)

// snapshotOrderCheck returns a function for the batches of a snapshot. It warns once if the snapshot is sorted by ids that seem to be
// allocated in blocks.
func (r *LogReader) snapshotOrderCheck() func([]*relay.Event) {
	done := r.logger == nil || r.cfg.Outbox.OrderBy != "" || r.cfg.Table().Own
	return func(events []*relay.Event) {
		if done {
			return
		}
		var sample []mapping.IDSample
		for _, e := range events {
			if id, err := strconv.ParseInt(string(e.Row), 10, 64); err == nil && e.Key != nil {
				sample = append(sample, mapping.IDSample{ID: id, Key: *e.Key, Created: e.CreatedAt})
			}
		}
		if problem := mapping.IDBlocks(sample); problem != "" {
			done = true
			r.logger.Warn("the snapshot may be out of order", "warning", problem, "fix", "set outbox.order_by to the creation time or a sequence number before a snapshot")
		}
	}
}
