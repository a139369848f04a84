package run

import (
	"github.com/postrider/postrider/relay/internal/config"
)

// checkpointRoom holds a log position that parks every event of the largest batch. That record cannot be split.
const checkpointRoom = 128 << 10

// backlogBatch returns how many events a transaction may have. Kafka writes a marker to every partition that a transaction
// touches, so a backlog drains faster in larger ones, and relay.batch_bytes still bounds the memory. Without transactions,
// a crash would repeat more events. Listed outboxes take turns at a shared budget that is sized for relay.batch.
func (a *app) backlogBatch() int {
	kafka, _, _ := a.cfg.Cluster.Settings() // The relay has not started if they are invalid.
	smallRequests := kafka.MaxRequestSize > 0 && kafka.MaxRequestSize < checkpointRoom
	if a.cfg.AdaptiveBatch() && !smallRequests && a.cfg.Relay.Delivery == config.ExactlyOnce && a.cfg.Shared == nil {
		return 4 * a.cfg.Relay.Batch
	}
	return a.cfg.Relay.Batch
}
