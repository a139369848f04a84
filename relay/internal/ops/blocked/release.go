package blocked

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
)

// Released is the result of Release. Its JSON form is public.
type Released struct {
	GivenUp   int `json:"given_up"` // events whose records are gone
	Replayed  int `json:"replayed"`
	Blocked   int `json:"still_blocked"` // records that failed again, or wait behind one that did
	Discarded int `json:"discarded"`     // records from before the inbox's horizon
}

// ErrBlockedAgain is for a release whose Released.Blocked is not zero.
var ErrBlockedAgain = &event.SetupError{Kind: event.SetupConflict, Thing: "release", Reason: "a replayed event has failed, so its key is blocked again",
	Fix: "see the error among the group's blocked keys, fix its cause, then release the key again"}

// Count returns the number of the keys' events that are in a state.
func Count(keys []Key, state string) (n int) {
	for _, k := range keys {
		for _, e := range k.Events {
			if e.State == state || e.State == orphan && state == Dead {
				n++
			}
		}
	}
	return n
}

// BeforeHorizon returns the ids of the dead events that are older than the inbox's horizon. They may have been applied,
// so the consumer would reject them again, and Release discards them.
func BeforeHorizon(keys ...Key) (ids []string) {
	for _, k := range keys {
		for _, e := range k.Events {
			if e.State == Dead && strings.Contains(e.Error, inbox.ErrBeforeHorizon.Error()) {
				ids = append(ids, e.ID)
			}
		}
	}
	return ids
}

// LostIDs returns the known ids of the events whose records are gone.
func LostIDs(keys []Key) []string {
	ids := []string{}
	for _, k := range keys {
		for _, e := range k.Events {
			if e.State == Lost && e.ID != "" {
				ids = append(ids, e.ID)
			}
		}
	}
	return ids
}

// Selection describes keys, and the events that a release does not apply, for the audit table.
func Selection(group string, keys []Key) ops.AuditSelection {
	s := ops.AuditSelection{EventIDs: append(LostIDs(keys), BeforeHorizon(keys...)...)}
	var names []string
	for _, k := range keys {
		names = append(names, k.Key)
	}
	s.Filters = map[string]string{"group": group, "key": strings.Join(names, ",")}
	return s
}

// Release gives up on the lost events of keys that List returned, discards those from before the inbox's horizon,
// and replays the other dead-letter records.
func (g *Group) Release(ctx context.Context, keys []Key, by string) (total Released, err error) {
	for _, k := range keys {
		one, err := g.release(ctx, k, by)
		total = Released{total.GivenUp + one.GivenUp, total.Replayed + one.Replayed, total.Blocked + one.Blocked,
			total.Discarded + one.Discarded}
		if err != nil {
			return total, err
		}
	}
	return total, nil
}

func (g *Group) release(ctx context.Context, k Key, by string) (res Released, err error) {
	if res.GivenUp, err = g.giveUp(ctx, k, by); err != nil {
		return res, err
	}
	raw := k.Key
	if i := slices.IndexFunc(k.Events, func(e Event) bool { return e.Key != nil }); i >= 0 {
		raw = string(k.Events[i].Key)
	}
	topic, err := deadletters.New(g.Cluster, g.DeadTopic)
	if err != nil {
		return res, err
	}
	defer topic.Close()
	if len(BeforeHorizon(k)) > 0 {
		done, err := topic.Run(ctx, deadletters.Act{Do: deadletters.Discarded, By: by, Why: g.Reason, Limit: maxEvents,
			Follow: len(BeforeHorizon(k)) == Count([]Key{k}, Dead), // Otherwise the replay below follows the key.
			Filter: deadletters.Filter{Group: g.Name, Topic: k.Topic, Key: raw, Error: inbox.ErrBeforeHorizon.Error()}})
		if res.Discarded, res.Replayed = done.Done, done.Followed; err != nil {
			return res, err
		}
	}
	done, err := topic.Run(ctx, deadletters.Act{Do: deadletters.Replayed, By: by, Why: g.Reason, Follow: true, Limit: maxEvents,
		Filter: deadletters.Filter{Group: g.Name, Topic: k.Topic, Key: raw}})
	res.Replayed, res.Blocked = res.Replayed+done.Done+done.Followed, done.Reblocked
	if missing(err) {
		err = nil
	}
	return res, err
}

func (g *Group) giveUp(ctx context.Context, k Key, by string) (n int, err error) {
	if g.Table == nil {
		if k.State != Lost {
			return 0, nil
		}
		return 1, g.askConsumer(ctx, k.Topic, k.Events[1], by)
	}
	d := g.Table.DB()
	for _, e := range k.Events {
		if e.State != Lost {
			continue
		}
		deleted, err := g.Table.Exec(ctx, "DELETE FROM inbox_parked WHERE consumer_group = "+d.Param(1)+" AND event_id = "+d.Param(2), g.Name, e.ID)
		if n += int(deleted); err != nil {
			return n, fmt.Errorf("delete from inbox_parked: %w", err)
		}
	}
	return n, nil
}

// askConsumer has the group give up on the events before first. The request precedes the key's replayed records in their partition.
func (g *Group) askConsumer(ctx context.Context, topic string, first Event, by string) error {
	letters, err := deadletters.New(g.Cluster, g.DeadTopic)
	if err != nil {
		return err
	}
	defer letters.Close()
	return letters.GiveUpBefore(ctx, &deadletters.Letter{Group: g.Name, Topic: topic, Key: first.Key, OriginPartition: first.Partition, OriginOffset: first.Offset}, by)
}
