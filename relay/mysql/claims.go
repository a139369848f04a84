package mysql

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/db/markerr"
)

// claimRows locks the due rows and writes SENDING and the time of the claim, which is its token.
func (s *tableDriver) claimRows(ctx context.Context, tx *sql.Tx, r *read) (relay.Fetched, error) {
	due, err := s.peek(ctx, tx, r)
	if err != nil || len(due) == 0 {
		return relay.Fetched{}, err
	}
	for n, p := range s.parts(r) {
		if err := s.collect(ctx, tx, s.sql(n, p, r, " FOR UPDATE SKIP LOCKED"), r); err != nil {
			return relay.Fetched{}, err
		}
	}
	s.skipLocked(r, due)
	taken, more := s.fit(r)
	got := relay.Fetched{More: more}
	if len(taken) == 0 {
		return got, nil
	}
	l, token := s.layout(), taken[len(taken)-1].stamp
	evs, rows := make([]*relay.Event, len(taken)), make(map[relay.RowID]*found, len(taken))
	for i := range taken {
		evs[i], rows[taken[i].event.Row] = &taken[i].event, &taken[i]
	}
	sets := l.keepTimes(col(l.cols.Status) + " = " + l.is.Values.Sending + ", " + col(l.claimColumn()) + " = " + quote(token))
	err = s.layout().Claims.Claim(evs, func(part []*relay.Event) error {
		numbers := make([]uint64, len(part))
		for i, e := range part {
			numbers[i] = rows[e.Row].number
		}
		_, err := tx.ExecContext(ctx, fmt.Sprintf("UPDATE %s%s SET %s WHERE %s IN (%s)", l.table, l.force(l.uniqueIndex()), sets, col(l.cols.ID), l.list(numbers)))
		// The outbox was just read, so a missing table or column is a trigger's.
		if code := number(err); slices.Contains(rejections, code) || code == errNoTable || code == errNoColumn || signaled(err) {
			return &markerr.RejectedError{Err: err}
		} else if err != nil {
			return err
		}
		for _, e := range part {
			e.State, e.Claim = relay.StateSending, token
			if rows[e.Row].part == 0 {
				got.Reclaimed++
			}
		}
		got.Events = append(got.Events, part...)
		return nil
	})
	return got, err
}

// peek lists due rows without locks or payloads, since SKIP LOCKED does not say what it skips.
func (s *tableDriver) peek(ctx context.Context, tx *sql.Tx, r *read) (due []found, err error) {
	l := s.layout()
	var selects []string
	for n, p := range s.parts(r) {
		selects = append(selects, fmt.Sprintf("(SELECT %d, %s, COALESCE(%s, ''), %s FROM %s%s WHERE %s%s ORDER BY %[2]s LIMIT %[9]d)",
			n, col(l.cols.ID), l.eventID(), l.key, l.table, p.index, p.where, p.filter, r.page))
	}
	rows, err := tx.QueryContext(ctx, strings.Join(selects, " UNION ALL "))
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	counts := make([]int, len(selects))
	for rows.Next() {
		var f found
		var id string
		if err := rows.Scan(&f.part, &id, &f.event.ID, &f.event.Key); err != nil {
			return nil, err
		}
		f.event.Row = relay.RowID(id)
		if f.number, err = l.rowNumber(f.event.Row); err != nil {
			return nil, err
		}
		if counts[f.part]++; counts[f.part] == r.page {
			r.horizon = min(r.horizon, f.number)
		}
		due = append(due, f)
	}
	return due, rows.Err()
}

// skipLocked sets aside the due rows that could not be locked, and drops the later rows of their keys.
func (s *tableDriver) skipLocked(r *read, due []found) {
	ours := make(map[uint64]bool, len(r.rows))
	for i := range r.rows {
		ours[r.rows[i].number] = true
	}
	due = slices.DeleteFunc(due, func(f found) bool { return ours[f.number] || f.number > r.horizon })
	if len(due) == 0 {
		return
	}
	all := slices.Concat(due, r.rows)
	slices.SortFunc(all, func(a, b found) int { return cmp.Compare(a.number, b.number) })
	evs, locked, free := make([]*relay.Event, len(all)), map[relay.RowID]bool{}, map[relay.RowID]bool{}
	for i := range all {
		evs[i], locked[all[i].event.Row] = &all[i].event, !ours[all[i].number]
	}
	for _, e := range s.layout().Claims.Skip(evs, locked, markerr.ErrLocked) {
		free[e.Row] = true
	}
	r.rows = slices.DeleteFunc(r.rows, func(f found) bool { return !free[f.event.Row] })
}
