package scan

import (
	"context"
	"database/sql"
	"fmt"
	"slices"

	"github.com/postrider/postrider/relay/internal/event"
)

// Lock is Fetch for relays that compete for rows, on a database with FOR UPDATE SKIP LOCKED. It locks the events that it
// returns. eventID is the SQL for a row's event id, and stamp is the database's time as Table.Columns gives it.
func (s *Scanner) Lock(ctx context.Context, tx *sql.Tx, t *Table, eventID string, f event.Fetch) (got event.Fetched, stamp string, err error) {
	r, err := s.begin(t, f)
	if err != nil {
		return got, "", err
	}
	var due []row
	valid, err := s.readParts(ctx, tx, r, func(parts []part) (err error) {
		due, err = r.listDue(ctx, tx, parts, eventID)
		for n := 0; err == nil && len(due) > 0 && n < len(parts); n++ {
			err = s.collect(ctx, tx, r, r.selectEvents(n, parts[n])+" FOR UPDATE SKIP LOCKED", parts)
		}
		return err
	})
	if !valid || len(due) == 0 {
		return event.Fetched{More: !valid}, "", err
	}
	r.dropBehindLocked(due)
	batch, more := s.batch(r)
	if len(batch) > 0 {
		stamp = batch[len(batch)-1].stamp
	}
	return event.Fetched{Events: events(batch), More: more}, stamp, nil
}

// listDue reads the due rows without locks or payloads, since SKIP LOCKED does not say what it skips.
func (r *read) listDue(ctx context.Context, tx *sql.Tx, parts []part, eventID string) (due []row, err error) {
	selects, counts := make([]string, len(parts)), make([]int, len(parts))
	for n, p := range parts {
		selects[n] = r.selectFirst(fmt.Sprintf("%d, %s, COALESCE(%s, ''), %s", n, r.ID, eventID, r.Key), p)
	}
	rows, err := tx.QueryContext(ctx, r.union(selects))
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var next row
		if err := rows.Scan(&next.part, (*string)(&next.event.Row), &next.event.ID, &next.event.Key); err != nil {
			return nil, err
		}
		if next.number, err = r.IDs.Number(next.event.Row); err != nil {
			return nil, err
		}
		if counts[next.part]++; counts[next.part] == r.pageOf(parts[next.part]) {
			r.endPart(parts[next.part], next.number)
		}
		due = append(due, next)
	}
	return due, rows.Err()
}

// dropBehindLocked sets aside the due rows that someone else has locked, and drops the later rows of their keys.
func (r *read) dropBehindLocked(due []row) {
	ours := make(map[uint64]bool, len(r.rows))
	for i := range r.rows {
		ours[r.rows[i].number] = true
	}
	due = slices.DeleteFunc(due, func(d row) bool { return ours[d.number] || d.number > r.horizon })
	if len(due) == 0 {
		return
	}
	locked, free := map[event.RowID]bool{}, map[event.RowID]bool{}
	for i := range due {
		locked[due[i].event.Row] = true
	}
	all := slices.Concat(due, r.rows)
	slices.SortFunc(all, byNumber)
	for _, e := range r.Layout.Claims.Skip(events(all), locked, event.ErrLocked) {
		free[e.Row] = true
	}
	r.rows = slices.DeleteFunc(r.rows, func(next row) bool { return !free[next.event.Row] })
}

// Claimed adds events to a result once their claim is written.
func Claimed(got *event.Fetched, evs []*event.Event, token string) {
	for _, e := range evs {
		if e.State == event.StateSending {
			got.Reclaimed++
		}
		e.State, e.Claim = event.StateSending, token
	}
	got.Events = append(got.Events, evs...)
}
