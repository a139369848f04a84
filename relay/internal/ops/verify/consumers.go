package verify

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
	"github.com/postrider/postrider/relay/internal/ops/waits"
	"github.com/postrider/postrider/relay/internal/source/db"
)

// Group is what one consumer group did with an event.
type Group struct {
	Group       string `json:"group"`
	Committed   *int64 `json:"committed_offset"`
	Passed      *bool  `json:"passed"`
	DeadLetter  string `json:"dead_letter"` // none, open, replayed, discarded or unknown
	Inbox       string `json:"inbox"`       // processed, absent or unknown
	ProcessedAt string `json:"processed_at,omitempty"`

	Waiting string              `json:"waiting,omitempty"` // how Wait concerns the event
	Wait    *waits.Wait         `json:"waiting_for,omitempty"`
	Letter  *deadletters.Letter `json:"-"` // the newest

	Ignored int `json:"ignored_records,omitempty"` // These records of its dead-letter topic are in another format.
}

// InboxNote explains a value of Inbox that does not show whether the event was applied. Otherwise it returns "".
func (g *Group) InboxNote() string {
	switch {
	case g.Inbox == "absent" && g.Letter != nil && deadletters.IsTooOld(g.Letter.Reason):
		return "the event is older than the inbox's horizon, so it may have been applied and its row pruned"
	case g.Inbox == "absent" && g.DeadLetter != string(deadletters.Open) && g.Passed != nil && *g.Passed:
		return "an event also has no inbox row if the consumer ignores its type, or if the row was pruned"
	case g.Inbox == "processed" && g.DeadLetter == string(deadletters.Discarded):
		return "a discard writes the inbox row without applying the event"
	}
	return ""
}

// Inbox is a consumer group's database, or why it could not be opened.
type Inbox struct {
	DB      *sql.DB
	Engine  outbox.Dialect
	Dialect db.Dialect
	Err     error
}

// traceConsumers adds the consumer groups. What fails here is listed as unseen: the rest is still useful.
func (c *Checker) traceConsumers(ctx context.Context, traces []Trace, o TraceOptions) {
	var sent []*Trace
	var ids []string
	for i := range traces {
		if t := &traces[i]; t.Record.State != "unsent" {
			sent, ids = append(sent, t), append(ids, t.EventID)
		}
	}
	if len(sent) == 0 {
		return
	}
	unseen := func(what string, err error) {
		for _, t := range sent {
			t.Unseen = append(t.Unseen, diagnosis.Say(what+": ").Then(diagnosis.Message(err)))
		}
	}
	limited, cancel := context.WithTimeout(ctx, searchLimit)
	defer cancel()
	named := slices.AppendSeq(slices.Clone(o.Groups), maps.Keys(o.Inboxes))
	names := slices.Clone(named)
	if len(o.Groups) == 0 {
		listed, err := c.admin.ListGroups(limited)
		if err != nil {
			unseen("consumer groups", err)
		}
		names = slices.Concat(names, listed.Groups(), c.cfg.Consumers.Groups)
	}
	watcher := cmp.Or(o.Watcher, waits.NewWatcher(c.cfg))
	groups, unreadable := watcher.Groups.Named(limited, c.client, names...), map[string]int{}
	for _, group := range groups {
		name := group.Name
		if group.Err != nil && (slices.Contains(named, name) || slices.Contains(c.cfg.Consumers.Groups, name)) {
			unseen("offsets of group "+name, group.Err)
		} else if group.Err != nil { // A shared cluster can have thousands.
			unreadable[group.Err.Error()]++
		}
		var dead map[string]*deadletters.Letter
		var ignored int
		for _, t := range sent {
			at := cmp.Or(t.Record.Position, &Position{})
			if len(group.Offsets[at.Topic]) == 0 && !slices.Contains(named, name) {
				continue
			}
			var err error
			if dead == nil {
				if dead, ignored, err = c.deadLetters(ctx, name, ids); err != nil {
					unseen("dead letters of group "+name, err)
				}
			}
			g := Group{Group: name, DeadLetter: "unknown", Inbox: "unknown", Ignored: ignored}
			if letter, searched := dead[t.EventID]; letter != nil {
				g.DeadLetter, g.Letter = string(letter.State), letter
			} else if searched {
				g.DeadLetter = "none"
			}
			if offset, ok := group.Offsets.Lookup(at.Topic, at.Partition); ok && offset.Err == nil && offset.At >= 0 {
				g.Committed, g.Passed = &offset.At, new(offset.At > at.Offset)
			}
			if box, ok := o.Inboxes[name]; ok {
				if err := box.look(ctx, &g, t.EventID); err != nil {
					t.Unseen = append(t.Unseen, diagnosis.Say(fmt.Sprintf("inbox of group %s: %v", name, err)))
				}
			} else if o.flagHints {
				t.Unseen = append(t.Unseen, diagnosis.Say(fmt.Sprintf("inbox of group %s: pass --inbox %s=URL", name, shellquote.Word(name))))
			}
			t.Groups = append(t.Groups, g)
		}
	}
	for _, cause := range slices.Sorted(maps.Keys(unreadable)) {
		unseen(fmt.Sprintf("offsets of other groups (%d)", unreadable[cause]), errors.New(cause))
	}
	if err := c.traceWaits(ctx, sent, groups, watcher); err != nil {
		unseen("what the groups are waiting for", err)
	}
	for _, t := range sent {
		if len(t.Groups) == 0 && o.flagHints {
			t.Unseen = append(t.Unseen, diagnosis.Say("consumer groups: none found for this record; name one with --group"))
		}
	}
}

// deadLetters returns each event's newest dead-letter record, or nil if it has none. The map is never nil.
// If records were ignored, any event may be among them: the map then has only those found, and the error says why.
func (c *Checker) deadLetters(ctx context.Context, group string, ids []string) (newest map[string]*deadletters.Letter, ignored int, err error) {
	newest = map[string]*deadletters.Letter{}
	ctx, cancel := context.WithTimeout(ctx, searchLimit)
	defer cancel()
	name := ops.FindDeadLetterTopic(ctx, c.cfg.Cluster, group)
	topic, err := deadletters.New(c.cfg.Cluster, name)
	if err != nil {
		return newest, 0, err
	}
	defer topic.Close()
	found, _, err := topic.List(ctx, deadletters.Filter{IDs: ids, States: []deadletters.State{deadletters.Open, deadletters.Replayed, deadletters.Discarded}}, 100*len(ids))
	if setup := diagnosis.As(err); setup != nil {
		return newest, 0, fmt.Errorf("%s: %s", setup.Thing, setup.Reason) // its remedies are for another command
	} else if err != nil {
		return newest, 0, err
	}
	scan := topic.LastScan()
	if scan.Ignored > 0 {
		err = errors.New(scan.IgnoredNote(name))
	} else {
		for _, id := range ids {
			newest[id] = nil
		}
	}
	for i := range found {
		newest[found[i].EventID] = &found[i]
	}
	return newest, scan.Ignored, err
}

// look reads the event's row from the inbox layouts that the library has presets for.
func (b Inbox) look(ctx context.Context, g *Group, id string) (failure error) {
	if b.Err != nil {
		return b.Err
	}
	ctx, cancel := context.WithTimeout(ctx, searchLimit)
	defer cancel()
	query := "SELECT count(*), max(%s) FROM %s WHERE %s = " + b.Dialect.Param(1) + " AND event_id = " + b.Dialect.Param(2)
	for _, layout := range []inbox.Options{{Table: "inbox_events"}, inbox.ArticlePostgres(), inbox.ArticleMySQL()} {
		var n int
		var at sql.NullString
		err := b.DB.QueryRowContext(ctx, fmt.Sprintf(query, cmp.Or(layout.Columns.ProcessedAt, "processed_at"), layout.Table,
			cmp.Or(layout.Columns.ConsumerGroup, "consumer_group")), g.Group, id).Scan(&n, &at)
		switch {
		case err != nil:
			failure = cmp.Or(failure, err)
		case n > 0:
			g.Inbox, g.ProcessedAt = "processed", at.String
			return nil
		default:
			g.Inbox = "absent"
		}
	}
	if g.Inbox == "absent" {
		return nil
	}
	return failure
}
