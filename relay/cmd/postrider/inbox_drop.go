package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/copies"
)

func inboxDropCommand(c *cli) *cobra.Command {
	f := groupFlags{anyName: true}
	cmd := &cobra.Command{
		Use:   "drop",
		Short: "Delete all that Kafka and the inbox know of a stopped group",
		Long: "Empty a group's replay, retry and dead-letter topics, and delete its offsets and its rows in the consumer's database.\n" +
			"If a consumer starts under that name afterwards, every handler runs again, also for discarded events.\n" +
			"Your own tables do not change. The group must have no members.",
		Example: "  postrider inbox drop --group points --dry-run",
		Args:    args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return because(cmd.Context(), c.withGroup(cmd.Context(), &f, func(ctx context.Context, g *openGroup) error { return g.drop(ctx) }))
		},
	}
	f.register(cmd)
	return cmd
}

func (g *openGroup) drop(ctx context.Context) error {
	exists, err := g.inbox().Exists(ctx)
	exists = exists || g.RenamedTo() != ""
	topics, topicsErr := copies.Find(ctx, g.client, g.group)
	switch err = cmp.Or(err, topicsErr); {
	case err != nil:
		return err
	case !exists && (g.HasOffsets() || len(topics) == 0): // It may be another service's.
		return g.notInDatabase()
	}
	rows, _, err := g.inbox().Count(ctx)
	open, lettersErr := g.openLetters(ctx)
	if err := cmp.Or(err, lettersErr, g.requireStopped(ctx), g.inbox().RequireNoCascade(ctx)); err != nil {
		return err
	}
	names := []string{}
	for _, t := range topics {
		names = append(names, t.Name)
	}
	if dead := ops.FindDeadLetterTopic(ctx, g.target.Cluster, g.group); open > 0 && !slices.Contains(names, dead) {
		return diagnosis.Conflict.New("group "+g.group, "has open dead letters in "+dead+", which has others' records too").
			Say("discard them first; see ").Run("postrider deadletters list --group " + shellquote.Word(g.group))
	}
	what := fmt.Sprintf("group %s, with %s and %s", g.group, number(int(rows), "inbox row"), number(open, "open dead letter"))
	if exists {
		plan := "drop " + printable(what) + ", so that every handler would run again"
		if err := g.change(ctx, plan, "drop-group", map[string]string{"topics": strings.Join(names, ",")}, func() error { return g.dropAll(ctx, topics, rows) }); err != nil {
			return err
		}
	}
	err = g.c.print(map[string]any{"group": g.group, "inbox_rows": rows, "dead_letters": open, "topics": names, "dry_run": g.dryRun}, func(t *table) {
		switch {
		case !exists:
			t.row("group " + g.group + " has no offsets, and no rows in this database")
		case g.dryRun:
			t.row("would drop " + what)
		default:
			t.row("dropped " + what)
		}
	})
	g.c.talk("under this name, every handler will run again, and write its follow-up events again")
	return err
}

// dropAll empties the topics first, or old replays would run again. The rows go last, and show that there is more to do.
func (g *openGroup) dropAll(ctx context.Context, topics []copies.Topic, rows int64) error {
	if err := cmp.Or(g.RequireStopped(ctx), g.inbox().RequireDelete(ctx)); err != nil {
		return err
	} else if err := copies.Empty(ctx, g.client, topics); err != nil {
		return err
	} else if err := g.DeleteOffsets(ctx); err != nil {
		return err
	}
	show := g.c.counter()
	err := g.inbox().Drop(ctx, func(deleted int64) { g.changed = deleted; show("inbox rows deleted", deleted) })
	if err == nil {
		g.changed = rows
	}
	return err
}
