package mysql

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/relay"
	backend "github.com/postrider/postrider/relay/internal/db"
)

// part is one of the questions of a Fetch: abandoned rows, retries that are due, new rows.
type part struct {
	where  string // what makes it due
	filter string // what is busy or blocked
	index  string
	sort   bool // the index does not give the rows in order
}

// parts are abandoned rows first, where there are claims, and new rows last.
func (s *tableDriver) parts(r *read) []part {
	l, p := s.layout(), &s.layout().plan
	var parts []part
	if l.is.HasClaims {
		parts = append(parts, part{where: l.is.Abandoned, filter: r.tried,
			index: p.statusIndex, sort: true})
	}
	if p.retry != "" {
		parts = append(parts, part{where: p.retry, filter: r.tried, index: p.retryIndex, sort: true})
	}
	if r.untimed && p.untimed != "" {
		parts = append(parts, part{where: p.untimed, filter: r.tried, index: p.statusIndex, sort: true})
	}
	if r.end > 0 { // new rows beyond it are not read yet, and later rows of their keys must not overtake them
		within := fmt.Sprintf("%s <= %s OR %s IS NULL", col(l.cols.ID), l.digits(r.end), l.key)
		if len(r.fetch.Blocked) > 0 {
			within += fmt.Sprintf(" OR %s IN (%s)", col(l.cols.ID), s.keys.heads)
		}
		for i := range parts {
			parts[i].filter += " AND (" + within + ")"
		}
	}
	fresh := part{where: p.fresh, filter: r.fresh, index: p.freshIndex, sort: p.sorted}
	if r.start > 0 || r.end > 0 {
		fresh.where += " AND " + s.window(r)
	}
	parts = append(parts, fresh)
	if r.fetch.HeadsOnly {
		for i := range parts {
			parts[i].index, parts[i].sort = l.force(l.uniqueIndex()), false
		}
	}
	return parts
}

// window is the condition for what aim has chosen. Where failed rows come among the new ones, the heads of blocked keys
// are due wherever they are.
func (s *tableDriver) window(r *read) string {
	l := s.layout()
	id := col(l.cols.ID)
	where := fmt.Sprintf("%s > %s", id, l.digits(r.start))
	if r.start == 0 { // the lowest possible id is a row too
		where = "TRUE"
	}
	if r.end > 0 {
		where += fmt.Sprintf(" AND %s <= %s", id, l.digits(r.end))
	}
	if l.plan.retry == "" && len(r.fetch.Blocked) > 0 {
		where = fmt.Sprintf("(%s OR %s IN (%s))", where, id, s.keys.heads)
	}
	return where
}

// sql asks for a part's rows in the order of their ids. Where they must be sorted, only their ids are,
// without locks, and the rows are then read by id.
func (s *tableDriver) sql(n int, p part, r *read, lock string) string {
	l := s.layout()
	id := col(l.cols.ID)
	if !p.sort {
		return fmt.Sprintf("SELECT %d, %s FROM %s%s WHERE %s%s ORDER BY %s LIMIT %d%s",
			n, l.eventColumns(true), l.table, p.index, p.where, p.filter, id, r.page, lock)
	}
	ids := fmt.Sprintf("SELECT %s AS postrider_n FROM %s%s WHERE %s%s ORDER BY %s LIMIT %d", id, l.table, p.index,
		p.where, p.filter, id, r.page)
	return fmt.Sprintf("SELECT %d, %s FROM (%s) d STRAIGHT_JOIN %s t%s ON t.%s = d.postrider_n WHERE %s ORDER BY d.postrider_n LIMIT %d%s",
		n, l.eventColumns(true), ids, l.table, l.force(l.uniqueIndex()), id, p.where, r.page, lock)
}

// readRows returns what is due. Where many new rows may not be this relay's to send, it looks at them step by step, and
// after some time says that there is more.
func (s *tableDriver) readRows(ctx context.Context, r *read) (relay.Fetched, error) {
	for {
		if err := s.readParts(ctx, r); err != nil {
			return relay.Fetched{}, err
		}
		if len(r.rows) > 0 || r.end == 0 || !r.below && time.Since(r.began) > floorCost {
			break
		}
	}
	if valid, err := s.checkFloor(ctx); !valid {
		return relay.Fetched{More: true}, err
	}
	taken, more := s.fit(r)
	got := relay.Fetched{More: more || r.end > 0}
	var err error
	if got.Doubts, err = s.judged(ctx, r, taken); err != nil {
		return relay.Fetched{}, err
	}
	for i := range taken {
		f := &taken[i]
		got.Events = append(got.Events, &f.event)
		if f.event.Key == nil {
			s.keyless = append(s.keyless, f.number)
		}
	}
	return got, nil
}

// readParts asks all parts in one statement.
func (s *tableDriver) readParts(ctx context.Context, r *read) error {
	if !r.fetch.HeadsOnly {
		if err := s.aim(ctx, r); err != nil {
			return err
		}
	}
	began := time.Now()
	var selects []string
	for n, p := range s.parts(r) {
		selects = append(selects, s.sql(n, p, r, ""))
	}
	query := selects[0]
	if len(selects) > 1 {
		query = "(" + strings.Join(selects, ") UNION ALL (") + ")"
	}
	if err := s.collect(ctx, s.db, query, r); err != nil {
		return err
	}
	fresh := slices.ContainsFunc(r.rows, func(f found) bool { return f.part == len(selects)-1 && f.number > r.start })
	s.floor.walked(r, fresh, time.Since(began))
	if fresh && r.end > 0 && !r.below && r.start > 0 && r.start == s.floor.row {
		r.rows, r.horizon = nil, math.MaxUint64 // the next read has them, and what committed late below
	}
	return nil
}

// found is a row as read, before it is known whether it fits.
type found struct {
	part    int // which of parts gave it
	number  uint64
	event   relay.Event
	dropped bool   // read, too much for this Fetch, and let go
	stamp   string // the database's now, as the claim column keeps it
}

// collect reads rows. Each part keeps at most the bytes of a Fetch: what lies behind cannot be among
// the first rows of all parts together, so its payload is let go at once.
func (s *tableDriver) collect(ctx context.Context, q backend.Queryer, query string, r *read) error {
	rows, err := q.QueryContext(ctx, query)
	if err != nil {
		return err
	}
	defer rows.Close()
	row := newEventRow()
	var bytes, all int64
	count, part := 0, -1
	for rows.Next() {
		if err := rows.Scan(row.dest...); err != nil {
			return err
		}
		f, err := row.found(s.layout())
		if err != nil {
			return err
		}
		if row.part != part {
			part, count, bytes = row.part, 0, 0
		}
		if held, ok := r.parked[f.event.Row]; ok {
			f.event.State, f.event.RetryCount = relay.StateFailed, max(f.event.RetryCount, held.Attempts)
		}
		size := f.event.Size()
		count, bytes, all = count+1, bytes+size, all+size
		if r.fetch.MaxBytes > 0 && bytes > r.fetch.MaxBytes && count > 1 && f.number != s.cut.row {
			f.event.Payload, f.dropped = nil, true
		}
		if count == r.page {
			r.horizon = min(r.horizon, f.number)
		}
		r.rows = append(r.rows, f)
	}
	s.learn(all, len(r.rows))
	return rows.Err()
}

// learn keeps an average of how large events are, by which the next reads ask for as many as fit.
func (s *tableDriver) learn(bytes int64, rows int) {
	if rows == 0 {
		return
	}
	mean := float64(bytes) / float64(rows)
	if s.bytes == 0 {
		s.bytes = mean
	}
	s.bytes += (mean - s.bytes) / 2
}

// fit takes the first rows that are within the limits: at least one, and none behind one left out.
func (s *tableDriver) fit(r *read) (taken []found, more bool) {
	slices.SortFunc(r.rows, func(a, b found) int {
		if a.number < b.number {
			return -1
		}
		return 1
	})
	more = r.horizon < math.MaxUint64
	var bytes int64
	left := uint64(0)
	for i := range r.rows {
		f := &r.rows[i]
		bytes += f.event.Size()
		if i > 0 && (f.dropped || r.fetch.MaxBytes > 0 && bytes > r.fetch.MaxBytes) {
			left = f.number
		}
		if i == r.limit || f.number > r.horizon || left != 0 {
			more = true
			break
		}
		taken = append(taken, *f)
	}
	if left != 0 && left == s.cut.row {
		if f, ok := r.alone(left); ok {
			taken = []found{f}
		}
	}
	if left == 0 && r.horizon < math.MaxUint64 {
		s.cut.missed = s.cut.row != 0 // it is perhaps behind what was read
	} else {
		s.cut = cut{row: left, page: r.page}
	}
	return taken, more
}

// alone gives a row that was left out for its size twice running. Smaller rows that are due again and
// again must not keep it away; earlier rows of its own key may.
func (r *read) alone(number uint64) (found, bool) {
	i := slices.IndexFunc(r.rows, func(f found) bool { return f.number == number })
	f := r.rows[i]
	if f.dropped {
		return f, false
	}
	for _, earlier := range r.rows[:i] {
		if f.event.Key != nil && earlier.event.Key != nil && *earlier.event.Key == *f.event.Key {
			return f, false
		}
	}
	return f, true
}
