package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/relay/internal/ops/blocked"
	"github.com/postrider/postrider/relay/internal/ops/positions"
)

func inboxResumeCommand(c *cli) *cobra.Command {
	var f groupFlags
	cmd := &cobra.Command{
		Use:   "resume",
		Short: "Repeat the discards that a restore has undone, and let a group go on without records that it has not had",
		Long: "After a restore, run this before the group's consumers start. It repeats the discards of dead letters that the\n" +
			"consumer's database lacks, so that those events are not tried again, and the replays of events without a key.\n" +
			"If Kafka has deleted records that the group had not read, accept the loss, by moving its positions in the consumer's\n" +
			"database to the oldest records that are left. If an outbox or its archives still have those events, use\n" +
			"postrider inbox backfill instead.\n" +
			"If the group has read its topics with another database, make Kafka's offsets the positions of this one. The group\n" +
			"must then have no members, no open dead letters and no unread replays.\n" +
			"Each of these is confirmed separately. A consumer that waits continues by itself.",
		Example: "  postrider inbox resume --group points --dry-run",
		Args:    args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return because(cmd.Context(), c.withGroup(cmd.Context(), &f, func(ctx context.Context, g *openGroup) error {
				if offsets := g.ForeignOffsets(); len(offsets) > 0 {
					return g.adoptOffsets(ctx, offsets)
				}
				return g.acceptGaps(ctx)
			}))
		},
	}
	f.register(cmd)
	return cmd
}

func (g *openGroup) acceptGaps(ctx context.Context) error {
	discards, err := g.discards(ctx)
	if err != nil {
		return err
	}
	found, err := g.Gaps(ctx)
	checked := err == nil
	if !checked && len(discards) > 0 && g.keepsNoPositions(ctx) {
		g.c.talk("warning: group %s keeps no positions in this database, so no gaps were looked for", printable(g.group))
		found = []positions.Gap{}
	} else if err != nil {
		return err
	}
	repeated, err := g.repeatDiscards(ctx, discards)
	if err != nil {
		return err
	}
	replays, err := g.repeatKeylessReplays(ctx)
	if err != nil {
		return err
	}
	if g.warnOfUnseenTopics(); len(found) > 0 {
		offsets, ranges := 0, []string{}
		for _, gap := range found {
			offsets += int(gap.Last - gap.First + 1)
			ranges = append(ranges, fmt.Sprintf("%s:%d:%d-%d", gap.Topic, gap.Partition, gap.First, gap.Last))
		}
		plan := fmt.Sprintf("give up %s in %s of group %s", number(offsets, "deleted offset"), number(len(found), "partition"), printable(g.group))
		err := g.change(ctx, plan, "resume-group", map[string]string{"gaps": strings.Join(ranges, ",")}, func() error { return g.Accept(ctx, found) })
		if err != nil {
			return err
		}
	}
	err = g.printResumed(found, []positions.Offset{}, repeated, replays, func(t *table) {
		if len(found) == 0 {
			return
		}
		t.header("TOPIC", "PARTITION", "FIRST OFFSET", "LAST OFFSET")
		for _, gap := range found {
			t.row(gap.Topic, gap.Partition, gap.First, gap.Last)
		}
	})
	switch {
	case !checked:
	case len(found) == 0:
		g.c.talk("Kafka has deleted nothing that group %s still needs", printable(g.group))
	case g.dryRun:
		g.c.talk("would give up these offsets; to get their events from the outbox instead, see docs/operate/recipes.md#closing-a-gap")
	default:
		g.c.talk("gave up these offsets")
	}
	return err
}

func (g *openGroup) adoptOffsets(ctx context.Context, offsets []positions.Offset) error {
	if err := g.RequireStopped(ctx); err != nil {
		return err
	}
	if err := g.requireNoDeadLetters(ctx); err != nil {
		return err
	}
	discards, err := g.discards(ctx)
	if err != nil {
		return err
	}
	repeated, err := g.repeatDiscards(ctx, discards)
	if err != nil {
		return err
	}
	var starts []string
	for _, o := range offsets {
		starts = append(starts, fmt.Sprintf("%s:%d:%d", o.Topic, o.Partition, o.Offset))
	}
	plan := fmt.Sprintf("let group %s go on from Kafka's offsets in %s, so that this database never gets the earlier events",
		printable(g.group), number(len(offsets), "partition"))
	err = g.change(ctx, plan, "resume-group", map[string]string{"offsets": strings.Join(starts, ",")}, func() error { return g.Adopt(ctx, offsets) })
	if err != nil {
		return err
	}
	err = g.printResumed([]positions.Gap{}, offsets, repeated, []string{}, func(t *table) {
		t.header("TOPIC", "PARTITION", "OFFSET")
		for _, o := range offsets {
			t.row(o.Topic, o.Partition, o.Offset)
		}
	})
	if g.dryRun {
		g.c.talk("would go on from these offsets; this database would never get the earlier events")
	} else {
		g.c.talk("the group goes on from these offsets")
	}
	return err
}

// requireNoDeadLetters protects the keys that only the other database knows as parked.
func (g *openGroup) requireNoDeadLetters(ctx context.Context) error {
	if open, err := g.openLetters(ctx); err != nil {
		return err
	} else if open > 0 {
		return g.wouldBeOvertaken(number(open, "open dead letter"),
			diagnosis.Say("discard them, or replay them while a consumer with the other database runs; see ").Run("postrider deadletters list --group "+shellquote.Word(g.group)))
	}
	// A replay closes its letter before any consumer has read it.
	keys, err := (&blocked.Group{Name: g.group, Cluster: g.target.Cluster}).List(ctx, "")
	if keys = slices.DeleteFunc(keys, func(k blocked.Key) bool { return !k.AwaitsHandler() }); err != nil || len(keys) == 0 {
		return err
	}
	return g.wouldBeOvertaken("unread replays or retries for "+number(len(keys), "key"), diagnosis.Say("let a consumer with the other database apply them"))
}

func (g *openGroup) wouldBeOvertaken(events string, remedy diagnosis.Text) error {
	return diagnosis.Conflict.New("group "+g.group,
		"has "+events+", which later events would overtake in this database").
		Then(remedy.Say("\nor read the topics again from before those events, with ").Run("postrider inbox rewind"))
}

func (g *openGroup) printResumed(gaps []positions.Gap, offsets []positions.Offset, discards, replays []string, draw func(*table)) error {
	return g.c.print(map[string]any{"group": g.group, "gaps": gaps, "offsets": offsets, "dry_run": g.dryRun,
		"repeated_discard_ids": discards, "repeated_replay_ids": replays}, draw)
}
