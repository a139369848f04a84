package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/inboxtable"
	"github.com/postrider/postrider/relay/internal/ops/verify"
)

// openInbox returns nil without --inbox.
func (f *verifyFlags) openInbox(ctx context.Context, c *cli) (*verify.InboxOptions, error) {
	switch {
	case len(f.inboxes) == 0 && len(f.ignored) > 0:
		return nil, diagnosis.Usage.New("--ignore-type", "needs --inbox")
	case len(f.inboxes) == 0:
		return nil, nil
	case len(f.inboxes) > 1:
		return nil, diagnosis.Usage.New("--inbox", "is given more than once").Say("verify one group at a time")
	case f.repair:
		return nil, diagnosis.Usage.New("--repair", "cannot be combined with --inbox").Say("it resends only what Kafka lacks; run it without --inbox")
	}
	group, box, err := c.openInbox(ctx, f.inboxes[0])
	if err != nil {
		return nil, err
	} else if box.Err != nil {
		return nil, box.Err
	}
	return &verify.InboxOptions{Group: inboxtable.Group{Name: group, Table: ops.TableOn(box.Engine, box.DB)}, DB: box.DB, Dialect: box.Engine, IgnoredTypes: f.ignored}, nil
}

func drawInbox(t *table, r *verify.InboxReport) {
	heading := "group " + r.Group + " in " + strings.Join(r.Topics, ", ")
	if r.Since != "" {
		heading += ", since " + r.Since
	}
	if r.SinceReason != "" {
		heading += " (" + r.SinceReason + ")"
	}
	t.row("")
	t.row(heading)
	n := r.Totals
	summary := fmt.Sprintf("%s: %d applied", number(int(r.Checked), "event"), n.Applied)
	for _, kind := range []struct {
		name  string
		total int64
		list  []verify.Finding
	}{
		{"discarded", n.Discarded, r.Discarded}, {"dead", n.Dead, r.Dead}, {"waiting", n.Waiting, r.Waiting},
		{"unread", n.Unread, r.Unread}, {"missing", n.Missing, r.Missing},
	} {
		summary += fmt.Sprintf(", %d %s", kind.total, kind.name)
		drawFindings(t, kind.name, kind.total, kind.list)
	}
	for _, apart := range r.Types {
		events := number(int(apart.Events), "event")
		if apart.Ignored {
			t.row("ignored", apart.Type, events)
		} else {
			t.row("unrecorded", apart.Type, events, "no event of this type has an inbox row, from "+apart.First+
				" on; if the group ignores it, add --ignore-type "+shellquote.Word(apart.Type))
		}
	}
	for _, more := range []struct {
		total int64
		name  string
	}{{n.Unrecorded, "unrecorded"}, {n.Ignored, "ignored"}, {n.BeforeHorizon, "from before the horizon"}} {
		if more.total > 0 {
			summary += fmt.Sprintf(", %d %s", more.total, more.name)
		}
	}
	t.row(summary)
	if len(r.OtherTopics) > 0 {
		t.row("not checked, because the group has no position there: " + strings.Join(r.OtherTopics, ", "))
	}
	for _, note := range r.Notes {
		t.row(note)
	}
}
