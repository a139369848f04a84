package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/verify"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/store"
)

type verifyFlags struct {
	period              event.Period
	reason              string
	inboxes, ignored    []string
	limit               int
	repair, dryRun, yes bool
}

func verifyCommand(c *cli) *cobra.Command {
	var f verifyFlags
	cmd := &cobra.Command{
		Use:   "verify",
		Short: "Compare sent events with their Kafka records",
		Long: "Compare SENT rows with the committed records in Kafka, and list missing, duplicated, altered and\n" +
			"out-of-order events. Expired and compacted records are not findings. Exits with 3 if there are findings.\n" +
			"Rows that another producer may have published are listed as unidentified. They may be lost, so they also make the\n" +
			"exit code 3, but are not repaired. An empty range fails if created_at has no zone and outbox.time_zone is unset.\n\n" +
			"--repair publishes the missing events again, after any newer events of their keys. After replacing another producer\n" +
			"or changing Kafka clusters, pass the cutover as --since, or older events can look missing and be repeated.\n" +
			"So can those from before a route changed, if the table has no kafka_offset column.\n\n" +
			"--inbox also sorts each published event of a group's topics into applied, discarded, dead, waiting, unread and missing.\n" +
			"The last four are findings, and so is a type without any inbox row, unless --ignore-type names it.\n" +
			"Without --since, it starts at the earliest time that it can prove, and prints that.\n" +
			"A range that reaches before retention.sent or the inbox's horizon cannot be proven, and exits with 3.",
		Example: "  postrider verify --since 24h\n  postrider verify --since 2026-03-01 --until 2026-03-02 --repair --dry-run\n" +
			"  postrider verify --since 7d --until 5m --inbox inventory=env:INVENTORY_URL --ignore-type OrderViewed",
		Args: args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd.Context(), c) },
	}
	fl := cmd.Flags()
	registerPeriod(cmd, &f.period)
	fl.Lookup("since").Usage += " (default all)"
	fl.IntVar(&f.limit, "limit", 1000, "maximum findings of each kind to list, and events to repair")
	fl.StringArrayVar(&f.inboxes, "inbox", nil, "check that a group has applied the events; GROUP=URL or GROUP=env:VARIABLE of its database")
	fl.StringArrayVar(&f.ignored, "ignore-type", nil, "an event type that the group ignores; may be repeated")
	fl.BoolVar(&f.repair, "repair", false, "queue the missing events to be sent again")
	fl.StringVar(&f.reason, "reason", "verify --repair", "reason to store in the audit table")
	fl.BoolVar(&f.dryRun, "dry-run", false, dryRunUsage)
	fl.BoolVar(&f.yes, "yes", false, yesUsage)
	return cmd
}

func (f *verifyFlags) run(ctx context.Context, c *cli) error {
	if f.limit < 1 {
		return diagnosis.Usage.New("--limit", "must be at least 1")
	}
	inbox, err := f.openInbox(ctx, c)
	if err != nil {
		return because(ctx, err)
	} else if inbox != nil {
		defer func() { _ = inbox.DB.Close() }()
	}
	defer c.limitMemory(80 << 20)()
	return c.withChecker(ctx, func(cfg *store.Target, store store.Outbox, checker *verify.Checker) error {
		report, err := checker.Verify(ctx, store, verify.Options{Period: f.period, Limit: f.limit, Inbox: inbox, Progress: c.counter()})
		if err != nil {
			return indexAdvice(ctx, err, store, func(t *sqlstore.Admin) string { return t.Columns.CreatedAt })
		}
		c.suggestAll(report.Notes)
		doc := struct {
			verify.Report
			Repair *ops.Repair `json:"repair,omitempty"`
		}{Report: report}
		if c.format != "json" { // the findings come before the confirmation
			if err := c.print(nil, func(t *table) { drawReport(t, &report) }); err != nil {
				return err
			}
		}
		if f.repair && report.Totals.Missing > 0 {
			doc.Repair, err = f.resend(ctx, c, cfg, store, &report)
		}
		if c.format == "json" {
			err = errors.Join(err, printJSON(c.out, doc))
		}
		if err == nil && report.Failed() {
			return withCode(exitFindings, nil)
		}
		return err
	})
}

func (f *verifyFlags) resend(ctx context.Context, c *cli, cfg *store.Target, outbox store.Outbox, report *verify.Report) (*ops.Repair, error) {
	if report.Totals.Missing > int64(f.limit) {
		return nil, diagnosis.Usage.New("--repair", fmt.Sprintf("%d events are missing, more than --limit", report.Totals.Missing)).
			Say("raise --limit, or repair shorter ranges, oldest first")
	}
	var filter event.Filter
	for _, missing := range report.Missing {
		if missing.EventID != "" {
			filter.EventIDs = append(filter.EventIDs, missing.EventID)
		}
	}
	if len(filter.EventIDs) == 0 { // An empty filter would select every event.
		return &ops.Repair{DryRun: f.dryRun}, nil
	}
	o := ops.ReplayOptions{RepairOptions: ops.RepairOptions{DryRun: true, Grace: commandGrace, Logger: c.logger(&cfg.Config), Audit: ops.Audit{Table: cfg.Table().Name, Reason: f.reason}}}
	c.stopper.allow(changeGrace)
	warned := map[string]bool{} // the real run repeats the dry run's warnings
	o.Warn = func(text string) {
		if !warned[text] {
			c.talk("postrider: %s", printable(text))
		}
		warned[text] = true
	}
	res, err := ops.Replay(ctx, outbox, filter, o)
	if err == nil && !f.dryRun && res.Done > 0 {
		if !f.yes {
			if err := c.confirm(ctx, "resend "+number(int(res.Done), "missing event")); err != nil {
				return nil, err
			}
		}
		if outbox, err = store.Open(ctx, cfg, store.Repair); err != nil {
			return nil, err
		}
		defer func() { _ = outbox.Close() }()
		o.DryRun = false
		res, err = ops.Replay(ctx, outbox, filter, o)
	}
	if err != nil && res.Done == 0 {
		return nil, err
	}
	c.talk("%s", repairLine(res, "queued for a relay to resend"))
	return &res, errors.Join(err, errors.Join(res.Refused...))
}

func drawReport(t *table, r *verify.Report) {
	summary := fmt.Sprintf("%d checked", r.Checked)
	drawFindings(t, "unidentified", r.Unidentified, r.UnidentifiedEvents) // first, so that a long history does not hide the findings
	for _, kind := range []struct {
		name  string
		total int64
		list  []verify.Finding
	}{
		{"missing", r.Totals.Missing, r.Missing}, {"duplicated", r.Totals.Doubled, r.Doubled},
		{"altered", r.Totals.Altered, r.Altered}, {"out of order", r.Totals.OutOfOrder, r.OutOfOrder},
	} {
		summary += fmt.Sprintf(", %d %s", kind.total, kind.name)
		drawFindings(t, kind.name, kind.total, kind.list)
	}
	if r.Unidentified > 0 {
		summary += fmt.Sprintf(", %d unidentified", r.Unidentified)
	}
	t.row(summary)
	t.row(fmt.Sprintf("not findings: %d unsent, %d expired, %d compacted, %d replayed", r.Unsent, r.Expired, r.Compacted, r.Replayed))
	for _, note := range r.Notes {
		t.row(note.String())
	}
	if r.Inbox != nil {
		drawInbox(t, r.Inbox)
	}
	if r.Unprovable != "" {
		t.row(r.Unprovable)
	}
}

func drawFindings(t *table, kind string, total int64, list []verify.Finding) {
	for _, f := range list {
		where := f.Topic
		if len(f.Records) > 0 {
			where = strings.Trim(fmt.Sprint(f.Records), "[]")
		}
		t.row(kind, f.EventID, where, f.Detail)
	}
	if more := total - int64(len(list)); more > 0 {
		t.row(kind, fmt.Sprintf("and %d more; raise --limit to list them", more))
	}
}

// withChecker opens the table read-only and prepares a Kafka client.
func (c *cli) withChecker(ctx context.Context, do func(*store.Target, store.Outbox, *verify.Checker) error) error {
	cfg, err := c.loadConfig(needKafka)
	if err != nil {
		return err
	}
	outbox, err := store.Open(ctx, cfg, store.Read)
	if err != nil {
		return because(ctx, err)
	}
	defer func() { _ = outbox.Close() }()
	return c.check(ctx, cfg, func(checker *verify.Checker) error { return do(cfg, outbox, checker) })
}

// check runs do with a Checker that is connected to Kafka.
func (c *cli) check(ctx context.Context, cfg *store.Target, do func(*verify.Checker) error) error {
	return because(ctx, verify.With(ctx, cfg.Linked(c.logger(&cfg.Config)), do))
}

// indexAdvice names the index that would have avoided a statement timeout.
func indexAdvice(ctx context.Context, err error, outbox store.Outbox, columns func(*sqlstore.Admin) string) error {
	if ctx.Err() != nil || diagnosis.As(err) != nil {
		return err
	}
	err = tooSlow(err)
	if slow := diagnosis.As(err); slow != nil {
		if table, failure := outbox.Table(ctx); failure == nil && columns(table.SQL()) != "" {
			slow.Fix = diagnosis.Say(fmt.Sprintf("check for locks on the table\non a large table, create an index on %s (%s), with CONCURRENTLY on PostgreSQL", table.SQL().Name, columns(table.SQL())))
		}
	}
	return err
}
