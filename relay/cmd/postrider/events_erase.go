package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/ops/erase"
	"github.com/postrider/postrider/relay/internal/ops/verify"
	"github.com/postrider/postrider/relay/internal/store"
)

func eventsEraseCommand(c *cli) *cobra.Command {
	var o erase.Options
	cmd := &cobra.Command{
		Use:   "erase",
		Short: "Delete a key's events from the tables and from archives",
		Long: "Delete a key's sent and discarded events for good, from the outbox's tables and from the archives that you name.\n" +
			"They can then no longer be replayed, verified or backfilled. The audit table gets the counts, and loses the key.\n" +
			"Kafka keeps its records, and the command says for how long. It exits with 5 if something is left, such as an unsent\n" +
			"event or a file in retention.archive_dir. It is safe to interrupt, to repeat, and to run beside relays.",
		Example: "  postrider events erase --key 42 --aggregate-type Customer --archive /var/lib/postrider/archive --reason 'request 2291' --dry-run",
		Args:    args(cobra.NoArgs),
	}
	fl := cmd.Flags()
	fl.StringVar(&o.Key, "key", "", "message key, or aggregate id if there is no key (required)")
	fl.StringVar(&o.AggregateType, "aggregate-type", "", "erase only this aggregate type; required if the key has several")
	fl.StringArrayVar(&o.Archives, "archive", nil, "archive directory or file to rewrite; may be repeated")
	fl.StringVar(&o.Audit.Reason, "reason", "", "reason to store in the audit table (required)")
	fl.StringVar(&o.Audit.Actor, "by", "", "name to store in the audit table (default user@host)")
	fl.BoolVar(&o.DryRun, "dry-run", false, dryRunUsage)
	yes := fl.Bool("yes", false, yesUsage)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := checkErasure(cmd, o); err != nil {
			return err
		}
		role := store.Repair
		if o.DryRun {
			role = store.Read
		}
		return c.onStore(cmd.Context(), role, func(cfg *store.Target, outbox store.Outbox) error {
			return c.erase(cmd.Context(), cfg, outbox, o, *yes)
		})
	}
	return cmd
}

func checkErasure(cmd *cobra.Command, o erase.Options) error {
	switch all, _ := cmd.Flags().GetBool("all-outboxes"); {
	case o.Key == "":
		return diagnosis.Usage.New("--key", "is required").Say("pass the key that ").Run("postrider events list").Say(" shows")
	case strings.TrimSpace(o.Audit.Reason) == "":
		return diagnosis.Usage.New("--reason", "is required").Say("say why, such as with the number of the request; the text is stored in the audit table")
	case o.AggregateType == "" && cmd.Flags().Changed("aggregate-type"):
		return diagnosis.Usage.New("--aggregate-type", "is empty")
	case all && len(o.Archives) > 0:
		return diagnosis.Usage.New("--archive", "applies to one outbox").Say("use --outbox NAME instead of --all-outboxes")
	}
	for _, path := range o.Archives {
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			return withCode(exitNotFound, fmt.Errorf("--archive %q: no such file or directory", path))
		}
	}
	return nil
}

func (c *cli) erase(ctx context.Context, cfg *store.Target, outbox store.Outbox, o erase.Options, confirmed bool) error {
	o.Audit.Table, o.Find, o.Progress = cfg.Table().Name, verify.Finder(cfg), c.counter()
	o.Warn = func(text string) { c.talk("warning: %s", printable(text)) }
	if !confirmed {
		o.Confirm = func(plan *erase.Result) error { return c.confirm(ctx, "erase for good "+printable(erasedParts(plan))) }
	}
	c.stopper.allow(changeGrace)
	res, err := erase.Run(ctx, cfg.Linked(c.logger(&cfg.Config)), outbox, o)
	if err != nil && !res.Changes() {
		return slowFilter(ctx, err, outbox, event.Filter{Key: o.Key})
	}
	for i := range res.Kafka {
		res.Kafka[i].Detail = diagnosis.Say(c.suggest(res.Kafka[i].Detail))
	}
	printErr := c.print(res, func(t *table) { drawErasure(t, res) })
	if err == nil && res.Left > 0 {
		left := diagnosis.Conflict.New("events erase", "incomplete, because of the rows and files that are listed as remaining").
			Say("resolve them, and repeat the command")
		if res.Unsettled {
			left.Fix = diagnosis.Say("let a relay send the unsent events, or give up dead and scheduled ones: ").Run("postrider events discard EVENT_ID --reason TEXT").
				Say("\nthen repeat the command")
		}
		err = left
	}
	return errors.Join(err, printErr)
}

func erasedParts(r *erase.Result) string {
	text := number(int(r.Rows), "row")
	if r.AggregateType != "" {
		text += " of " + r.AggregateType
	}
	if r.ParkedRows > 0 {
		text += ", " + number(int(r.ParkedRows), "parked row")
	}
	text += ", " + number(int(r.ArchivedRows), "archived row") + " in " + number(r.Files, "file")
	if r.AuditEntries > 0 {
		text += ", and the key in " + number(r.AuditEntries, "audit row")
	}
	return text
}

func drawErasure(t *table, r *erase.Result) {
	if r.DryRun {
		t.row("would erase " + erasedParts(r))
	} else {
		t.row("erased " + erasedParts(r))
	}
	for _, left := range r.Remaining {
		t.row("remaining", cmp.Or(left.File, left.EventID), left.Reason)
	}
	if more := r.Left - int64(len(r.Remaining)); more > 0 {
		t.row("remaining", fmt.Sprintf("and %d more", more))
	}
	for _, copies := range r.Kafka {
		t.row("topic", copies.Topic, copies.Detail.String())
	}
	t.row("not erased: Kafka's records, including retries and dead letters; consumers' databases; backups")
}
