package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/relay/internal/ops/verify"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/text/envref"
)

func traceCommand(c *cli) *cobra.Command {
	var o verify.TraceOptions
	var inboxes []string
	cmd := &cobra.Command{
		Use:   "trace [EVENT_ID]",
		Short: "Follow an event from the table to its consumers",
		Long: "Show an event's row, why it is waiting, whether its Kafka record matches the row, and what each\n" +
			"consumer group did with it. The command changes nothing and prints no payloads.",
		Example: "  postrider trace 0198c0de-0000-7000-8000-000000000001\n  postrider trace --key ORD-10001 --inbox inventory=env:INVENTORY_URL",
		Args:    args(cobra.MaximumNArgs(1)),
	}
	fl := cmd.Flags()
	fl.StringVar(&o.Filter.Key, "key", "", "trace the events of this message key or aggregate id, oldest first")
	fl.IntVar(&o.Filter.Limit, "limit", 20, "maximum number of events for --key")
	fl.StringVar((*string)(&o.Filter.After), "after", "", "with --key, start after this row id")
	fl.StringVar(&o.Topic, "topic", "", "topic to search if the event has no row")
	fl.StringSliceVar(&o.Groups, "group", nil, "consumer groups to show (default all with offsets in the topic)")
	fl.StringArrayVar(&inboxes, "inbox", nil, "a group's inbox database, as GROUP=URL or GROUP=env:VARIABLE; may be repeated")
	cmd.RunE = func(cmd *cobra.Command, ids []string) error {
		ctx := cmd.Context()
		if o.EventID = strings.Join(ids, ""); (o.EventID == "") == (o.Filter.Key == "") {
			return diagnosis.Usage.New("trace", "needs either an event id or --key").Say("find events with ").Run("postrider events list")
		}
		if o.Filter.Limit < 1 {
			return diagnosis.Usage.New("--limit", "must be at least 1")
		}
		o.Inboxes = map[string]verify.Inbox{}
		for _, text := range inboxes {
			group, box, err := c.openInbox(ctx, text)
			if err != nil {
				return err
			}
			if o.Inboxes[group] = box; box.Err == nil {
				defer func() { _ = box.DB.Close() }()
			}
		}
		return c.withChecker(ctx, func(_ *store.Target, store store.Outbox, checker *verify.Checker) error {
			traces, err := checker.Trace(ctx, store, o)
			if len(traces) == 0 {
				return indexAdvice(ctx, err, store, func(t *sqlstore.Admin) string {
					if o.EventID != "" {
						return t.Columns.EventID
					}
					return "(" + t.Key + ")"
				})
			}
			for i := range traces {
				traces[i].Waiting = diagnosis.Say(c.suggest(traces[i].Waiting))
			}
			var doc any = traces
			if o.EventID != "" {
				doc = traces[0]
			} else if len(traces) == o.Filter.Limit {
				defer c.talk("showing the first %d; raise --limit or continue with --after %s", len(traces), shellquote.Word(traces[len(traces)-1].Row.ID))
			}
			return errors.Join(err, c.print(doc, func(t *table) {
				for i := range traces {
					if i > 0 {
						t.row("")
					}
					c.drawTrace(t, &traces[i])
				}
			}))
		})
	}
	return cmd
}

// openInbox never quotes text, which may hold a password.
func (c *cli) openInbox(ctx context.Context, text string) (group string, box verify.Inbox, err error) {
	group, url, _ := strings.Cut(text, "=")
	if name, ok := strings.CutPrefix(url, "env:"); ok {
		url = envref.Lookup(c.environ, name)
	}
	url, _, err = dburl.Normalize(url)
	if err != nil || group == "" || !strings.Contains(url, ":") || strings.Contains(group, "://") {
		return "", box, diagnosis.Usage.New("--inbox", "expects a group and a database URL").Say("use GROUP=URL, or GROUP=env:VARIABLE with that variable set")
	}
	box.Engine, box.Dialect = db.EngineOf(url), store.DialectOf(url)
	box.DB, box.Err = store.OpenDatabase(ctx, url, store.ExistingFile)
	if setup := diagnosis.As(box.Err); setup != nil {
		setup.Fix = diagnosis.Say("check --inbox")
	}
	return group, box, nil
}

var waitRelations = map[string]string{
	verify.WaitsItself: "for ", verify.WaitsBehind: "behind ", verify.OtherKeyWaits: "this event may be applied, but the offset is held by ",
}

func (c *cli) drawTrace(t *table, trace *verify.Trace) {
	t.row("event id", trace.EventID)
	if row := trace.Row; row != nil {
		t.row("row", row.ID)
		t.row("type", row.EventType)
		t.row("key", deref(row.MessageKey))
		switch {
		case row.Discarded:
			t.row("status", row.Status+" (discarded)")
		case row.Ahead:
			t.row("status", row.Status+" (future-dated)")
		case row.Scheduled:
			t.row("status", row.Status+" (scheduled)")
		default:
			t.row("status", row.Status)
		}
		t.row("created", deref(row.CreatedAt))
		t.row("sent", deref(row.SentAt))
		t.row("failed attempts", row.RetryCount)
		c.lastErrorRows(t, deref(row.LastError), trace.EventID)
	}
	if trace.Waiting != nil {
		t.row("waiting", trace.Waiting.String())
	}
	record := trace.Record.State
	if len(trace.Record.Differences) > 0 {
		record += " (" + strings.Join(trace.Record.Differences, ", ") + ")"
	}
	if at := trace.Record.Position; at != nil {
		record += " at " + at.String()
	}
	t.row("record", record)
	for _, g := range trace.Groups {
		offset := "no offset to compare"
		if g.Passed != nil && *g.Passed {
			offset = fmt.Sprintf("passed (offset %d)", *g.Committed)
		} else if g.Passed != nil {
			offset = fmt.Sprintf("not passed (offset %d)", *g.Committed)
		}
		t.row("group "+g.Group, fmt.Sprintf("%s; dead letter: %s; inbox: %s %s", offset, g.DeadLetter, g.Inbox, g.ProcessedAt))
		if note := g.InboxNote(); note != "" {
			t.row("  note", note)
		}
		if g.Wait != nil {
			t.row("  waiting", waitRelations[g.Waiting]+g.Wait.String())
		}
	}
	for _, what := range trace.Unseen {
		t.row("not seen", c.suggest(what))
	}
}
