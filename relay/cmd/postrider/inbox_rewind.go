package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/ops/positions"
	"github.com/postrider/postrider/relay/internal/text/duration"
)

type inboxRewind struct {
	groupFlags
	to     string
	topics []string
	forget bool
	types  []string
}

func inboxRewindCommand(c *cli) *cobra.Command {
	var r inboxRewind
	cmd := &cobra.Command{
		Use:   "rewind",
		Short: "Make a stopped group read its topics again from an earlier time",
		Long: "Move a group's offsets, and its positions in the consumer's database, back to the first records from a time on.\n" +
			"Its consumers then apply each later event that their inbox lacks. That includes events which an operator has skipped\n" +
			"by their offsets, or which the group read before it had an inbox.\n" +
			"With --forget, the inbox rows of those records are deleted, so that their handlers run again. Discarded and skipped\n" +
			"events keep theirs. Undo the events' effects first, unless the handlers can safely run twice.\n" +
			"Nothing moves forward, and the offsets of the group's replay topic do not change. The group must have no members.",
		Example: "  postrider inbox rewind --group points --to 2027-01-04T05:30:00Z --dry-run\n" +
			"  postrider inbox rewind --group points --to oldest --topics Order-events\n" +
			"  postrider inbox rewind --group points --to 6h --forget --type OrderRefunded",
		Args: args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			to, err := r.time()
			if err != nil {
				return err
			} else if len(r.types) > 0 && !r.forget {
				return diagnosis.Usage.New("--type", "needs --forget")
			}
			return because(cmd.Context(), c.withGroup(cmd.Context(), &r.groupFlags, func(ctx context.Context, g *openGroup) error { return r.run(ctx, g, to) }))
		},
	}
	r.register(cmd)
	cmd.Flags().StringVar(&r.to, "to", "", "a time, in UTC unless it has a zone; an age such as 6h; or oldest (required)")
	cmd.Flags().StringSliceVar(&r.topics, "topics", nil, "event topics to rewind (default: all in which the group has positions)")
	cmd.Flags().BoolVar(&r.forget, "forget", false, "also delete the records' inbox rows, so that their handlers run again")
	cmd.Flags().StringArrayVar(&r.types, "type", nil, "with --forget, only events of this type; may be repeated")
	return cmd
}

// time is zero for the oldest record.
func (r *inboxRewind) time() (time.Time, error) {
	if r.to == "oldest" {
		return time.Time{}, nil
	}
	var bound duration.Bound
	err := bound.Set(r.to)
	at := bound.At(time.Now())
	if err != nil || at.IsZero() || at.After(time.Now()) {
		return at, diagnosis.Usage.New("--to", "needs a past time").Say("pass a time such as 2027-01-04T05:30:00Z, an age such as 6h, or oldest")
	}
	return at, nil
}

func (r *inboxRewind) run(ctx context.Context, g *openGroup, to time.Time) error {
	moves, spans, err := g.PlanRewind(ctx, r.topics, to)
	if err != nil {
		return err
	}
	g.warnOfOtherTopics(r.topics)
	if err := g.requireStopped(ctx); err != nil {
		return err
	}
	f := &forgetting{types: map[string]int64{}}
	if r.forget {
		if f, err = planForgetting(ctx, g, spans, to, r.types); err != nil {
			return err
		}
	}
	if len(moves) > 0 || f.rows > 0 {
		if err := r.rewind(ctx, g, moves, f); err != nil {
			return err
		}
	}
	err = g.c.print(map[string]any{"group": r.group, "partitions": moves, "forgotten": f.types, "dry_run": r.dryRun}, func(t *table) {
		drawMoves(t, moves)
		f.draw(t)
	})
	switch {
	case len(moves) == 0 && f.rows == 0:
		g.c.talk("group %s has read nothing from then on", printable(r.group))
	case r.dryRun:
		g.c.talk("would rewind these partitions")
	default:
		g.c.talk("rewound; the group's consumers can start")
	}
	return err
}

// rewind forgets first. If it is interrupted and a consumer starts, no handler runs before the command is repeated.
func (r *inboxRewind) rewind(ctx context.Context, g *openGroup, moves []positions.Move, f *forgetting) error {
	if err := g.keepDiscards(ctx); err != nil {
		return err
	}
	offsets, starts := 0, []string{}
	for _, m := range moves {
		offsets += int(m.From - m.To)
		starts = append(starts, fmt.Sprintf("%s:%d:%d", m.Topic, m.Partition, m.To))
	}
	plan := fmt.Sprintf("rewind group %s by %s in %s, and apply each event there that its inbox lacks",
		printable(r.group), number(offsets, "offset"), number(len(moves), "partition"))
	details := map[string]string{"to": r.to, "offsets": strings.Join(starts, ",")}
	if r.forget {
		plan += ", after forgetting " + number(int(f.rows), "applied event")
		details["forget"] = cmp.Or(strings.Join(r.types, ","), "*")
	}
	return g.change(ctx, plan, "rewind-group", details, func() (err error) {
		if err = g.RequireStopped(ctx); err == nil && f.rows > 0 {
			g.changed, err = f.job.Run(ctx)
		}
		if err != nil {
			return err
		}
		return g.Move(ctx, moves)
	})
}

func drawMoves(t *table, moves []positions.Move) {
	t.header("TOPIC", "PARTITION", "FROM", "TO")
	for _, m := range moves {
		t.row(m.Topic, m.Partition, m.From, m.To)
	}
}

// warnOfOtherTopics names those that a command will not cover.
func (g *openGroup) warnOfOtherTopics(named []string) {
	if len(named) == 0 {
		g.warnOfUnseenTopics()
	}
	if left := topicsBeside(named, g.ForeignOffsets()); len(left) > 0 {
		g.c.talk("warning: the group has also read %s with another database; if it still reads that, add it to --topics, "+
			"or this database never gets its earlier events", printable(strings.Join(left, ", ")))
	}
}

func topicsBeside(named []string, offsets []positions.Offset) (others []string) {
	for _, o := range offsets {
		if !slices.Contains(named, o.Topic) {
			others = append(others, o.Topic)
		}
	}
	return slices.Compact(others)
}
