package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/text/duration"
)

type lettersTrim struct {
	letterFlags
	age         time.Duration
	dryRun, yes bool
}

func lettersTrimCommand(c *cli) *cobra.Command {
	var r lettersTrim
	cmd := &cobra.Command{
		Use:   "trim",
		Short: "Delete closed dead-letter records, and the replays that their group has read",
		Long: "Delete the records that were replayed or discarded longer ago than --older-than. Kafka deletes only from a\n" +
			"partition's start, so each partition is trimmed up to its first record that must stay, such as an open one.\n" +
			"What the group has read of <group>.replay is deleted too, whatever its age.\n" +
			"A deleted discard counts as applied from then on, unless database.url is the consumer's database, which then records\n" +
			"it. It cannot be repeated after a restore, so choose an age beyond that of the oldest backup that you would restore.\n" +
			"With --topic and no --group, the closed records of all groups and of the relay are deleted.",
		Example: "  postrider deadletters trim --group points --older-than 30d --dry-run",
		Args:    args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			r.limit = 1
			if _, err := r.read(nil); err != nil {
				return err
			} else if !cmd.Flags().Changed("older-than") || r.age < 0 {
				return diagnosis.Usage.New("--older-than", "needs an age").Say("pass one such as 30d, or 0s for every closed record")
			}
			return c.withLetters(cmd.Context(), &r.letterFlags, func(cfg *store.Target, topic *deadletters.Topic) error {
				return r.run(cmd.Context(), c, cfg, topic)
			})
		},
	}
	r.registerTopic(cmd)
	cmd.Flags().Var(duration.NewValue(&r.age, 0), "older-than", "minimum time since a record was replayed or discarded, such as 30d (required)")
	cmd.Flags().BoolVar(&r.dryRun, "dry-run", false, dryRunUsage)
	cmd.Flags().BoolVar(&r.yes, "yes", false, yesUsage)
	return cmd
}

func (r *lettersTrim) run(ctx context.Context, c *cli, cfg *store.Target, topic *deadletters.Topic) error {
	cuts, err := topic.PlanTrim(ctx, r.group, time.Now().Add(-r.age))
	if err != nil {
		return err
	}
	var closed, replays, discarded, kept int
	var offsets []string
	for _, cut := range cuts {
		if discarded, kept = discarded+cut.Discarded, kept+cut.Kept; cut.Topic == r.topicName() {
			closed += cut.Records
		} else {
			replays += cut.Records
		}
		if cut.Deletes() {
			offsets = append(offsets, fmt.Sprintf("%s:%d:%d", cut.Topic, cut.Partition, cut.Before))
		}
	}
	keeps := discarded > 0 && r.keepDiscards(ctx, c, cfg, false) == nil
	if keeps {
		c.talk("warning: %s cannot be discarded again after a restore to before this trim", number(discarded, "discarded event"))
	} else if discarded > 0 {
		c.talk("warning: %s will count as applied, so that a restore or a rewind with --forget applies them; "+
			"to record them in the consumer's database, set database.url to it", number(discarded, "discarded event"))
	}
	what := number(closed, "closed dead letter") + " and " + number(replays, "replay")
	if !r.dryRun && len(offsets) > 0 {
		if !r.yes {
			if err := c.confirm(ctx, "delete "+what); err != nil {
				return err
			}
		}
		if keeps {
			if err := r.keepDiscards(ctx, c, cfg, true); err != nil {
				return err
			}
		}
		c.stopper.allow(changeGrace)
		selection := ops.AuditSelection{EventIDs: []string{},
			Filters: map[string]string{"group": r.group, "older_than": r.age.String(), "offsets": strings.Join(offsets, ",")}}
		err := c.audited(ctx, cfg, ops.Audit{Actor: whoami()}, "trim-letters", selection, true, func() (int64, error) {
			deleted, err := topic.Trim(ctx, cuts)
			return int64(deleted), err
		})
		if err != nil {
			return err
		}
	}
	doc := map[string]any{"group": r.group, "letters": closed, "replays": replays, "partitions": cuts, "dry_run": r.dryRun}
	err = c.print(doc, func(t *table) { drawCuts(t, cuts) })
	if r.dryRun {
		c.talk("would delete %s", what)
	} else {
		c.talk("deleted %s", what)
	}
	if kept > 0 {
		c.talk("%s kept behind the records at which the trim stops", number(kept, "older closed dead letter"))
	}
	if slices.ContainsFunc(cuts, func(cut deadletters.Cut) bool { return cut.Stop == deadletters.StopOpen && cut.Kept > 0 }) {
		c.talk("replay or discard the open ones, then trim again")
	}
	if slices.ContainsFunc(cuts, func(cut deadletters.Cut) bool { return cut.Stop == deadletters.StopOtherGroup }) {
		c.talk("to trim a topic that groups share, pass it as --topic, without --group")
	}
	return err
}

// keepDiscards fails unless the configured database is the group's.
func (r *lettersTrim) keepDiscards(ctx context.Context, c *cli, cfg *store.Target, record bool) error {
	if cfg.DatabaseURL() == "" {
		return errors.ErrUnsupported
	}
	return c.withGroup(ctx, &groupFlags{group: r.group}, func(ctx context.Context, g *openGroup) error {
		if exists, err := g.inbox().Exists(ctx); !exists {
			return cmp.Or(err, g.notInDatabase())
		} else if !record {
			return nil
		}
		skips, err := g.skips(ctx)
		if err != nil {
			return err
		}
		return g.inbox().RecordSkips(ctx, skips)
	})
}

var trimStops = map[string]string{
	deadletters.StopOpen: "open dead letter", deadletters.StopRecent: "recently closed dead letter", deadletters.StopUnread: "unread replay",
	deadletters.StopOtherGroup: "another group's dead letter", deadletters.StopForeign: "unknown record", "": "the end",
}

func drawCuts(t *table, cuts []deadletters.Cut) {
	t.header("TOPIC", "PARTITION", "RECORDS", "BEFORE OFFSET", "STOPS AT")
	for _, cut := range cuts {
		t.row(cut.Topic, cut.Partition, cut.Records, cut.Before, strings.TrimSpace(trimStops[cut.Stop]+" "+cut.StopEvent))
	}
}
