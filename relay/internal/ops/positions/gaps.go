package positions

import (
	"context"
	"fmt"
	"slices"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/position"
)

// Gap is a range of deleted offsets. It may have held only markers and aborted records. Its JSON form is public.
type Gap struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	First     int64  `json:"first_offset"`
	Last      int64  `json:"last_offset"`

	row   position.Row
	saved int64
}

// Gaps finds the records that Kafka has deleted before this database had them.
func (g *Group) Gaps(ctx context.Context) ([]Gap, error) {
	if len(g.rows) == 0 {
		return nil, g.noPositions("if the consumer has not run since its upgrade, start it first")
	}
	topics, _ := g.Topics()
	all, err := g.partitions(ctx, topics)
	found := []Gap{}
	for _, p := range all {
		if _, reached := position.Start(p.facts); p.facts.Row != position.None && reached < p.facts.LogStart {
			found = append(found, Gap{p.topic.Topic, p.number, reached, p.facts.LogStart - 1, p.row, p.facts.Row})
		}
	}
	return found, err
}

// Accept raises the positions past these gaps, and past no records that have expired since they were found.
func (g *Group) Accept(ctx context.Context, found []Gap) error {
	rises := map[position.Row]position.Rise{}
	for _, gap := range found {
		rises[gap.row] = position.Rise{From: gap.saved, To: gap.Last + 1}
	}
	if err := g.table.Raise(ctx, g.db, rises); err != nil {
		return fmt.Errorf("update inbox_watermarks: %w", err)
	}
	rows, err := g.table.Read(ctx, g.db)
	if err == nil && slices.ContainsFunc(found, func(gap Gap) bool { return rows[gap.row] <= gap.Last }) {
		return diagnosis.Conflict.New("inbox_watermarks", "was restored or emptied meanwhile").Say("run the command again")
	}
	return err
}
