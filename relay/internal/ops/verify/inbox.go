package verify

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
	"github.com/postrider/postrider/relay/internal/ops/extsort"
	"github.com/postrider/postrider/relay/internal/ops/inboxtable"
	"github.com/postrider/postrider/relay/internal/ops/positions"
	"github.com/postrider/postrider/relay/internal/store"
)

// lookupEvents is how many events are looked up in the inbox at once.
const lookupEvents = 10_000

// InboxOptions name the group whose inbox Verify checks as well.
type InboxOptions struct {
	Group        inboxtable.Group
	DB           *sql.DB
	Dialect      outbox.Dialect
	IgnoredTypes []string
}

// delivery is a published event or, with Letter set, a dead letter. Fields are exported for encoding/gob.
type delivery struct {
	ID, BareID string // as in inboxtable.Identity
	EventID    string // the outbox's, if it is not the sort key
	Type       string
	At         Position // of its last record; the offset is -1 if that is unknown
	Seq        int64
	First      int64 // It was not published before this time, in milliseconds. Zero is unknown.
	Queued     bool  // It may have been published, and a relay has yet to send or confirm it.

	State  inboxtable.State
	Letter deadletters.State
}

// key is the same for an event and its letters, even if the record profile has changed between them.
func (d *delivery) key() string { return cmp.Or(d.BareID, d.ID) }

func deliveryOrder(a, b *delivery) int {
	if order := strings.Compare(a.key(), b.key()); order != 0 {
		return order
	}
	return cmp.Compare(a.Seq, b.Seq) // Letters have none, so they come first.
}

// inboxCheck follows the events of one pass into a group's inbox. The order of its reads keeps live traffic from misleading it:
//
//  1. Positions. A consumer writes an event's row or dead letter before it moves its position past the event.
//  2. Rows.
//  3. Dead letters and skips. A discard closes its letter before it writes the row that would pass for an applied event's.
//  4. Positions and the horizon again, because a restore, a rewind or a prune may have taken rows away meanwhile.
type inboxCheck struct {
	*InboxOptions
	c        *Checker
	saved    map[string]map[int32]int64 // It has each of the group's topics.
	horizon  time.Time
	progress Progress

	published extsort.Sorter[delivery]
	others    map[string]bool // topics in which the group has no position
	oldest    time.Time
}

func (c *Checker) newInboxCheck(ctx context.Context, o Options) (*inboxCheck, error) {
	k := &inboxCheck{InboxOptions: o.Inbox, c: c, progress: o.Progress}
	return k, k.readPositions(ctx)
}

// reset starts a pass.
func (k *inboxCheck) reset() {
	k.published.Close()
	k.published, k.others = extsort.Sorter[delivery]{Compare: deliveryOrder, Limit: extsort.RunEntries}, map[string]bool{}
}

func (k *inboxCheck) readPositions(ctx context.Context) error {
	group, err := positions.Read(ctx, k.DB, k.Dialect, k.c.admin, k.Group.Name)
	if err == nil {
		k.saved, err = group.Saved()
	}
	if setup := diagnosis.As(err); setup != nil && setup.Kind == diagnosis.NotFound {
		setup.Fix = diagnosis.Say("check that --inbox has the group's name and its consumer's database\nif the consumer has not run since its upgrade, start it first")
	}
	if err == nil {
		k.horizon, err = k.Group.Horizon(ctx)
	}
	return err
}

// takeUnsent adds the event of a row that is not SENT, if it may have been published. A replay makes a row wait again, and may
// leave no trace but a FAILED row without a failure. k may be nil.
func (k *inboxCheck) takeUnsent(row *event.EventRow, seq int64) error {
	replayed := row.Receipt != nil || !row.SentAt.IsZero() || event.Replayed(&row.Event) ||
		row.State == event.StateFailed && row.RetryCount == 0 && row.LastError == ""
	if k == nil || !replayed && row.Status != store.Unconfirmed {
		return nil
	}
	e, record, err := k.c.expected(row)
	if diagnosis.As(err) != nil {
		return err
	} else if err != nil { // What was published can be found by its id all the same.
		to, _ := k.c.router.RouteRow(row)
		e, record = &entry{At: Position{to.Topic, -1, -1}}, &event.Record{}
	}
	e.Seq = seq + 1
	return k.take(row, e, record)
}

// take adds a row's event if it is in one of the group's topics. Without a receipt, that is left to the matcher, which finds its
// record. k may be nil.
func (k *inboxCheck) take(row *event.EventRow, e *entry, record *event.Record) error {
	if k == nil {
		return nil
	}
	if k.saved[e.At.Topic] == nil {
		k.others[e.At.Topic] = true
		return nil
	}
	read := &kgo.Record{Topic: e.At.Topic, Key: record.Key, Value: record.Value, Headers: make([]kgo.RecordHeader, len(record.Headers))}
	for i, h := range record.Headers {
		read.Headers[i] = kgo.RecordHeader{Key: h.Name, Value: h.Value}
	}
	known := inboxtable.Identify(read)
	d := &delivery{ID: cmp.Or(known.ID, strings.Clone(row.ID)), BareID: known.BareID, Type: strings.Clone(cmp.Or(row.Type, known.Type)),
		At: e.At, Seq: e.Seq, Queued: row.State != event.StateSent, First: max(0, row.CreatedAt.UnixMilli())}
	if row.ID != d.key() {
		d.EventID = strings.Clone(row.ID)
	}
	if e.SentKnown && !e.Replay && !d.Queued { // A row is marked after its record can be read.
		d.First = max(d.First, e.Sent-clockSkew)
	}
	if !row.CreatedAt.IsZero() && (k.oldest.IsZero() || row.CreatedAt.Before(k.oldest)) {
		k.oldest = row.CreatedAt
	}
	if d.At.Offset < 0 && row.ID != "" && !d.Queued {
		e.Delivery = d
		return nil
	}
	return k.published.Add(d)
}

// finish sorts the pass's events.
func (k *inboxCheck) finish(ctx context.Context, r *InboxReport, limit int) error {
	if err := k.readPositions(ctx); err != nil { // Those from before the pass would show its newest events as unread.
		return err
	}
	all := extsort.Sorter[delivery]{Compare: deliveryOrder, Limit: extsort.RunEntries}
	defer all.Close()
	if err := k.lookUp(ctx, &all); err != nil {
		return err
	}
	if err := k.readLetters(ctx, &all, r); err != nil {
		return err
	}
	skips, err := k.Group.Skips(ctx)
	if err != nil {
		return err
	}
	before := k.saved
	if err := k.readPositions(ctx); err != nil {
		return err
	}
	for topic, partitions := range before {
		for p, offset := range partitions {
			partitions[p] = min(offset, k.saved[topic][p])
		}
	}
	r.Topics, r.OtherTopics = slices.Sorted(maps.Keys(before)), slices.AppendSeq(r.OtherTopics, maps.Keys(k.others))
	slices.Sort(r.OtherTopics)
	t := tally{InboxReport: r, limit: limit, saved: before, horizon: k.horizon, topics: k.c.topics, ignored: k.IgnoredTypes, skips: skips}
	return t.sort(ctx, &all)
}

// lookUp goes in the order of the inbox's primary key.
func (k *inboxCheck) lookUp(ctx context.Context, into *extsort.Sorter[delivery]) error {
	var batch []*delivery
	var done int64
	flush := func() error {
		events := make([]inboxtable.Identity, len(batch))
		for i, d := range batch {
			events[i] = inboxtable.Identity{ID: d.ID, BareID: d.BareID}
		}
		states, err := k.Group.Lookup(ctx, events)
		for i := 0; err == nil && i < len(batch); i++ {
			batch[i].State = states[i]
			err = into.Add(batch[i])
		}
		done, batch = done+int64(len(batch)), batch[:0]
		k.progress("events looked up in the inbox", done)
		return err
	}
	err := k.published.Drain(ctx, func(d *delivery) error {
		if batch = append(batch, d); len(batch) < lookupEvents {
			return nil
		}
		return flush()
	})
	if err != nil {
		return err
	}
	return flush()
}

// readLetters reads every dead-letter topic that the group announces, or else the default one.
func (k *inboxCheck) readLetters(ctx context.Context, into *extsort.Sorter[delivery], r *InboxReport) error {
	group := ops.NewGroups(k.c.cfg).Named(ctx, k.c.client, k.Group.Name)[0]
	if group.Err != nil {
		return fmt.Errorf("read the offsets of group %s: %w", group.Name, group.Err)
	}
	names := ops.AnnouncedTopics(group.Offsets)
	if len(names) == 0 {
		names = []string{deadletters.TopicOf(group.Name)}
	}
	for _, name := range names {
		topic, err := deadletters.New(k.c.cfg.Cluster, name)
		if err != nil {
			return err
		}
		trimmed, err := topic.History(ctx, func(l *deadletters.Letter, record *kgo.Record) error {
			if l.Group != group.Name {
				return nil
			}
			known := inboxtable.Identify(record)
			return into.Add(&delivery{ID: cmp.Or(known.ID, l.EventID), BareID: known.BareID, Letter: l.State})
		})
		scan := topic.LastScan()
		switch topic.Close(); {
		case err != nil && !ops.NoTopic(err):
			return err
		case trimmed:
			r.Notes = append(r.Notes, "the oldest records of "+name+" are deleted, so an event that was discarded then counts as applied")
		}
		if scan.Ignored > 0 {
			r.Notes = append(r.Notes, scan.IgnoredNote(name))
		}
	}
	return nil
}
