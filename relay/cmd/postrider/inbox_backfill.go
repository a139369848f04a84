package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/backfill"
	"github.com/postrider/postrider/relay/internal/ops/positions"
	"github.com/postrider/postrider/relay/internal/ops/roster"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/store"
)

type inboxBackfill struct {
	groupFlags
	inbox       string
	topics      []string
	allOutboxes bool
	job         backfill.Job
}

// backfilled is the command's output. Its JSON form is public.
type backfilled struct {
	Group     string         `json:"group"`
	Gaps      []backfill.Gap `json:"gaps"`
	LeftAlone []string       `json:"left_alone"`
	Missing   []string       `json:"incomplete"`
	DryRun    bool           `json:"dry_run"`
	backfill.Result
}

func inboxBackfillCommand(c *cli) *cobra.Command {
	var b inboxBackfill
	cmd := &cobra.Command{
		Use:   "backfill",
		Short: "Give one group the events that Kafka no longer has, from the outbox and its archives",
		Long: "Fill a group's gaps, in order, through its own replay topic. No other group sees a record, and the outbox is only read.\n" +
			"Use the relay's configuration: here database.url is the outbox, and --inbox is the consumer's database.\n" +
			"For a new group, run the command first, and start the consumer when it says so. It ends when the group has all\n" +
			"the events, and is safe to interrupt and to repeat. Exits with 3 if some have become dead letters.",
		Example: "  postrider inbox backfill --inbox points=env:POINTS_URL --dry-run\n" +
			"  postrider inbox backfill --inbox search=env:SEARCH_URL --topics Order-events --archive /var/lib/postrider/archive",
		Args: args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return because(cmd.Context(), b.open(cmd.Context(), c)) },
	}
	fl := cmd.Flags()
	fl.StringVar(&b.inbox, "inbox", "", "the group and its database, as GROUP=URL or GROUP=env:VARIABLE (required)")
	fl.StringSliceVar(&b.topics, "topics", nil, "all topics that a new group reads (default: all in which the group has positions)")
	fl.StringArrayVar(&b.job.Archives, "archive", nil, "an archive file, or a directory of them; may be repeated")
	fl.BoolVar(&b.job.AllowIncomplete, "allow-incomplete", false, "give up the offsets of which the history has no event")
	fl.BoolVar(&b.allOutboxes, "all-outboxes", false, "read all outboxes of the configuration together")
	fl.BoolVar(&b.dryRun, "dry-run", false, dryRunUsage)
	fl.BoolVar(&b.yes, "yes", false, yesUsage)
	return cmd
}

func (b *inboxBackfill) open(ctx context.Context, c *cli) error {
	cfg, err := b.loadOutboxes(ctx, c)
	if err != nil {
		return err
	}
	group, box, err := c.openInbox(ctx, b.inbox)
	if err = cmp.Or(err, box.Err); err != nil {
		return err
	}
	defer func() { _ = box.DB.Close() }()
	b.group = group
	return c.onGroup(ctx, &openGroup{groupFlags: &b.groupFlags, table: ops.TableOn(box.Engine, box.DB), db: box.DB, dialect: box.Engine}, cfg, b.run)
}

// loadOutboxes returns the configuration whose cluster the group reads.
func (b *inboxBackfill) loadOutboxes(ctx context.Context, c *cli) (*config.Config, error) {
	if c.outbox.topLevel = false; b.allOutboxes && c.outbox.name != "" {
		return nil, diagnosis.Usage.New("--all-outboxes", "conflicts with --outbox").Say("remove one of them")
	}
	loaded, err := c.loadAll(needDatabase, needKafka)
	if err != nil {
		return nil, err
	}
	var outboxes []roster.Outbox
	if list := c.outbox.shared.Load(); len(list.Outboxes()) > 0 {
		var problems []error
		if outboxes, problems = c.listOutboxes(ctx, list, false); len(problems) > 0 { // The history could lack an outbox.
			return nil, errors.Join(problems...)
		}
	}
	if b.allOutboxes && len(outboxes) > 0 {
		loaded = outboxes[0].Loaded
	} else if loaded, err = onlyOutbox(loaded); err != nil {
		return nil, err
	}
	b.job.Outboxes = []*store.Target{c.target(&loaded.Config)}
	for _, o := range outboxes {
		switch servers := "bootstrap.servers"; {
		case o.Outbox.Name == loaded.Outbox.Name:
		case o.Kafka[servers].Reveal() == loaded.Kafka[servers].Reveal() && b.allOutboxes:
			b.job.Outboxes = append(b.job.Outboxes, c.target(&o.Config))
		case o.Kafka[servers].Reveal() == loaded.Kafka[servers].Reveal():
			b.job.Others = append(b.job.Others, c.target(&o.Config))
		case b.allOutboxes:
			return nil, diagnosis.Usage.New("--all-outboxes", "the outboxes publish to different clusters").Say("use a configuration with those of the group's cluster")
		}
	}
	return &loaded.Config, nil
}

func (b *inboxBackfill) run(ctx context.Context, g *openGroup) error {
	defer g.c.limitMemory(160 << 20)()
	j := &b.job
	j.Positions, j.Inbox, j.InboxIn, j.Cluster, j.Client, j.DryRun = g.Group, g.inbox(), g.inboxIn, g.target.Cluster, g.client, b.dryRun
	j.Progress, j.Warn = g.backfillProgress(), func(text string) { g.c.talk("warning: %s", printable(text)) }
	windows, err := g.Windows(ctx, b.topics)
	if err != nil {
		return err
	}
	g.warnOfOtherTopics(b.topics)
	if slices.ContainsFunc(windows, func(w *positions.Window) bool { return w.IsNew() && w.HasGap() }) {
		if err := g.requireStopped(ctx); err != nil { // They would read past the gap, or not know the topic.
			return err
		}
	}
	plan, err := j.Plan(ctx, windows)
	if err != nil {
		return err
	}
	defer plan.Close()
	doc := &backfilled{b.group, plan.Gaps, plan.LeftAlone, plan.Missing, b.dryRun, backfill.Result{Ignored: map[string]int64{}}}
	for _, text := range plan.Missing {
		j.Warn("the history is incomplete: " + text)
	}
	if len(plan.Gaps) > 0 || slices.ContainsFunc(windows, (*positions.Window).IsNew) {
		if err := g.keepDiscards(ctx); err != nil {
			return err
		}
		question := fmt.Sprintf("give group %s %s from the history of %s", printable(b.group), number(int(plan.Events()), "event"), number(len(plan.Gaps), "partition"))
		err = g.change(ctx, question, "backfill-group", doc.details(), func() error {
			defer func() { g.changed = doc.Sent }()
			return b.fill(ctx, g, plan, windows, doc)
		})
	}
	if err != nil {
		return err
	}
	return doc.print(g.c)
}

func (d *backfilled) details() map[string]string {
	var gaps []string
	for _, gap := range d.Gaps {
		gaps = append(gaps, fmt.Sprintf("%s:%d:%d-%d", gap.Topic, gap.Partition, gap.First, gap.Last))
	}
	details := map[string]string{"gaps": strings.Join(gaps, ",")}
	if len(d.Missing) > 0 {
		details["incomplete"] = strings.Join(d.Missing, "; ")
	}
	return details
}

// fill goes on while retention opens new gaps behind the ones that it has closed.
func (b *inboxBackfill) fill(ctx context.Context, g *openGroup, plan *backfill.Plan, windows []*positions.Window, doc *backfilled) (err error) {
	isNew := slices.ContainsFunc(windows, (*positions.Window).IsNew)
	if err := g.AddPositions(ctx, windows); err != nil {
		return err
	} else if isNew {
		g.c.talk("the group has its positions; start its consumers now")
	}
	for len(plan.Gaps) > 0 {
		err = plan.Fill(ctx, &doc.Result)
		if plan.Close(); err != nil {
			return err
		}
		if b.job.Positions, err = g.read(ctx, b.group); err != nil {
			return err
		} else if windows, err = b.job.Positions.Windows(ctx, b.topics); err != nil {
			return err
		}
		windows = slices.DeleteFunc(windows, func(w *positions.Window) bool { return slices.Contains(doc.LeftAlone, w.Topic) })
		if !slices.ContainsFunc(windows, (*positions.Window).HasGap) {
			break
		} else if plan, err = b.job.Plan(ctx, windows); err != nil {
			return err
		} else if err := b.job.Positions.AddPositions(ctx, windows); err != nil {
			plan.Close()
			return err
		}
		doc.Gaps, doc.Missing = append(doc.Gaps, plan.Gaps...), append(doc.Missing, plan.Missing...)
	}
	return nil
}

// backfillProgress reports a stall also without a terminal, once for each place.
func (g *openGroup) backfillProgress() func(backfill.Progress) {
	show, stalled := g.c.counter(), ""
	return func(p backfill.Progress) {
		switch {
		case p.Stalled != "" && p.Stalled != stalled:
			stalled = p.Stalled
			g.c.talk("waiting for the group to read %s; start its consumers, or see in their log what they wait for", printable(stalled))
		case p.Total == 0:
			show("rows read", p.Read)
		case p.Stalled == "":
			show(fmt.Sprintf("events done, of %d", p.Total), p.Done)
		}
	}
}

func (d *backfilled) print(c *cli) error {
	err := c.print(d, func(t *table) {
		t.header("TOPIC", "PARTITION", "FIRST OFFSET", "LAST OFFSET", "EVENTS")
		for _, gap := range d.Gaps {
			t.row(gap.Topic, gap.Partition, gap.First, gap.Last, gap.Events)
		}
	})
	for _, topic := range d.LeftAlone {
		c.talk("the gaps in %s were not filled, because the history has no event of that topic; "+
			"see docs/operate/recipes.md#closing-a-gap", printable(topic))
	}
	for _, name := range slices.Sorted(maps.Keys(d.Ignored)) {
		c.talk("the group has ignored %s of the type %s", number(int(d.Ignored[name]), "event"), printable(name))
	}
	switch {
	case len(d.Gaps) == 0:
		c.talk("group %s has no gap; if it has started without its history, see docs/operate/recipes.md#rebuilding-a-projection", printable(d.Group))
	case d.DryRun:
		c.talk("would fill these gaps")
	case d.Parked > 0:
		c.advise(diagnosis.Say("filled these gaps, but " + number(int(d.Parked), "event") + " failed or had to follow one that did; see ").
			Run("postrider deadletters list --group " + printable(shellquote.Word(d.Group))))
		return cmp.Or(err, withCode(exitFindings, nil))
	default:
		c.talk("filled these gaps: %s applied; the group now goes on in its topics", number(int(d.Applied), "event"))
	}
	return err
}
