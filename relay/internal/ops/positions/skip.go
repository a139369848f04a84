package positions

import (
	"context"
	"fmt"
	"slices"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/position"
)

// PlanSkip returns the move past a record, or none if the group has passed it. From is the first offset that it gives up.
func (g *Group) PlanSkip(ctx context.Context, topic string, number int32, offset int64) ([]Move, error) {
	if len(g.rows) == 0 && (len(g.offsets) == 0 || len(g.ForeignOffsets()) > 0) {
		return nil, g.noPositions("check --group")
	}
	all, err := g.partitions(ctx, []string{topic})
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(all, func(p partition) bool { return p.number == number })
	if i < 0 || offset >= all[i].facts.LogEnd {
		return nil, diagnosis.NotFound.New("topic "+topic, fmt.Sprintf("has no offset %d in partition %d", offset, number)).
			Say("pass the partition and the offset from the consumer's log")
	}
	p := all[i]
	_, reached := position.Start(p.facts)
	move := Move{topic, number, reached, offset + 1, p, position.None}
	if p.facts.Row != position.None || p.facts.Mark == position.Saved {
		move.position = move.To
	}
	if reached > offset {
		return []Move{}, nil
	}
	return []Move{move}, nil
}
