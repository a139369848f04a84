package doctor

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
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

// consumers covers the declared groups, those in this database, and those that read the outbox's topics.
func (d *doctor) consumers(ctx context.Context, client *kgo.Client) error {
	var local []string
	if !d.OwnTopicsOnly {
		local = d.inboxGroups(ctx)
	}
	var groups []ops.ConsumerGroup
	own := ops.Topics{Partial: true}
	switch {
	case !d.InboxOnly:
		own.Known = d.eventTopics(ctx)
		own.Partial = !d.allTopics
		var err error
		groups, err = d.Watcher.Groups.Current(ctx, client, d.ListedSince, own.Known, slices.Concat(local, d.groups, d.Config.Consumers.Groups))
		d.skipOnError("inbox.waiting", err)
	case len(local) == 0:
		d.Skip(diagnosis.Say("the inbox names no group yet; use ").Run("postrider inbox blocked --group GROUP"), "inbox.waiting")
	default:
		naming, cancel := context.WithTimeout(ctx, ops.TimeLimit(groupSearch))
		defer cancel()
		groups = d.Watcher.Groups.Named(naming, client, local...)
	}
	for i, g := range groups {
		if !slices.Contains(local, g.Name) {
			continue
		}
		if groups[i].Topics = slices.Sorted(maps.Keys(g.Offsets)); ops.Refused(g.Err) {
			d.Skip(diagnosis.Say(fmt.Sprintf("this Kafka user may not describe group %q; grant it Describe on the group", g.Name)), "inbox.waiting")
		}
	}
	list, err := d.Watcher.Find(ctx, client, groups, own)
	d.skipOnError("inbox.waiting", err)
	d.addWaits(list)
	d.deadLetters(ctx, client, groups, list)
	return nil
}

func (d *doctor) addWaits(list waits.List) {
	for _, g := range list.Declared {
		if g.Unchecked != "" { // A first deployment has no offsets yet, so this is no finding.
			d.Warn("inbox.unchecked", fmt.Sprintf("group %q: %s", g.Group, g.Cause), g.Fix)
		}
		if g.Deleted != nil {
			if evidence := fmt.Sprintf("group %q: %s", g.Group, g.Deleted); g.Deleted.Warning {
				d.Warn("inbox.records-deleted", evidence, diagnosis.Say("start the consumer, and replay any lost events from the outbox; "+waits.DeletedRemedy))
			} else {
				d.Note("inbox.records-deleted", diagnosis.Say(evidence+"; "+waits.DeletedRemedy))
			}
		}
		if d.Config.Record.Timestamp != "" && !d.Periodic {
			d.Skip(diagnosis.Say("with record.timestamp, only a running relay can tell the delay of consumers.groups; see its console or metrics"), "inbox.stalled")
		}
	}
	if !slices.Contains(d.Ignore, "inbox.stalled") {
		d.Stopped = list.Stopped()
	}
	shown := map[[2]string]int{}
	for _, w := range waits.Condense(list.Waits) {
		like := [2]string{w.Group, w.Kind}
		if shown[like]++; shown[like] <= maxGroupWaits || w.Kind == waits.OffsetLost {
			d.addWait(w)
		}
	}
}

func (d *doctor) addWait(w waits.Wait) {
	id, evidence, fix := "inbox.waiting", fmt.Sprintf("group %q waits for %s", w.Group, w), "look for the event's id in the consumer's log, and fix the cause; it continues by itself"
	switch w.Kind {
	case waits.OffsetLost:
		gap := waits.Gap{Group: w.Group}
		// As prose, the command does not get the flags of a consumer's configuration. It needs the outbox's.
		backfill := gap.BackfillCommand()
		if d.InboxOnly {
			backfill = diagnosis.Say(`"` + backfill.String() + `"`)
		}
		d.Add("inbox.offset-lost", fmt.Sprintf("group %q has not finished records that Kafka has deleted from topic %s, in partitions %v", w.Group, w.Topic, w.Partitions),
			diagnosis.Say("to deliver them from the outbox and its archives, run this with the outbox's configuration and the URL of the consumer's database: ").Then(backfill).
				Say("\nto continue without them, run this against the consumer's database: ").Then(gap.ResumeCommand()).Say("\nsee "+gap.Guide()))
		return
	case waits.Paused:
		if id, fix = "inbox.paused", "have the service resume its consumer"; w.Idle() && !w.Gone {
			evidence = fmt.Sprintf("group %q is paused in topic %s since %s", w.Group, w.Topic, w.Since.Format(time.RFC3339))
		}
	case waits.NoMembers:
		id, fix = "inbox.stalled", waits.StoppedRemedy
	case waits.Stalled:
		id, fix = "inbox.stalled", "look for that offset in the consumer's log; if the consumer is only slow, add capacity or raise consumers.max_delay"
	}
	if !w.Problem {
		d.Note(id, diagnosis.Say(evidence))
		return
	}
	if w.Expiring && !w.Gone {
		fix += "\nto gain time, raise retention.ms of topic " + w.Topic
	}
	add, added := d.Warn, &d.Notes
	if w.Finding {
		add, added = d.Add, &d.Findings
	}
	add(id, evidence, diagnosis.Say(fix+"\nsee all that the group waits for with ").Run("postrider inbox blocked --group "+shellquote.Word(w.Group)))
	if w.IsStopped() {
		(*added)[len(*added)-1].Cause = "a consumer group is not running"
	}
}
