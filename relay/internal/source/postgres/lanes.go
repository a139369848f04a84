package postgres

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgscan"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// inLane is the condition for rows of the lanes that a bool[] parameter names; see event.LaneOf.
func (l *layout) inLane(param int) string {
	return fmt.Sprintf("($%d::bool[])[1 + %s]", param, l.laneOf())
}

func (l *layout) laneOf() string {
	sum := "sha256(coalesce(" + sqlstore.KeyExpr(&l.cols, l.bytes) + ", " + l.bytes(l.cols.ID) + "))"
	return fmt.Sprintf("('x' || encode(substr(%s, 1, 4), 'hex'))::bit(32)::int8 %% %d", sum, l.lanes)
}

// Own implements table.Scanner. Taking lanes away needs no database.
func (s *tableDriver) Own(ctx context.Context, lanes []event.OwnLane) error {
	set := pgscan.NewLaneSet(s.options.Lanes, lanes, s.layout.binary.key.decode)
	s.started.Lock()
	defer s.started.Unlock()
	before := s.scanner.View().Lanes
	added := set.Without(before).Positions()
	if len(added) == 0 {
		s.scanner.Revoke(set)
		return nil
	}
	begin, err := s.keeper.startLanes(ctx, set, added)
	if err != nil {
		return fmt.Errorf("assign lanes: %w", err)
	}
	s.scanner.Assign(set, begin, s.layout.own && !before.Empty())
	if !s.beginning {
		s.keeper.run()
		s.beginning = true
	}
	return nil
}

// Low implements table.Scanner. Only the product's own table is read in a way that knows one: the scans of
// other tables begin at what their index of states finds.
func (s *tableDriver) Low() string {
	if s.options.Claim != event.ClaimLanes || !s.layout.own || s.layout.gapless || s.scanner.View().Lanes.Empty() {
		return ""
	}
	return s.scanner.Position()
}

// startLanes places the cursor for lanes that are new, as start does for a whole table.
func (k *keeper) startLanes(ctx context.Context, set *pgscan.LaneSet, lows []string) (b pgscan.Start, err error) {
	if err := k.store.watchTable(ctx); err != nil {
		return b, err
	}
	l := k.store.layout
	switch {
	case !l.own && l.statusIndex:
		b.Cursor, b.Holders, err = k.lowestNew(ctx, set.Filter())
		return b, err
	case !l.own:
		return b, nil
	}
	low := int64(math.MaxInt64)
	if slices.Contains(lows, "") {
		// Nobody had the lane, as far as its group knows. What others had settled is settled for good: their low end is
		// a good beginning, however long ago that was.
		saved, err := k.savedCursor(ctx)
		if err != nil {
			return b, err
		}
		low = saved + 1
	} else if _, err := k.mayKeep(ctx); err != nil {
		return b, err
	}
	var waits []int64
	for _, text := range lows {
		if text != "" {
			from, more := pgscan.ParsePosition(text)
			low, waits = min(low, from), append(waits, more...)
		}
	}
	if low, b.Blocked, err = k.waiting(ctx, set, low, waits); err != nil {
		return b, err
	}
	b.Cursor, err = k.validate(ctx, max(low, 1)-1, set.Without(k.store.scanner.View().Lanes).Filter(), func(due []pgscan.Row) []pgscan.Row {
		return slices.DeleteFunc(due, func(r pgscan.Row) bool {
			if r.Key == nil {
				return false
			}
			first, waits := b.Blocked[*r.Key]
			return waits && r.ID >= first
		})
	})
	return b, err
}

// waiting finds out which keys the rows below low are of that the last owners named. A row that is gone does not
// say, so all is read from there.
func (k *keeper) waiting(ctx context.Context, set *pgscan.LaneSet, low int64, ids []int64) (int64, map[string]int64, error) {
	ids = slices.DeleteFunc(ids, func(id int64) bool { return id >= low })
	if len(ids) == 0 {
		return low, nil, nil
	}
	l := k.store.layout
	id := l.col(l.cols.ID, "int8")
	found, err := k.rows(ctx, fmt.Sprintf("SELECT %s::int8, %s FROM %s t WHERE %s = ANY ($1::int8[])", id, l.sweptColumns(), l.table, id), ids)
	if err != nil {
		return 0, nil, fmt.Errorf("recheck waiting rows: %w", err)
	}
	present := slices.Sorted(slices.Values(pgscan.IDs(found)))
	for _, id := range ids {
		if !hasID(present, id) {
			low = min(low, id)
		}
	}
	waits := make(map[string]int64, len(found))
	for _, r := range found {
		if r.Key == nil || !set.Has(*r.Key) {
			continue
		}
		if first, there := waits[*r.Key]; !there || r.ID < first {
			waits[*r.Key] = r.ID
		}
	}
	return low, waits, nil
}
