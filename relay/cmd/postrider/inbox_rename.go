package main

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/relay/internal/ops/copies"
	"github.com/postrider/postrider/relay/internal/ops/inboxtable"
	"github.com/postrider/postrider/relay/internal/ops/positions"
)

// groupName leaves room for the suffix of the replay topic.
var groupName = regexp.MustCompile(`^[\w.-]{1,242}$`)

func inboxRenameCommand(c *cli) *cobra.Command {
	f := groupFlags{anyName: true}
	var to string
	cmd := &cobra.Command{
		Use:   "rename",
		Short: "Give a stopped group another name, without applying its events again",
		Long: "Move a group's rows in the consumer's database to a new name, and copy its offsets. The group must have no members,\n" +
			"no parked events, no open dead letters and no unread replays. The new name must be unused.\n" +
			"The old offsets stay until Kafka expires them, and keep out a consumer that still has the old name.",
		Example: "  postrider inbox rename --group points --to prod.points --dry-run",
		Args:    args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !groupName.MatchString(to) || to == f.group {
				return diagnosis.Usage.New("--to", "needs a new name").Say("use up to 242 letters, digits, '.', '_' and '-', because topics are named after it")
			}
			return because(cmd.Context(), c.withGroup(cmd.Context(), &f, func(ctx context.Context, g *openGroup) error { return g.rename(ctx, to) }))
		},
	}
	f.register(cmd)
	cmd.Flags().StringVar(&to, "to", "", "the new name (required)")
	return cmd
}

// rename moves the rows first. The new name's consumers can then start from its positions, even without offsets.
func (g *openGroup) rename(ctx context.Context, to string) error {
	next, err := g.read(ctx, to)
	if err != nil {
		return err
	}
	hasRows, err := g.inbox().Exists(ctx)
	taken, takenErr := inboxtable.Group{Name: to, Table: g.table}.Exists(ctx)
	if err := cmp.Or(err, takenErr); err != nil {
		return err
	} else if !hasRows && (!taken || !g.HasOffsets() || !slices.Contains([]string{"", to}, g.RenamedTo())) {
		return g.notInDatabase()
	}
	var rows int64
	if hasRows || !next.HasOffsets() || g.RenamedTo() == "" { // Otherwise an earlier run has done it all.
		if rows, err = g.moveTo(ctx, next, to, hasRows, taken); err != nil {
			return err
		}
	}
	return g.c.print(map[string]any{"group": g.group, "to": to, "inbox_rows": rows, "dry_run": g.dryRun}, func(t *table) {
		if what := fmt.Sprintf("group %s to %s, with %s", g.group, to, number(int(rows), "inbox row")); g.dryRun {
			t.row("would rename " + what)
		} else {
			t.row("renamed " + what + "; its consumers can start under the new name")
		}
	})
}

func (g *openGroup) moveTo(ctx context.Context, next *positions.Group, to string, hasRows, taken bool) (int64, error) {
	if err := g.requireStopped(ctx); err != nil {
		return 0, err
	}
	rows, parked, err := g.inbox().Count(ctx)
	if restored := g.RenamedTo() == to && !taken; restored { // Its parked events can be released under the new name.
		parked = 0
	} else if hasRows && err == nil {
		err = g.requireUnused(ctx, next, to, taken)
	}
	if err != nil {
		return 0, err
	}
	own, err := g.requireNothingPending(ctx, parked)
	if err != nil {
		return 0, err
	}
	skips, err := g.skips(ctx)
	if err != nil {
		return 0, err
	}
	plan := fmt.Sprintf("rename group %s to %s, with %s", printable(g.group), to, number(int(rows), "inbox row"))
	return rows, g.change(ctx, plan, "rename-group", map[string]string{"to": to}, func() (err error) {
		if err = cmp.Or(g.RequireStopped(ctx), next.RequireStopped(ctx)); err == nil && hasRows {
			err = g.inTransaction(ctx, func(old inboxtable.Group) error { return old.Rename(ctx, to, skips) })
		}
		if err != nil {
			return err
		}
		g.changed = rows
		return g.HandOver(ctx, next, own)
	})
}

func (g *openGroup) requireUnused(ctx context.Context, next *positions.Group, to string, taken bool) error {
	topics, err := copies.Find(ctx, g.client, to)
	for _, t := range topics {
		taken = taken || t.Unread
	}
	if taken || next.HasOffsets() {
		return diagnosis.Conflict.New("group "+to, "is in use: it has inbox rows, offsets or replays").
			Say("choose another name\nif a consumer has already run under it on this database, it has applied events twice; see docs/operate/recipes.md#rebuilding-a-projection")
	}
	return cmp.Or(err, next.RequireStopped(ctx))
}

// requireNothingPending refuses to strand events in topics that the new name does not read. It returns those topics.
func (g *openGroup) requireNothingPending(ctx context.Context, parked int64) (own []string, err error) {
	pending := &diagnosis.Diagnosis{Kind: diagnosis.Conflict, Thing: "group " + g.group,
		Fix: diagnosis.Say("replay or discard the dead letters, and let a consumer with the old name finish that; see ").Run("postrider inbox blocked --group " + shellquote.Word(g.group))}
	open, err := g.openLetters(ctx)
	if err != nil {
		return nil, err
	} else if open > 0 || parked > 0 {
		pending.Reason = fmt.Sprintf("has %s and %s", number(open, "open dead letter"), number(int(parked), "parked event"))
		return nil, pending
	}
	topics, err := copies.Find(ctx, g.client, g.group)
	for _, t := range topics {
		if own = append(own, t.Name); t.Unread {
			pending.Reason, pending.Fix = "has unread records in "+t.Name, diagnosis.Say("run a consumer with the old name until it has read them")
			return nil, pending
		}
	}
	return own, err
}
