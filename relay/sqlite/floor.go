package sqlite

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/db/position"
)

// floor keeps reads short while the oldest new rows all belong to blocked keys or to other relays' lanes: a hot key
// that waits for a person may have a million rows in front of everyone else's. It remembers a row below which the
// last whole scan saw nothing but such rows, and lets scans begin there for a while. It decides
// nothing for good: whole scans go on, at a pace that their cost allows, and find what committed late.
type floor struct {
	row   int64 // scans begin above; 0 for the beginning
	until time.Time

	anchor   position.Anchor
	anchored int64 // its row
}

const (
	// floorRows is how many such rows in front make it worthwhile.
	floorRows = 10_000
	// floorShare of the time may go to whole scans, floorPause at least lies between them.
	floorShare = 20
	floorPause = time.Second
)

// pickAboveFloor is pick with a floor that is valid in the transaction's snapshot.
func (s *tableDriver) pickAboveFloor(ctx context.Context, tx *sql.Tx, p *picker, fetch relay.Fetch) error {
	f, l := &s.floor, s.layout()
	table := position.Table{Name: l.table, ID: "rowid", EventID: "coalesce(" + l.tag("") + ", " + l.eventID + ")", Pending: l.is.Unsettled}
	if f.row == 0 {
		*f = floor{}
	} else if holds, err := f.anchor.Holds(ctx, tx, table); err != nil {
		return err
	} else if !holds {
		s.forgetFloor()
	}
	if err := s.pick(ctx, tx, p, fetch); err != nil || f.row <= f.anchored {
		return err
	}
	if err := f.anchor.Move(ctx, tx, table, fmt.Sprint(max(f.anchored, f.row-position.AnchorReach)), fmt.Sprint(f.row)); err != nil {
		return err
	}
	f.anchored = f.row
	return nil
}

// Rescan makes the following calls of Fetch start at the oldest pending row. It must not run during a Fetch.
func (s *tableDriver) Rescan(context.Context) error {
	s.forgetFloor()
	return nil
}

func (s *tableDriver) forgetFloor() {
	s.floor, s.judgedFrom = floor{}, 0
}

// start says where a scan begins. Reopened keys have rows below, so the floor goes.
func (f *floor) start(reopened bool, now time.Time) int64 {
	if reopened || !now.Before(f.until) {
		f.row = 0
	}
	return f.row
}

// walked notes a scan from start that passed n such rows, the last of them row, before any other.
func (f *floor) walked(start int64, n int, row int64, began, ended time.Time) {
	if n < floorRows {
		return
	}
	f.row = row
	if start == 0 {
		f.until = ended.Add(max(floorPause, floorShare*ended.Sub(began)))
	}
}
