package roster

import (
	"context"
	"slices"

	"github.com/postrider/postrider/relay/internal/source/postgres/pgdialect"
	"github.com/postrider/postrider/relay/internal/store/tenant"
)

// AbandonedSlots returns the replication slots that dropped tenants and tables have left in the databases of the
// log-only entries. A database that does not answer is left out, because its outboxes report that.
func (r *Roster) AbandonedSlots(ctx context.Context) (slots []pgdialect.Slot) {
	ctx, cancel := context.WithTimeout(ctx, discoveryTimeout)
	defer cancel()
	var urls []string
	for _, e := range r.entries {
		if !e.LogOnly() || e.Discover.Schemas+e.Discover.Databases == "" {
			continue
		}
		urls = append(urls, e.StoreURL())
		for _, o := range e.tenants {
			if o.err == nil && (o.NoTable || o.Vanished) {
				urls = append(urls, o.StoreURL())
			}
		}
	}
	slices.Sort(urls)
	for _, url := range slices.Compact(urls) {
		found, _ := tenant.AbandonedSlots(ctx, url)
		slots = append(slots, found...)
	}
	return slots
}
