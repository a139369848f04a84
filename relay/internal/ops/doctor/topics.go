package doctor

import (
	"context"
	"time"

	"github.com/postrider/postrider/relay/internal/ops"
)

// topicSearch bounds each of the two searches for topics.
const topicSearch = 3 * time.Second

// eventTopics returns the topics that are known to be the outbox's. Unlike those that the relay needs, they may be gone.
func (d *doctor) eventTopics(ctx context.Context) []string {
	if d.routed != nil {
		return d.routed
	}
	d.routed = append(ops.ConfiguredTopics(d.Config), ops.RoutedTopics(d.Config, d.seen)...)
	if d.store != nil {
		browse := ops.BrowseRows(d.Config, d.box)
		recent, _ := ops.RecentTopics(ctx, d.Config, browse, topicSearch) // other checks report the table's errors
		d.routed = append(d.routed, recent...)
		ctx, cancel := context.WithTimeout(ctx, topicSearch)
		defer cancel()
		d.routed = append(d.routed, ops.DeadLetteredTopics(ctx, d.Config, browse, d.routed, "")...)
	}
	return d.routed
}
