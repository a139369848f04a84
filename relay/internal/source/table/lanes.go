package table

import (
	"context"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
)

// Lanes are the lanes that a relay owns. Without relay.claim: lanes, it owns every row.
type Lanes struct {
	count int32 // It is 0 without lanes.
	own   atomic.Pointer[[]int32]
}

func newLanes(o event.StoreOptions) *Lanes {
	l := &Lanes{}
	if l.own.Store(new([]int32)); o.Claim == event.ClaimLanes {
		l.count = o.Lanes
	}
	return l
}

func (l *Lanes) none() bool { return l.count > 0 && len(*l.own.Load()) == 0 }

func (l *Lanes) all() bool { return len(*l.own.Load()) == int(l.count) }

// Filter returns a condition that starts with AND, given the SQL for a row's event.LaneOf. It is empty if the relay owns
// every row.
func (l *Lanes) Filter(laneOf string) string {
	if l.all() {
		return ""
	}
	return " AND " + laneOf + " IN (" + db.Join(*l.own.Load(), ", ", func(lane int32) string { return strconv.Itoa(int(lane)) }) + ")"
}

func (l *Lanes) owns(id event.RowID, key *string) bool {
	if l.all() {
		return true
	}
	if key == nil {
		key = new(string(id))
	}
	return slices.Contains(*l.own.Load(), event.LaneOf(*key, l.count))
}

// Own implements event.Store.
func (s *Store) Own(ctx context.Context, lanes []event.OwnLane) error {
	numbers, err := s.options.OwnedLanes(lanes)
	if err == nil {
		err = s.plan.Scanner.Own(ctx, lanes)
	}
	if err == nil {
		s.lanes.own.Store(&numbers)
		s.lookahead.EndAll()
	}
	return err
}

// Low implements event.Store.
func (s *Store) Low() string { return s.plan.Scanner.Low() }
