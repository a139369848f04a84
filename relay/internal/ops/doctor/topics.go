package doctor

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/text/advice"
)

// topicSearch bounds each of the two searches for topics.
const topicSearch = 3 * time.Second

// eventTopics returns the topics that are known to be the outbox's. Unlike those that the relay needs, they may be gone.
func (d *doctor) eventTopics(ctx context.Context) []string {
	if d.routed != nil {
		return d.routed
	}
	d.routed = append(ops.ConfiguredTopics(&d.Config.Config).Routed, ops.RoutedTopics(&d.Config.Config, d.seen)...)
	if d.store != nil {
		browse := ops.BrowseRows(&d.Config.Config, d.box)
		recent, _ := ops.RecentTopics(ctx, &d.Config.Config, browse, topicSearch) // other checks report the table's errors
		d.routed, d.hasRecent, d.allTopics = append(d.routed, recent.Known...), len(recent.Known) > 0, !recent.Partial
		ctx, cancel := context.WithTimeout(ctx, topicSearch)
		defer cancel()
		_ = d.Config.Cluster.WithClient(ctx, func(client *kgo.Client) error {
			groups := d.Watcher.Groups
			others := groups.OfOtherTopics(ctx, client, d.ListedSince, d.routed)
			d.routed = append(d.routed, groups.DeadLetteredTopics(ctx, client, browse, d.routed, others)...)
			return nil
		}, kgo.RetryTimeout(2*time.Second))
	}
	return d.routed
}

// nameFailedEvents completes the remedies for a topic with the id of a sampled event that has failed on it.
func (d *doctor) nameFailedEvents() {
	router := d.Config.Router()
	for _, f := range d.Findings {
		i := slices.IndexFunc(d.seen, func(e event.EventRow) bool {
			to, _ := router.Route(&e.Event)
			failed := e.State == event.StateFailed || e.State == event.StateDead && !e.Discarded
			return failed && f.Topic != "" && f.Topic == to.Topic
		})
		if i < 0 {
			continue
		}
		for step, text := range f.Fix {
			f.Fix[step] = advice.Invocation{EventID: d.seen[i].ID}.Complete(text)
		}
	}
}
