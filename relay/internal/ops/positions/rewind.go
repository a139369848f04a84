package positions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/postrider/postrider/internal/position"
	"github.com/postrider/postrider/internal/position/offsetmeta"
)

// Move takes a partition back, or past a record. Its JSON form is public.
type Move struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	From      int64  `json:"from_offset"`
	To        int64  `json:"to_offset"`

	of       partition
	position int64 // It is None for a group that keeps no positions.
}

// Span is the offsets of a partition from From up to, but not including, To.
type Span struct {
	Topic     string
	Partition int32
	From, To  int64
	LogStart  int64
}

// PlanRewind returns the moves back to the first record of each partition from that time on, or to the oldest if the time
// is zero, and the records from there on. Without topics, it takes those of the positions.
func (g *Group) PlanRewind(ctx context.Context, topics []string, to time.Time) ([]Move, []Span, error) {
	all, err := g.eventPartitions(ctx, topics)
	if err != nil {
		return nil, nil, err
	}
	if len(topics) == 0 {
		topics, _ = g.Topics()
	}
	var targets kadm.ListedOffsets
	if !to.IsZero() && len(topics) > 0 {
		if targets, err = g.kafka.ListOffsetsAfterMilli(ctx, max(to.UnixMilli(), 0), topics...); cmp.Or(err, targets.Error()) != nil {
			return nil, nil, fmt.Errorf("find the offsets of that time: %w", cmp.Or(err, targets.Error()))
		}
	}
	keepsPositions := len(g.rows) > 0 || slices.ContainsFunc(all, func(p partition) bool { return p.facts.Mark == position.Saved })
	moves, spans := []Move{}, []Span{}
	for _, p := range all {
		target := max(p.facts.LogStart, targets[p.topic.Topic][p.number].Offset)
		if move, moved := rewind(p, target, keepsPositions); moved {
			moves = append(moves, move)
		}
		spans = append(spans, Span{p.topic.Topic, p.number, target, p.facts.LogEnd, p.facts.LogStart})
	}
	return moves, spans, nil
}

// rewind never goes past where a consumer would start, so it hides no gap. A marked offset always gets its row, or a
// consumer with a new database would still stay out of the group.
func rewind(p partition, target int64, keepsPositions bool) (Move, bool) {
	start, reached := position.Start(p.facts)
	move := Move{p.topic.Topic, p.number, max(p.facts.Offset, reached), min(target, start, reached), p, position.None}
	if keepsPositions {
		move.position = min(target, reached)
	}
	return move, target < reached || p.facts.Mark == position.Saved && p.facts.Row == position.None
}

func (g *Group) isOwnTopic(topic string) bool {
	suffix, found := strings.CutPrefix(topic, g.table.Group+".")
	return found && (suffix == "replay" || suffix == "dead" || strings.HasPrefix(suffix, "retry."))
}

// Move moves the offsets first, which Kafka refuses if a member has joined meanwhile. It can be repeated after a failure.
func (g *Group) Move(ctx context.Context, moves []Move) error {
	if err := g.commit(ctx, moves); err != nil {
		return err
	}
	missing := map[position.Row]int64{}
	for _, m := range moves {
		if m.position == position.None {
			continue
		} else if m.of.facts.Row == position.None {
			missing[m.of.row] = m.position
		} else if err := g.table.Set(ctx, g.db, m.of.row, m.position); err != nil {
			return fmt.Errorf("update inbox_watermarks: %w", err)
		}
	}
	return g.insert(ctx, missing)
}

// commit marks the offsets. After a restore, an unmarked one would count as an operator's skip.
func (g *Group) commit(ctx context.Context, moves []Move) error {
	var offsets kadm.Offsets
	for _, m := range moves {
		old, _ := g.offsets.Lookup(m.Topic, m.Partition)
		o := kadm.Offset{Topic: m.Topic, Partition: m.Partition, At: m.To, LeaderEpoch: -1}
		report, isOurs := offsetmeta.Decode(old.Metadata)
		if m.position != position.None {
			o.Metadata = offsetmeta.Report{DeadLetterTopic: report.DeadLetterTopic}.Marked(m.To, time.Now().UnixMilli(), m.of.topic.ID).Encode()
		} else if isOurs {
			o.Metadata = offsetmeta.Plain(report.DeadLetterTopic)
		}
		offsets.Add(o)
	}
	return g.commitOffsets(ctx, offsets)
}

func (g *Group) commitOffsets(ctx context.Context, offsets kadm.Offsets) error {
	if len(offsets) == 0 {
		return nil
	}
	answers, err := g.kafka.CommitOffsets(ctx, g.table.Group, offsets)
	switch err = cmp.Or(err, answers.Error()); {
	case errors.Is(err, kerr.UnknownMemberID), errors.Is(err, kerr.RebalanceInProgress):
		return g.hasMembers()
	case err != nil:
		return fmt.Errorf("commit the offsets of group %s: %w", g.table.Group, err)
	}
	return nil
}
