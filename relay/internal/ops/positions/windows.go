package positions

import (
	"context"
	"database/sql"
	"fmt"
	"slices"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/position"
)

// Window is what Kafka has of a partition, and where the group stands in it.
type Window struct {
	Topic            string
	Partition        int32
	Position         int64 // It is 0 if the group has never read the partition.
	LogStart, LogEnd int64

	row   position.Row
	saved int64
}

// HasGap reports whether Kafka has deleted records that the database has not had.
func (w *Window) HasGap() bool { return w.Position < w.LogStart }

// IsNew reports whether the database has no position for the partition yet.
func (w *Window) IsNew() bool { return w.saved == position.None }

// Windows returns those of all partitions. Without topics, it takes those of the positions.
func (g *Group) Windows(ctx context.Context, topics []string) ([]*Window, error) {
	all, err := g.eventPartitions(ctx, topics)
	var windows []*Window
	for _, p := range all {
		saved := p.facts.Row
		p.facts.Row = max(saved, 0)
		_, reached := position.Start(p.facts)
		windows = append(windows, &Window{p.topic.Topic, p.number, reached, p.facts.LogStart, p.facts.LogEnd, p.row, saved})
	}
	return windows, err
}

// eventPartitions takes the topics of the positions unless some are named.
func (g *Group) eventPartitions(ctx context.Context, topics []string) ([]partition, error) {
	if len(topics) == 0 {
		if topics, _ = g.Topics(); len(g.rows) == 0 {
			return nil, g.noPositions("if that is new, name the group's topics with --topics")
		}
	}
	if i := slices.IndexFunc(topics, g.isOwnTopic); i >= 0 {
		return nil, diagnosis.Usage.New("topic "+topics[i], "holds copies, which would overtake their keys' earlier events").
			Say("pass only the group's event topics")
	}
	return g.partitions(ctx, slices.Compact(slices.Sorted(slices.Values(topics))))
}

// AddPositions gives the new partitions their positions, so that a consumer waits at their gaps. It fails if a gap has
// been passed since the windows were read.
func (g *Group) AddPositions(ctx context.Context, windows []*Window) error {
	missing, unmoved := map[position.Row]int64{}, map[*Window]int64{}
	for _, w := range windows {
		if w.IsNew() {
			missing[w.row], w.saved = w.Position, w.Position
		}
		if w.HasGap() {
			unmoved[w] = w.saved
		}
	}
	if err := g.insert(ctx, missing); err != nil {
		return err
	}
	return g.Advance(ctx, unmoved, nil)
}

// Advance raises positions, if check passes in the same transaction. So a failover cannot come between the two.
// check may be nil. It is told whether a consumer has ever kept its positions in this database.
func (g *Group) Advance(ctx context.Context, to map[*Window]int64, check func(tx *sql.Tx, hasConsumer bool) error) error {
	tx, err := g.db.BeginTx(ctx, nil)
	if err != nil {
		return fmt.Errorf("update inbox_watermarks: %w", err)
	}
	defer func() { _ = tx.Rollback() }()
	rises := map[position.Row]position.Rise{}
	for w, offset := range to {
		rises[w.row] = position.Rise{From: w.saved, To: offset}
	}
	if err := g.table.Raise(ctx, tx, rises); err != nil {
		return fmt.Errorf("update inbox_watermarks: %w", err)
	}
	rows, err := g.table.Read(ctx, tx)
	if err != nil {
		return fmt.Errorf("read inbox_watermarks: %w", err)
	}
	for w, offset := range to {
		if saved, exists := rows[w.row]; !exists || saved < offset {
			return diagnosis.Conflict.New("inbox_watermarks", "was restored or emptied meanwhile").Say("run the command again")
		} else if offset < w.LogStart && saved >= w.LogStart {
			return diagnosis.Conflict.New(fmt.Sprintf("topic %s, partition %d", w.Topic, w.Partition),
				"the group has meanwhile gone past its gap, so that its events would now arrive out of order").
				Say("if the consumer was started too early, or resumed by mistake, see docs/operate/recipes.md#rebuilding-a-projection\notherwise run the command again")
		}
	}
	if check != nil {
		if err := check(tx, rows[position.SinceRow] > 0); err != nil {
			return err
		}
	}
	if err := tx.Commit(); err != nil {
		return fmt.Errorf("update inbox_watermarks: %w", err)
	}
	for w, offset := range to {
		w.saved = max(w.saved, offset)
	}
	return nil
}
