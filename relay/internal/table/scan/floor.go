package scan

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/db"
	"github.com/postrider/postrider/relay/internal/db/position"
)

const (
	// windowRows is how many new rows one statement may have to step over.
	windowRows = 10_000
	// slowRead is the duration that suggests that a read has stepped over more.
	slowRead = 200 * time.Millisecond
	// A periodic check gets one part in checkShare of the time, and pauses for at least checkPause.
	checkShare = 20
	checkPause = time.Second
)

// Pause returns how long to wait before repeating a periodic check that took so long.
func Pause(took time.Duration) time.Duration { return max(checkPause, checkShare*took) }

// floor keeps reads short while the oldest new rows all belong to blocked keys or to other relays' lanes. A busy key that
// waits for an operator may have a million rows in front of everyone else's.
//
// While many rows may lie ahead, a statement reads only a window of them. If it finds nothing, the floor rises to the
// window's end. So no statement is long, and one that fails loses little. Events come only from a statement that starts
// Table.LateIDs below the floor. A transaction that took its id earlier may have committed meanwhile, and its event must
// go before the next one of its key.
//
// The floor is only a hint. A slow sweep below it finds the rows that committed even later, or became due in other ways.
// These are not lost, but later events of their keys may have overtaken them.
type floor struct {
	row  uint64 // reads start above it; 0 for the whole table
	near bool   // few new rows are above it, so a read needs no window
	end  uint64 // of the last window, if that had events

	swept     uint64 // how far the sweep has come
	nextSweep time.Time

	anchor   position.Anchor // a row near the floor, which shows if the table is replaced
	anchored uint64          // the anchor's row
}

// window is the range of new rows that one statement reads: above start, and up to end unless that is 0.
type window struct {
	start, end uint64
	sweep      bool // it is below the floor
	probe      bool // it leaves out late commits, so it may only raise the floor
}

func minus(row, distance uint64) uint64 { return row - min(row, distance) }

func (f *floor) lower(row uint64) {
	if row < f.row {
		f.row, f.near, f.end = row, false, 0
	}
}

// lowerFloor goes back to the rows that the relay may have handed back unsent.
func (s *Scanner) lowerFloor(r *read) error {
	for _, b := range r.fetch.Reopened {
		head, err := r.IDs.Number(b.Head)
		if err != nil {
			return err
		}
		s.floor.lower(minus(head, max(r.LateIDs, 1)))
	}
	s.keyless = slices.DeleteFunc(s.keyless, func(n uint64) bool {
		_, busy := slices.BinarySearch(r.busy, n)
		if !busy {
			s.floor.lower(minus(n, 1))
		}
		return !busy
	})
	return nil
}

func (s *Scanner) nextWindow(ctx context.Context, db DB, r *read) (window, error) {
	f := &s.floor
	w := window{start: f.row}
	if f.row > 0 && !s.now().Before(f.nextSweep) {
		w = window{start: f.swept, sweep: true}
	} else if f.near {
		return window{start: minus(f.row, r.LateIDs)}, nil
	} else if f.end > 0 {
		return window{start: minus(f.row, r.LateIDs), end: f.end}, nil
	}
	end, full, err := r.windowEnd(ctx, db, w.start)
	switch few := !full; {
	case err != nil:
		return w, err
	case few && w.start == 0:
		*f, w = floor{near: true}, window{}
	case w.sweep && (few || end > f.row):
		w.end = f.row
	case few:
		f.near, w.start = true, minus(f.row, r.LateIDs)
	default:
		w.end, w.probe = end, !w.sweep && w.start > 0 && r.LateIDs > 0
	}
	return w, nil
}

// windowEnd returns the last row of a window, if there are enough new rows above start to fill one. It reads only the index.
func (r *read) windowEnd(ctx context.Context, q DB, start uint64) (end uint64, full bool, err error) {
	last, err := db.RowIDs(ctx, q, fmt.Sprintf("SELECT %[1]s FROM %[2]s WHERE %[3]s AND %[1]s > %[4]s%[5]s ORDER BY %[1]s LIMIT 1 OFFSET %[6]d",
		r.ID, r.New.From, r.Backlog, r.IDs.Literal(start), r.notBusy(), windowRows-1))
	if err != nil || len(last) == 0 {
		return 0, false, err
	}
	end, err = r.IDs.Number(last[0])
	return end, true, err
}

// advance records whether a window had new rows that the relay can send.
func (f *floor) advance(w window, found bool, now time.Time, took time.Duration) {
	switch {
	case w.end == 0:
		f.near = f.near && took < slowRead
		return
	case !w.sweep && found:
		f.end = w.end
		return
	case !w.sweep && f.end > 0: // Its events are busy now. The next window may reach further.
		f.end = 0
		return
	case !w.sweep:
		f.row = w.end
	case found:
		f.lower(w.start)
	case w.end < f.row:
		f.swept = w.end
	default:
		f.swept = 0
	}
	f.nextSweep = now.Add(Pause(took))
}

// checkAnchor reports whether the floor was valid during the read that has just ended, and drops it if not.
func (s *Scanner) checkAnchor(ctx context.Context, db DB, t *Table) (bool, error) {
	f := &s.floor
	if f.row == 0 {
		return true, nil
	}
	switch holds, err := f.anchor.Holds(ctx, db, t.Table); {
	case err != nil:
		return false, err
	case !holds:
		return false, s.Rescan(ctx)
	case f.row > f.anchored:
		from := max(f.anchored, minus(f.row, position.AnchorReach))
		if err := f.anchor.Move(ctx, db, t.Table, t.IDs.Literal(from), t.IDs.Literal(f.row)); err != nil {
			return false, err
		}
		f.anchored = f.row
	}
	return true, nil
}
