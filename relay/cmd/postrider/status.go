package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/observe/condition"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/consumerwatch"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/text/advice"
)

func statusCommand(c *cli) *cobra.Command {
	return &cobra.Command{
		Use:   "status",
		Short: "Show the backlog, dead events, relays and lanes",
		Long: "Count unsent events by state, query the relay at http.listen, and list the lanes and their owners.\n" +
			"Counts stop at 10,000 to limit the load on the database.\nWith an outboxes list, show a line for each outbox, worst first.",
		Example: "  postrider status -c postrider.yaml\n  postrider status -c postrider.yaml -o json",
		Args:    args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			loaded, err := c.loadAll(needDatabase)
			if err != nil {
				return err
			}
			if len(loaded.Outboxes()) > 0 {
				return c.statusAll(cmd.Context(), loaded)
			}
			c.outbox.current = loaded
			return c.lookStore(cmd.Context(), func(cfg *store.Target, store store.Outbox) error {
				return c.status(cmd.Context(), cfg, store)
			})
		},
	}
}

// readStatus also returns why no relay answers, if none does.
func readStatus(ctx context.Context, cfg *store.Target, outbox store.Outbox) (doc ops.Status, reason string, err error) {
	if doc, err = ops.ReadStatus(ctx, cfg, outbox); err == nil {
		doc.Relays, reason = ops.FetchRelays(ctx, &cfg.Config)
		doc.AddStall(ctx, &cfg.Config, outbox)
	}
	return doc, reason, err
}

// completeStatus completes the remedies in place. A relay serves its own without its command line.
func completeStatus(in advice.Invocation, doc *ops.Status) {
	texts := []*string{doc.Stalled, doc.LanesUnknown}
	if doc.Log != nil {
		texts = append(texts, doc.Log.Error) // shared with doc.Source
	}
	for i := range doc.Relays {
		r := &doc.Relays[i]
		texts = append(texts, &r.State, &r.StandbyFor, &r.DatabaseTrouble, &r.KafkaTrouble, &r.SourceTrouble, &r.Stalled)
	}
	for _, text := range texts {
		if text != nil {
			*text = advice.EndSQL(in.Complete(advice.Parse(*text))).String()
		}
	}
}

func (c *cli) status(ctx context.Context, cfg *store.Target, store store.Outbox) error {
	doc, reason, err := readStatus(ctx, cfg, store)
	if err != nil {
		return err
	}
	if doc.Warning != nil {
		c.advise(diagnosis.Say("warning: ").Then(diagnosis.Message(doc.Warning)))
	}
	completeStatus(c.invocation(), &doc)
	n, relays, list := doc.Outbox, doc.Relays, c.suggest(diagnosis.Run("postrider events list"))+" --status "
	return c.print(doc, func(t *table) {
		if doc.Stalled != nil {
			t.row("stalled", "yes", *doc.Stalled)
		}
		waiting := "not sent yet"
		if doc.Log != nil {
			drawSource(t, *doc.Log)
			waiting = "parked and not sent yet; events in the log are not counted"
		}
		t.row("waiting", ops.CountText(n.New), waiting)
		if n.Scheduled.Value > 0 {
			t.row("scheduled", ops.CountText(n.Scheduled), "due later: "+list+"SCHEDULED")
		}
		t.row("sending", ops.CountText(n.Sending), claimed(cfg.Relay.Claim, len(relays) > 0))
		t.row("failed", ops.CountText(n.Failed), "will be retried")
		t.row("dead", ops.CountText(n.Dead), "need an operator: "+list+"DEAD")
		switch u := doc.Outbox.UnknownStatus; {
		case u.Value > 0:
			t.row("unknown status", ops.CountText(u), "never sent: "+list+"UNKNOWN")
		case !u.Exact:
			t.row("unknown status", ops.CountText(u), "not all rows were checked")
		}
		t.row("oldest", age(seconds64(n.OldestPendingAge)), "age of the oldest waiting, sending or failed event")
		t.row("blocked keys", ops.CountText(n.BlockedKeys), "keys blocked by an event that has failed, is dead or is future-dated")
		switch members, _ := shares(doc.Lanes); {
		case len(relays) > 0, members > 0:
		case len(doc.Lanes) > 0:
			t.row("relay", "none", reason)
		default: // Only the lanes can show that no relay runs.
			t.row("relay", "unknown", "embedded and remote relays are not shown here ("+reason+")")
		}
		for _, r := range relays {
			t.row("relay", r.State, "at "+cfg.HTTP.Listen+": "+relayLine(r))
			if r.UnmarkedDetail != "" {
				t.row("unmarked", r.UnmarkedEvents, "cannot mark "+r.UnmarkedDetail)
			}
		}
		if doc.LanesUnknown == nil { // Otherwise Kafka would time out again.
			for _, group := range consumerwatch.Stopped(ctx, cfg, store.Queue()) {
				t.row("consumer", "stopped", group+" is not running, and events wait for it: "+c.suggest(diagnosis.Run("postrider inbox blocked --group "+shellquote.Word(group))))
			}
		}
		if len(doc.Lanes) > 0 {
			n, line := shares(doc.Lanes)
			t.row("relays", n, line)
		}
		names := owners(doc.Lanes)
		for i := range doc.Lanes {
			l := &doc.Lanes[i]
			t.row(fmt.Sprint("lane ", l.Lane), names[i], laneLine(l, time.Now()))
		}
		if doc.LanesUnknown != nil {
			t.row("lanes", "unknown", advice.EndSQL(advice.Parse(strings.ReplaceAll(*doc.LanesUnknown, "\n", "; "))).String())
		}
	})
}

// claimed says whom to ask for what is on its way: the table knows it with claim: rows only.
func claimed(mode event.ClaimMode, relayAnswers bool) string {
	if mode == event.ClaimRows {
		return "claimed by a relay"
	}
	text := "not used with relay.claim=" + string(mode)
	if relayAnswers {
		text += "; see the relay line for in-flight events"
	}
	return text
}

func relayLine(r condition.Status) string {
	line := fmt.Sprintf("%v in flight, %v acknowledgments overdue", r.InFlightEvents, r.LateRecords)
	for _, k := range []struct{ text, says string }{
		{r.StandbyFor, "on standby, table in use"}, {r.DatabaseTrouble, "database"}, {r.KafkaTrouble, "Kafka"}, {r.SourceTrouble, "log"},
	} {
		if k.text != "" {
			line += "; " + k.says + ": " + strings.ReplaceAll(k.text, "\n", "; ")
		}
	}
	return line
}

// age shows a duration to two significant units.
func age(d time.Duration) string {
	switch {
	case d <= 0:
		return "-"
	case d < time.Minute:
		return d.Round(100 * time.Millisecond).String()
	case d < time.Hour:
		return d.Round(time.Second).String()
	default:
		return d.Round(time.Minute).String()
	}
}
