package mysql

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/db/position"
)

// floor keeps reads short while the oldest new rows all belong to blocked keys or to other relays' lanes: a hot key
// that waits for a person may have a million rows in front of everyone else's.
//
// A read that may have many such rows before it looks at the next floorRows only. Where it finds nothing the floor rises
// behind them, so no statement is long, and one that fails costs only its own part of the way. Once few rows are left
// above the floor, reads look at all of them. What is returned was read from lateIDs below the floor on: transactions
// that drew their ids before may have committed meanwhile, and the next ones of their keys too.
//
// It decides nothing for good. What else is new below, a person may have made it so, is found by a look that goes over
// these rows beside the reads, at a pace that its cost allows.
type floor struct {
	row   uint64    // reads begin above it; 0 for the beginning
	near  bool      // few new rows are above: a read needs no end
	end   uint64    // of the last read, if it found something: the next one looks there too
	below uint64    // how far the look below row has come
	next  time.Time // when it goes on

	anchor   position.Anchor
	anchored uint64 // its row
}

const (
	// floorRows is how many new rows are many.
	floorRows = 10_000
	// floorCost is what a read takes that has many rows before it.
	floorCost = 200 * time.Millisecond
	// floorShare of the time may go to the look below, floorPause at least lies between its steps.
	floorShare = 20
	floorPause = time.Second
)

// lower lets reads begin at a row below, if they do not.
func (f *floor) lower(row uint64) {
	if row < f.row {
		f.row, f.near, f.end = row, false, 0
	}
}

// checkFloor reports whether the floor was valid during the read that has just ended, and drops it if not.
func (s *tableDriver) checkFloor(ctx context.Context) (bool, error) {
	f, l := &s.floor, s.layout()
	if f.row == 0 {
		return true, nil
	}
	table := position.Table{Name: l.table, ID: col(l.cols.ID), EventID: "COALESCE(" + l.tag(col) + ", " + l.eventID() + ")", Pending: l.plan.line}
	switch holds, err := f.anchor.Holds(ctx, s.db, table); {
	case err != nil:
		return false, err
	case !holds:
		s.forgetFloor()
		return false, nil
	case f.row > f.anchored:
		from := max(f.anchored, f.row-min(f.row, position.AnchorReach))
		if err := f.anchor.Move(ctx, s.db, table, l.digits(from), l.digits(f.row)); err != nil {
			return false, err
		}
		f.anchored = f.row
	}
	return true, nil
}

// Rescan makes the following calls of Fetch start at the oldest pending row. It must not run during a Fetch.
func (s *tableDriver) Rescan(context.Context) error {
	s.forgetFloor()
	return nil
}

func (s *tableDriver) forgetFloor() {
	s.floor, s.judgedFrom = floor{}, 0
}

// lowerFloor goes to what may have been handed back. The relay names the keys that have reopened. Of rows without a key it
// says only that they are not busy any more.
func (s *tableDriver) lowerFloor(r *read) error {
	for _, b := range r.fetch.Reopened {
		n, err := s.layout().rowNumber(b.Head)
		if err != nil {
			return err
		}
		s.floor.lower(n - min(n, lateIDs))
	}
	s.keyless = slices.DeleteFunc(s.keyless, func(n uint64) bool {
		_, busy := slices.BinarySearch(r.busy, n)
		if !busy {
			s.floor.lower(n - 1)
		}
		return !busy
	})
	return nil
}

// aim says which new rows the next statement looks at: those above r.start, up to r.end unless that is 0.
func (s *tableDriver) aim(ctx context.Context, r *read) error {
	f := &s.floor
	r.start, r.end, r.below = f.row, 0, f.row > 0 && !time.Now().Before(f.next)
	switch {
	case r.below:
		r.start = f.below
	case f.near:
		r.start -= min(r.start, lateIDs)
		return nil
	case f.end > 0:
		r.start, r.end = r.start-min(r.start, lateIDs), f.end
		return nil
	}
	end, err := s.ahead(ctx, r)
	switch {
	case err != nil:
		return err
	case end == 0 && r.start == 0: // there are few at all
		*f, r.below = floor{near: true}, false
	case r.below && (end == 0 || end > f.row):
		r.end = f.row
	case end == 0:
		f.near = true
		r.start -= min(r.start, lateIDs)
	default:
		r.end = end
	}
	return nil
}

// ahead is the last of the next floorRows new rows above r.start that are not busy, 0 when there are fewer. The index
// alone answers.
func (s *tableDriver) ahead(ctx context.Context, r *read) (uint64, error) {
	l := s.layout()
	id := col(l.cols.ID)
	where := fmt.Sprintf("%s AND %s > %s", l.plan.line, id, l.digits(r.start))
	if len(r.busy) > 0 {
		where += " AND " + l.notIn(r.busy)
	}
	last, err := l.numbers(ctx, s.db, fmt.Sprintf("SELECT %[1]s FROM %[2]s%[3]s WHERE %[4]s ORDER BY %[1]s LIMIT 1 OFFSET %[5]d",
		id, l.table, l.plan.freshIndex, where, floorRows-1))
	if err != nil || len(last) == 0 {
		return 0, err
	}
	return last[0], nil
}

// walked notes what became of a read that was aimed.
func (f *floor) walked(r *read, found bool, took time.Duration) {
	switch {
	case r.end == 0:
		f.near = f.near && took < floorCost
		return
	case !r.below && found:
		f.end = r.end
		return
	case !r.below && f.end > 0: // what was found is busy now
		f.end = 0
		return
	case !r.below:
		f.row = r.end
	case !found && r.end < f.row:
		f.below = r.end
	case !found:
		f.below = 0 // the next look begins anew
	}
	f.next = time.Now().Add(max(floorPause, floorShare*took))
}
