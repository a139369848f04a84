package blocked

import (
	"context"
	"fmt"
	"strings"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
)

// Released is the result of Release. Its JSON form is public.
type Released struct {
	GivenUp   int `json:"given_up"` // events whose records are gone
	Replayed  int `json:"replayed"`
	Blocked   int `json:"still_blocked"` // records that failed again, or wait behind one that did
	Discarded int `json:"discarded"`     // records from before the inbox's horizon
	Recovered int `json:"recovered"`     // those of Replayed that had no open record
	Repeated  int `json:"repeated_discards"`
}

// ErrBlockedAgain is for a release whose Released.Blocked is not zero.
var ErrBlockedAgain = diagnosis.Conflict.New("release", "a replayed event has failed, so its key is blocked again").
	Say("see the error among the group's blocked keys, fix its cause, then release the key again")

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
func LostIDs(keys []Key) []string { return IDs(keys, Lost) }

// IDs returns the known ids of the events that are in a state.
func IDs(keys []Key, state string) []string {
	ids := []string{}
	for _, k := range keys {
		for _, e := range k.Events {
			if e.State == state && e.ID != "" {
				ids = append(ids, e.ID)
			}
		}
	}
	return ids
}

// Selection describes keys, and the events that a release does not apply, for the audit table.
func Selection(group string, keys []Key) ops.AuditSelection {
	s := ops.AuditSelection{EventIDs: append(append(LostIDs(keys), BeforeHorizon(keys...)...), IDs(keys, Undone)...)}
	var names []string
	for _, k := range keys {
		names = append(names, k.Key)
	}
	s.Filters = map[string]string{"group": group, "key": strings.Join(names, ",")}
	return s
}

// Release frees keys that List returned, and gives up only the events that Kafka no longer has. It discards those from before
// the inbox's horizon, repeats the discards that the database lacks, and replays the other events in order.
func (g *Group) Release(ctx context.Context, keys []Key, by string) (total Released, err error) {
	topic, err := deadletters.New(g.Cluster, g.DeadTopic)
	if err != nil {
		return total, err
	}
	defer topic.Close()
	for _, k := range keys {
		if err := g.release(ctx, topic, k, by, &total); err != nil {
			return total, err
		}
	}
	return total, nil
}

func (g *Group) release(ctx context.Context, topic *deadletters.Topic, k Key, by string, res *Released) error {
	copies, err := g.copies(ctx, topic, k)
	if err != nil {
		return err
	}
	parked := deadletters.Parked{Copies: copies}
	filter := deadletters.Filter{Group: g.Name, Topic: k.Topic, Key: k.Key}
	for _, e := range k.Events {
		if (e.State == Recoverable || e.State == Undone) && copies[e.ID] == nil { // Nobody has agreed to give it up.
			return deadletters.Vanished(e.ID)
		} else if parked.Order = append(parked.Order, e.ID); e.Key != nil {
			filter.Key = string(e.Key)
		}
	}
	withheld := false
	if g.Table != nil {
		err = g.giveUp(ctx, k, copies, res)
	} else if k.State == Lost {
		withheld, err = g.askConsumer(ctx, topic, k, by, res)
	}
	if err != nil {
		return err
	}
	if len(BeforeHorizon(k)) > 0 {
		old := filter
		old.Error = inbox.ErrBeforeHorizon.Error()
		done, err := topic.Run(ctx, deadletters.Act{Do: deadletters.Discarded, By: by, Why: g.Reason, Limit: maxEvents, Filter: old,
			Follow: len(BeforeHorizon(k)) == Count([]Key{k}, Dead)+len(copies)}) // Otherwise the replay below follows the key.
		if res.Discarded, res.Replayed = res.Discarded+done.Done, res.Replayed+done.Followed; err != nil {
			return err
		}
	}
	done, err := topic.Run(ctx, deadletters.Act{Do: deadletters.Replayed, By: by, Why: g.Reason, Follow: true, Limit: maxEvents,
		Filter: filter, Parked: parked})
	res.Replayed, res.Blocked = res.Replayed+done.Done+done.Followed, res.Blocked+done.Reblocked
	for _, c := range done.Copies {
		if c.Do == deadletters.Discarded {
			res.Replayed, res.Repeated = res.Replayed-1, res.Repeated+1
		} else {
			res.Recovered++
		}
	}
	switch {
	case missing(err) && len(copies) == 0:
		return nil
	case err == nil && withheld && done.Reblocked > 0:
		return errNeedsDatabase
	}
	return err
}

func (g *Group) giveUp(ctx context.Context, k Key, copies map[string]*deadletters.Copy, res *Released) error {
	d := g.Table.DB()
	for _, e := range k.Events {
		if e.State != Lost || copies[e.ID] != nil {
			continue
		}
		deleted, err := g.Table.Exec(ctx, "DELETE FROM inbox_parked WHERE consumer_group = "+d.Param(1)+" AND event_id = "+d.Param(2), g.Name, e.ID)
		if res.GivenUp += int(deleted); err != nil {
			return fmt.Errorf("delete from inbox_parked: %w", err)
		}
	}
	return nil
}

var errNeedsDatabase = diagnosis.Conflict.New("release",
	"the key is still blocked, and only the consumer's database knows by which of its events in Kafka").
	Say("set database.url to the consumer's database, and run: ").Run("postrider inbox release --group GROUP --key KEY --reason TEXT")

// askConsumer has the group give up on the events before the key's first record. The request precedes the replayed records in
// their partition. Only the consumer knows those events, so the request is withheld if Kafka may still have one of them.
func (g *Group) askConsumer(ctx context.Context, topic *deadletters.Topic, k Key, by string, res *Released) (withheld bool, err error) {
	first := k.Events[1]
	letter := &deadletters.Letter{Group: g.Name, Topic: k.Topic, Key: first.Key, OriginPartition: first.Partition, OriginOffset: first.Offset}
	if withheld, err = topic.HasEarlier(ctx, letter); withheld || err != nil {
		return withheld, err
	}
	res.GivenUp++
	return false, topic.GiveUpBefore(ctx, letter, by)
}
