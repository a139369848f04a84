package blocked

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/waits"
)

// Waits returns what the group waits for in its own place, in all of its topics. With an error, the list is partial.
func (g *Group) Waits(ctx context.Context, watcher *waits.Watcher) ([]waits.Wait, error) {
	client, err := g.Cluster.Client(kgo.WithContext(ctx))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	groups := watcher.Groups.Named(ctx, client, g.Name)
	if err := groups[0].Err; err != nil {
		return nil, fmt.Errorf("read the offsets of group %s: %w", g.Name, err)
	}
	list, err := watcher.Find(ctx, client, groups, ops.Topics{Partial: true})
	return list.Waits, err
}

// WithWaits adds waits to the keys that List has returned for the same selection. They have no Events to release.
// It leaves out the Skipped keys, unless another of their events waits in its place.
func WithWaits(keys []Key, found []waits.Wait, key string) []Key {
	parked := len(keys)
	for _, w := range waits.Condense(waits.OfKey(found, key)) {
		if w.Kind == waits.OffsetLost { // It has no key or event.
			continue
		}
		k := Key{Key: w.Key, Topic: cmp.Or(w.Origin, w.Topic), EventID: ops.NullString(w.EventID), State: Waiting, Waiting: w.Behind,
			BlockedAt: ops.NullTime(w.Since), Error: new(w.Reason()), Wait: &w}
		if w.Kind == waits.Paused {
			k.State = waits.Paused
		}
		same := func(p Key) bool { return p.Topic == k.Topic && p.Key == k.Key && (w.Origin != "" || !p.Skipped()) }
		if i := slices.IndexFunc(keys[:parked], same); i >= 0 {
			keys[i].Wait = &w
		} else if !w.Skipped {
			keys = append(keys, k)
		}
	}
	return slices.DeleteFunc(keys, Key.Skipped)
}
