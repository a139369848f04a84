package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// ConsumerGroup is a group with committed offsets in the outbox's topics.
type ConsumerGroup struct {
	Name    string
	State   string
	Topics  []string             // sorted; only the outbox's
	Offsets kadm.OffsetResponses // in Topics

	AllOffsets kadm.OffsetResponses // The outbox's events can also wait in the group's retry and replay topics.
}

// ConsumerGroups returns, by name, the groups that read the outbox's topics and that this user may describe.
// With an error, it returns those that it could read.
func ConsumerGroups(ctx context.Context, admin *kadm.Client, isOutboxTopic func(string) bool) ([]ConsumerGroup, error) {
	groups, err := VisibleGroups(ctx, admin, isOutboxTopic)
	return slices.DeleteFunc(groups, func(g ConsumerGroup) bool { return len(g.Topics) == 0 }), err
}

// VisibleGroups is like ConsumerGroups, but includes the groups that have no offsets in the outbox's topics.
func VisibleGroups(ctx context.Context, admin *kadm.Client, isOutboxTopic func(string) bool) (groups []ConsumerGroup, err error) {
	listed, err := admin.ListGroups(ctx)
	names := listed.Groups()
	offsets := admin.FetchManyOffsets(ctx, names...)
	for _, name := range names {
		o := offsets[name]
		if !errors.Is(o.Err, kerr.GroupAuthorizationFailed) && !errors.Is(o.Err, kerr.GroupIDNotFound) {
			err = cmp.Or(err, o.Err)
		}
		all := maps.Clone(o.Fetched)
		maps.DeleteFunc(o.Fetched, func(topic string, _ map[int32]kadm.OffsetResponse) bool { return !isOutboxTopic(topic) })
		if o.Err == nil || len(o.Fetched) > 0 {
			groups = append(groups, ConsumerGroup{name, listed[name].State, slices.Sorted(maps.Keys(o.Fetched)), o.Fetched, all})
		}
	}
	if err != nil {
		err = fmt.Errorf("list consumer groups: %w", err)
	}
	return groups, err
}
