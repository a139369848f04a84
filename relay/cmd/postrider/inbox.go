package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/pgerror"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/text/duration"
)

func inboxCommand(c *cli) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "inbox",
		Short:   "Repair, backfill, rewind, rename, prune or drop a consumer group",
		Long:    "Work on a consumer's inbox tables. Set database.url to the consumer's database, except for backfill.",
		Example: "  postrider inbox prune --group inventory --older-than 30d --dry-run --database-url postgres://app@localhost/inventory",
	}
	cmd.AddCommand(inboxBlockedCommand(c), inboxReleaseCommand(c), inboxSkipCommand(c), inboxBackfillCommand(c), inboxResumeCommand(c),
		inboxRewindCommand(c), inboxRenameCommand(c), inboxPruneCommand(c), inboxDropCommand(c))
	return cmd
}

// inboxPrune are the flags of inbox prune.
type inboxPrune struct {
	group   string
	topics  []string
	yes     bool
	options inbox.PruneOptions
}

func inboxPruneCommand(c *cli) *cobra.Command {
	var p inboxPrune
	cmd := &cobra.Command{
		Use:   "prune",
		Short: "Delete inbox rows for events too old to be redelivered",
		Long: "Delete a group's old inbox_events rows in batches. Age is measured by the database's clock.\n" +
			"The inbox then rejects records older than the cutoff, because it can no longer deduplicate them.\n" +
			"With too short an age, events that are redelivered or still unread would become dead letters. So the command\n" +
			"refuses an --older-than below the retention.ms and segment.ms of the group's topics, plus --replay.\n" +
			"The command asks for confirmation only at a terminal. In a script, it deletes even without --yes.",
		Example: "  postrider inbox prune --group inventory --older-than 30d --replay 7d --dry-run -c postrider.yaml\n" +
			"  postrider inbox prune --group inventory --older-than 30d --limit 100000 -c postrider.yaml",
		Args: args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return p.run(cmd.Context(), c) },
	}
	fl := cmd.Flags()
	fl.StringVar(&p.group, "group", "", "consumer group (required)")
	fl.Var(duration.NewValue(&p.options.OlderThan, 0), "older-than", "minimum age of the rows to delete, such as 30d (required)")
	fl.StringSliceVar(&p.topics, "topics", nil, "all topics that the group reads (default: all in which it has positions)")
	fl.Var(duration.NewValue(&p.options.LongestReplay, 0), "replay", "how long past topic retention a record may be replayed")
	fl.IntVar(&p.options.Batch, "batch", 1000, "maximum rows per DELETE statement")
	fl.Int64Var(&p.options.Limit, "limit", 0, "maximum rows to delete (default no limit)")
	fl.BoolVar(&p.options.DryRun, "dry-run", false, dryRunUsage)
	fl.BoolVar(&p.yes, "yes", false, "do not ask for confirmation at a terminal")
	fl.BoolVar(&p.options.AllowCascade, "allow-cascade", false, "also delete the rows that a foreign key or trigger deletes with inbox rows")
	return cmd
}

func (p *inboxPrune) check() error {
	switch {
	case p.group == "":
		return diagnosis.Usage.New("--group", "is required").Say("pass the consumer group")
	case p.options.OlderThan < inbox.MinAge:
		return diagnosis.Usage.New("--older-than", fmt.Sprintf("must be at least %s", inbox.MinAge)).Say("use a duration such as 30d")
	case p.options.LongestReplay < 0:
		return diagnosis.Usage.New("--replay", "cannot be negative")
	case p.options.Batch < 1:
		return diagnosis.Usage.New("--batch", "must be at least 1")
	case p.options.Limit < 0:
		return diagnosis.Usage.New("--limit", "cannot be negative")
	}
	return nil
}

func (p *inboxPrune) run(ctx context.Context, c *cli) error {
	if err := p.check(); err != nil {
		return err
	}
	if len(p.topics) == 0 {
		if err := c.withGroup(ctx, &groupFlags{group: p.group}, p.findTopics); err != nil {
			return because(ctx, err)
		}
	}
	if err := p.compare(ctx, c); err != nil {
		return err
	}
	db, d, err := c.database(ctx, store.ExistingFile)
	if err != nil {
		return err
	}
	defer db.Close()
	box := inbox.New(d, p.group, inbox.Options{})
	if err := box.Err(); err != nil {
		return diagnosis.Usage.New("--group", err.Error())
	}
	if err := box.Check(ctx, db); err != nil {
		return because(ctx, unusable(err))
	}
	if err := p.confirm(ctx, c, box, db); err != nil {
		return pruneFailure(ctx, err)
	}
	pruned, err := box.Prune(ctx, db, p.options)
	if pruned.Horizon.IsZero() {
		return pruneFailure(ctx, err)
	}
	deleted, rejected := "deleted", "older records are now rejected"
	if p.options.DryRun {
		deleted, rejected = "would delete", "older records would be rejected"
	}
	result := map[string]any{"group": p.group, "notes": pruned.Notes, "horizon": pruned.Horizon.Format(time.RFC3339), "complete": pruned.Complete,
		"selected": pruned.Notes, "dry_run": p.options.DryRun}
	printing := c.print(result, func(t *table) {
		t.row(deleted, pruned.Notes, "inbox rows of group "+p.group)
		t.row("horizon", pruned.Horizon.Format(time.RFC3339), rejected)
	})
	if err == nil && !pruned.Complete && !p.options.DryRun {
		c.talk("old rows remain; run the command again")
	}
	return errors.Join(because(ctx, err), printing)
}

// confirm asks only at a terminal: scripts run the command without --yes.
func (p *inboxPrune) confirm(ctx context.Context, c *cli, box *inbox.Inbox, db *sql.DB) error {
	if p.yes || p.options.DryRun || !isTerminal(c.in) {
		return nil
	}
	preview := p.options
	preview.DryRun = true
	found, err := box.Prune(ctx, db, preview)
	if err != nil {
		return err
	}
	return c.confirm(ctx, "delete "+number(int(found.Notes), "inbox row")+" of group "+p.group)
}

// pruneFailure replaces the library's advice for Go callers.
func pruneFailure(ctx context.Context, err error) error {
	if found, ok := errors.AsType[*diagnosis.Diagnosis](err); ok && found.ID == diagnosis.TableCascade {
		text, _ := diagnosis.Split(err)
		return diagnosis.Conflict.New("inbox", text).Wrap(err).
			Say("to keep those rows, declare the foreign key ON DELETE SET NULL\nto delete them too, add --allow-cascade")
	}
	return because(ctx, err)
}

// unusable says what to do about the inbox's tables.
func unusable(err error) error {
	cause, _ := diagnosis.Split(err) // The library's advice is for Go callers.
	e := diagnosis.NotFound.New("inbox", cause).Wrap(err).Say("run ").Run("postrider schema apply --only inbox")
	if strings.Contains(cause, "denied") || pgerror.Of(err).Code == "42501" { // These are the server's words, which PostgreSQL may translate.
		e.Kind, e.Fix = diagnosis.Permission, diagnosis.Say("grant this user SELECT, INSERT, UPDATE and DELETE on the inbox's tables")
	}
	return e
}

// findTopics fails for a topic that it cannot see, because that may keep its records for longer than the others.
func (p *inboxPrune) findTopics(_ context.Context, g *openGroup) error {
	const fix = "pass all topics that the group reads as --topics"
	topics, unseen := g.Topics()
	switch p.topics = topics; {
	case len(unseen) > 0:
		return diagnosis.NotFound.New("topic "+unseen[0], "is deleted, or this user may not describe it").Say(fix)
	case len(topics) == 0:
		return diagnosis.NotFound.New("group "+p.group, "has no positions in this database").
			Say("set database.url to the consumer's database\nif the consumer keeps none, " + fix)
	}
	return nil
}

// compare asks the configured cluster how long the topics keep their records.
func (p *inboxPrune) compare(ctx context.Context, c *cli) error {
	return c.withCluster(ctx, func(cfg *store.Target) error {
		client, err := cfg.Cluster.Client()
		if err != nil {
			return err
		}
		defer client.Close()
		p.options.TopicRetention, err = consumer.TopicRetention(ctx, client, p.topics...)
		if errors.Is(err, kerr.UnknownTopicOrPartition) {
			return diagnosis.NotFound.New("--topics", err.Error()).Wrap(err).Say("pass the topics that the group reads")
		}
		if err != nil {
			return because(ctx, err)
		}
		if err := inbox.CheckRetention(p.options.OlderThan, p.options.TopicRetention, p.options.LongestReplay); err != nil {
			return diagnosis.Usage.New("--older-than", err.Error()+" (topics: "+strings.Join(p.topics, ", ")+")")
		}
		return nil
	})
}
