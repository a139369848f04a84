package main

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/relay/internal/ops/inboxtable"
)

var recordPlace = regexp.MustCompile(`^([^:]+):(\d{1,9}):(\d{1,18})$`)

// maxEventID is the width of the inbox's column on MySQL, which would cut a longer id.
const maxEventID = 255

func inboxSkipCommand(c *cli) *cobra.Command {
	var f groupFlags
	var past string
	cmd := &cobra.Command{
		Use:   "skip [EVENT_ID]",
		Short: "Make a group give up an event that is no dead letter",
		Long: "Give an event an inbox row, so that the group never handles it. Its consumers may be running.\n" +
			"With --past, move the group past a record that it cannot even read. That also gives up the partition's unfinished\n" +
			"records before it, and the group must have no members.\n" +
			"For a dead letter, use postrider deadletters discard.",
		Example: "  postrider inbox skip --group points order-42-placed\n  postrider inbox skip --group points --past Order-events:0:42 --dry-run",
		Args:    args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, ids []string) error {
			id, place := strings.Join(ids, ""), recordPlace.FindStringSubmatch(past)
			switch {
			case (id == "") == (past == ""):
				return diagnosis.Usage.New("inbox skip", "needs either an event id or --past").Say("find both with ").Run("postrider inbox blocked --group GROUP")
			case past != "" && place == nil:
				return diagnosis.Usage.New("--past", "expects TOPIC:PARTITION:OFFSET").Say("pass a record such as Order-events:0:42")
			case !utf8.ValidString(id) || utf8.RuneCountInString(id) > maxEventID:
				return diagnosis.Usage.New("EVENT_ID", "must be text of at most 255 characters").Say("skip its record with --past")
			}
			return because(cmd.Context(), c.withGroup(cmd.Context(), &f, func(ctx context.Context, g *openGroup) error {
				if id != "" {
					return g.skipEvent(ctx, id)
				}
				partition, _ := strconv.ParseInt(place[2], 10, 32)
				offset, _ := strconv.ParseInt(place[3], 10, 64)
				return g.skipPast(ctx, place[1], int32(partition), offset)
			}))
		},
	}
	f.register(cmd)
	cmd.Flags().StringVar(&past, "past", "", "the last record to give up, as TOPIC:PARTITION:OFFSET")
	return cmd
}

func (g *openGroup) skipEvent(ctx context.Context, id string) error {
	if exists, err := g.inbox().Exists(ctx); err != nil {
		return err
	} else if !exists && (!g.HasOffsets() || len(g.ForeignOffsets()) > 0) {
		return g.notInDatabase()
	}
	identity := inboxtable.Identity{ID: id}
	states, err := g.inbox().Lookup(ctx, []inboxtable.Identity{identity})
	if err == nil && states[0] == inboxtable.Parked {
		err = g.requireNoLetter(ctx, id)
	}
	if err != nil {
		return err
	}
	skipped := states[0] != inboxtable.Applied
	if skipped {
		plan := fmt.Sprintf("never apply event %s in group %s", printable(id), printable(g.group))
		err = g.change(ctx, plan, "skip-event", map[string]string{"event_id": id}, func() error {
			return g.inTransaction(ctx, func(rows inboxtable.Group) (err error) {
				if skipped, err = rows.Skip(ctx, id); skipped {
					g.changed = 1
				}
				return err
			})
		})
	}
	if err == nil && !skipped {
		var skips inboxtable.Skips
		if skips, err = g.inbox().Skips(ctx); err == nil && !skips.Has(identity) {
			err = diagnosis.Conflict.New("event "+id, "has already been applied or discarded by group "+g.group)
		}
	}
	if err != nil {
		return err
	}
	return g.c.print(map[string]any{"group": g.group, "event_id": id, "dry_run": g.dryRun}, func(t *table) {
		if skipped && g.dryRun {
			t.row("would skip event " + id)
		} else {
			t.row("skipped event " + id + "; if the consumer waits for that id, its key goes on at the next try")
		}
	})
}

func (g *openGroup) notInDatabase() error {
	return diagnosis.NotFound.New("group "+g.group, "has no rows in this database").
		Say("check --group, and set database.url to the consumer's database")
}

// requireNoLetter refuses what would leave a dead letter open for an event that can no longer be applied.
func (g *openGroup) requireNoLetter(ctx context.Context, id string) error {
	open, err := g.openLetters(ctx, id)
	if open > 0 {
		return diagnosis.Conflict.New("event "+id, "is a dead letter").
			Say("give it up with: ").Run("postrider deadletters discard --group " + shellquote.Word(g.group) + " " + shellquote.Operand(id) + " --reason TEXT")
	}
	return err
}

func (g *openGroup) skipPast(ctx context.Context, topic string, partition int32, offset int64) error {
	moves, err := g.PlanSkip(ctx, topic, partition, offset)
	if err == nil {
		err = g.requireStopped(ctx)
	}
	if err != nil {
		return err
	}
	outcome := "the group has already passed that record"
	for _, m := range moves {
		what := fmt.Sprintf("the offsets %d to %d of %s[%d]", m.From, offset, printable(topic), partition)
		details := map[string]string{"offsets": fmt.Sprintf("%s:%d:%d-%d", topic, partition, m.From, offset)}
		if err := g.change(ctx, "let group "+printable(g.group)+" give up "+what, "skip-records", details, func() error { return g.Move(ctx, moves) }); err != nil {
			return err
		}
		if outcome = "gave up " + what + "; the group's consumers can start"; g.dryRun {
			outcome = "would give up " + what
		}
	}
	err = g.c.print(map[string]any{"group": g.group, "partitions": moves, "dry_run": g.dryRun}, func(t *table) { drawMoves(t, moves) })
	g.c.talk("%s", outcome)
	return err
}
