package doctor

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/kafkatool"
	"github.com/postrider/postrider/internal/shellquote"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/waits"
)

const (
	maxInboxGroups = 100
	groupSearch    = 10 * time.Second
	// maxGroupWaits keeps the report readable when an outage holds up every key.
	maxGroupWaits = 3
)

// inboxGroups returns the groups that use this database. Each step is one lookup in the inbox's key.
func (d *doctor) inboxGroups(ctx context.Context) []string {
	ctx, cancel := context.WithTimeout(ctx, topicSearch)
	defer cancel()
	groups, last := slices.Clone(d.groups), ""
	for d.hasInbox && len(groups) < maxInboxGroups {
		rows, _ := d.query(ctx, "SELECT min(consumer_group) FROM inbox_events WHERE consumer_group > "+d.dialect.Param(1), last)
		if len(rows) == 0 || !rows[0][0].Valid { // The check of the inbox reports its errors.
			break
		}
		last = rows[0][0].String
		groups = append(groups, last)
	}
	return groups
}

type groupListing struct {
	groups []ops.ConsumerGroup
	err    error
}

// consumerGroups lists the groups that this user may describe once, because a cluster can have thousands.
func (d *doctor) consumerGroups(ctx context.Context, client *kgo.Client) ([]ops.ConsumerGroup, error) {
	if d.listing == nil {
		ctx, cancel := context.WithTimeout(ctx, groupSearch)
		defer cancel()
		groups, err := ops.VisibleGroups(ctx, kadm.NewClient(client), func(string) bool { return true })
		d.listing = &groupListing{groups, err}
	}
	return slices.Clone(d.listing.groups), d.listing.err
}

// waiting covers the groups in this database, and those that read the outbox's topics.
func (d *doctor) waiting(ctx context.Context, client *kgo.Client) error {
	var local, topics []string
	if !d.OwnTopicsOnly {
		local = d.inboxGroups(ctx)
	}
	if !d.InboxOnly {
		topics = d.eventTopics(ctx)
	} else if len(local) == 0 {
		d.Skip("the inbox names no group yet; use postrider inbox blocked --group GROUP", "inbox.waiting")
		return nil
	}
	groups, listErr := d.consumerGroups(ctx, client)
	for i := range groups {
		if g := &groups[i]; !slices.Contains(local, g.Name) {
			g.Topics = slices.DeleteFunc(slices.Clone(g.Topics), func(topic string) bool { return !slices.Contains(topics, topic) })
		}
	}
	groups = slices.DeleteFunc(groups, func(g ops.ConsumerGroup) bool { return len(g.Topics) == 0 })
	list, err := cmp.Or(d.Watcher, &waits.Watcher{}).Find(ctx, client, groups)
	if err = cmp.Or(listErr, err); err != nil {
		d.Skip(err.Error(), "inbox.waiting")
	}
	shown := map[[2]string]int{}
	for _, w := range waits.Condense(list.Waits) {
		like := [2]string{w.Group, w.Kind}
		if shown[like]++; shown[like] <= maxGroupWaits || w.Kind == waits.OffsetLost {
			d.addWait(client, w)
		}
	}
	return nil
}

func (d *doctor) addWait(client *kgo.Client, w waits.Wait) {
	id, evidence, fix := "inbox.waiting", fmt.Sprintf("group %q waits for %s", w.Group, w), "look for the event's id in the consumer's log, and fix the cause; it continues by itself"
	switch w.Kind {
	case waits.OffsetLost:
		var lost []string
		for _, partition := range w.Partitions {
			lost = append(lost, "--topic", fmt.Sprint(w.Topic, ":", partition))
		}
		d.Add("inbox.offset-lost", fmt.Sprintf("group %q has not finished records that Kafka has deleted from topic %s, in partitions %v", w.Group, w.Topic, w.Partitions),
			"to continue without them, run this while the group has no members: "+kafkatool.ResetOffsets(client, w.Group, append(lost, "--to-earliest")...)+
				"\nevents that their outbox still has can be replayed from there; see docs/runbook.md#when-a-consumers-offset-is-lost")
		return
	case waits.Paused:
		if id, fix = "inbox.paused", "have the service resume its consumer"; w.Idle() && !w.Gone {
			evidence = fmt.Sprintf("group %q is paused in topic %s since %s", w.Group, w.Topic, w.Since.Format(time.RFC3339))
		}
	case waits.NoMembers:
		id, fix = "inbox.stalled", "start the consumer, or delete the group if it is no longer used"
	case waits.Stalled:
		id, fix = "inbox.stalled", "look for that offset in the consumer's log"
	}
	// A deployment may run doctor before it starts the consumer, so a stopped one alone is no finding.
	if !w.Problem || w.Kind == waits.NoMembers && !w.Expiring {
		d.Note(id, evidence)
		return
	}
	if w.Expiring && !w.Gone {
		fix += "\nto gain time, raise retention.ms of topic " + w.Topic
	}
	d.Add(id, evidence, fix+"\nsee all that the group waits for with postrider inbox blocked --group "+shellquote.Word(w.Group))
}
