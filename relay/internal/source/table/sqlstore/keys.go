package sqlstore

import (
	"cmp"
	"context"
	"fmt"

	"github.com/postrider/postrider/relay/internal/event"
)

// BacklogByKey counts new rows by key. It reads a bounded part of the backlog, and reports whether that was all of it.
func (a *Admin) BacklogByKey(ctx context.Context) (keys map[string]int64, complete bool, err error) {
	l, err := a.listing(ctx, event.Filter{States: []event.State{event.StateNew}}, "TRUE")
	if err != nil {
		return nil, false, err
	}
	if l.from, complete = a.newSource(ctx, maxCounted), true; a.NewSource == "" {
		size, err := a.Query(ctx, "SELECT count(*) FROM "+l.from)
		if err != nil {
			return nil, false, err
		}
		complete = size[0].Int(0) < maxCounted*WindowFactor
	}
	keys, rows, err := a.layout().CountKeys(ctx, l.first(maxCounted))
	return keys, complete && rows < maxCounted, err
}

// BacklogOfKey returns the first new rows of a key. Unlike List it reads only the part of the backlog that BacklogByKey
// does, because no index serves a key.
func (a *Admin) BacklogOfKey(ctx context.Context, key string, limit int) (rows []event.EventRow, err error) {
	l, err := a.listing(ctx, event.Filter{Key: key, States: []event.State{event.StateNew}, Limit: limit}, "TRUE")
	if err != nil {
		return nil, err
	}
	l.from = a.newSource(ctx, maxCounted)
	_, err = a.batches(ctx, l, func(ids []string) (int64, error) {
		return int64(len(ids)), a.read(ctx, ids, "TRUE", false, func(row *event.EventRow) error {
			rows = append(rows, *row)
			return nil
		})
	})
	return rows, during("list waiting events", err)
}

// blocking lists the rows that can block a key, and those in other states.
func (a *Admin) blocking(ctx context.Context, others ...event.State) (listing, error) {
	states := append(others, event.StateFailed)
	if !a.SkipDead {
		states = append(states, event.StateDead)
	}
	return a.listing(ctx, event.Filter{States: states}, "TRUE")
}

// blockedKeys reads up to limit of those rows.
func (a *Admin) blockedKeys(ctx context.Context, limit int, others ...event.State) (keys map[string]int64, rows int, err error) {
	l, err := a.blocking(ctx, others...)
	if err != nil {
		return nil, 0, err
	}
	return a.layout().CountKeys(ctx, l.first(limit))
}

// CountBlocking counts the rows that can block a key, up to bound.
func (a *Admin) CountBlocking(ctx context.Context, bound int) (int, error) {
	l, err := a.blocking(ctx)
	if err != nil {
		return 0, err
	}
	ids, err := a.ids(ctx, l.first(bound))
	return len(ids), err
}

// first is the text after FROM for any n rows of a listing that has no arguments.
func (l listing) first(n int) string { return fmt.Sprintf("%s WHERE %s LIMIT %d", l.from, l.where, n) }

// NextDue returns the first new event that a relay could send now, without its payload. It returns nil if there is none
// among a bounded number of rows.
func (a *Admin) NextDue(ctx context.Context) (next *event.EventRow, err error) {
	l, err := a.listing(ctx, event.Filter{States: []event.State{StateDue}, Limit: 1}, "TRUE")
	if err != nil {
		return nil, err
	}
	if a.DueSource != nil {
		l.from = a.DueSource(maxCounted)
	} else {
		l.from = a.newSource(ctx, maxCounted)
	}
	var blocked map[string]int64
	visited := 0
	err = a.candidates(ctx, l, func(ids []string) (err error) {
		if blocked == nil {
			var rows int
			if blocked, rows, err = a.blockedKeys(ctx, maxCounted, event.StateSending); err != nil || rows == maxCounted {
				return cmp.Or(err, errEnough)
			}
		}
		return a.read(ctx, ids, a.is(StateDue), false, func(row *event.EventRow) error {
			switch visited++; {
			case visited > maxCounted:
				return errEnough
			case row.Key != nil && (blocked[*row.Key] > 0 || NotDue(row)): // the latter has failed at no cost, or is dated ahead
				blocked[*row.Key]++
			case !NotDue(row):
				next = row
				return errEnough
			}
			return nil
		})
	})
	return next, during("find the next event", err)
}
