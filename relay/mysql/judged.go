package mysql

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay"
)

const (
	// maxJudged bounds the rows in doubt that one Fetch tells of; what is left comes with the next one.
	maxJudged = 5_000
	// lateIDs is how many ids are looked at below the oldest new row, for transactions that drew theirs before and
	// commit later.
	lateIDs = 10_000
)

// judged finds rows that block their key and that the relay does not know of: another one has judged them, which had
// lost the lane and did not know it yet. It is asked after the events were read and before they are returned: what
// blocks a key by then was sent before them, or is seen here.
//
// Whoever was judged since the last look was NEW then, so only rows from the oldest new one of that look on are asked
// for, and what died long ago costs nothing. Rows that were seen and not told keep that mark down.
func (s *tableDriver) judged(ctx context.Context, r *read, taken []found) ([]relay.Doubt, error) {
	l := s.layout()
	if len(taken) == 0 || r.fetch.HeadsOnly || l.cols.Status == "" || l.key == "NULL" {
		return nil, nil
	}
	rows, err := s.db.QueryContext(ctx, s.judgedSQL())
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	next := s.judgedFrom
	var seen []doubt
	for rows.Next() {
		var d doubt
		var id, key sql.NullString
		if err := rows.Scan(&d.State, &id, &key); err != nil {
			return nil, err
		}
		if !id.Valid { // the table is empty
			continue
		}
		d.Row, d.Key = relay.RowID(id.String), key.String
		if d.number, err = l.rowNumber(d.Row); err != nil {
			return nil, err
		}
		if d.State == relay.StateNew {
			next = d.number - min(d.number, lateIDs)
		} else {
			seen = append(seen, d)
		}
	}
	if err := rows.Err(); err != nil {
		return nil, err
	}
	var ds []relay.Doubt
	ds, s.judgedFrom = r.unknown(l, seen, taken, next)
	return ds, nil
}

// doubt is a row in doubt with its place in the order of ids.
type doubt struct {
	relay.Doubt
	number uint64
}

// unknown leaves out what the relay knows, or is about to learn. next comes down to the first row that is neither told
// nor the head of its key.
func (r *read) unknown(l *layout, seen []doubt, taken []found, next uint64) (ds []relay.Doubt, from uint64) {
	if len(seen) == 0 {
		return nil, next
	}
	heads := make(map[string]relay.RowID, len(r.fetch.Blocked))
	for _, b := range r.fetch.Blocked {
		heads[b.Key] = b.Head
	}
	for _, d := range seen {
		head, shut := heads[d.Key]
		if shut {
			if n, err := l.rowNumber(head); err == nil && n == d.number {
				continue
			}
		}
		_, busy := slices.BinarySearch(r.busy, d.number)
		_, comes := slices.BinarySearchFunc(taken, d.number, func(f found, n uint64) int { return cmp.Compare(f.number, n) })
		if shut || busy || comes || len(ds) == maxJudged {
			next = min(next, d.number)
			continue
		}
		ds = append(ds, d.Doubt)
	}
	return ds, next
}

// judgedSQL asks in one snapshot, so that nobody is judged between its parts. The first is where the next look begins,
// where an index tells.
func (s *tableDriver) judgedSQL() string {
	l := s.layout()
	id := col(l.cols.ID)
	var parts []string
	if !l.plan.sorted {
		parts = append(parts, fmt.Sprintf("SELECT '%[1]s', COALESCE((SELECT %[2]s FROM %[3]s%[4]s WHERE %[5]s ORDER BY %[2]s LIMIT 1), (SELECT MAX(%[2]s) FROM %[3]s)), NULL",
			relay.StateNew, id, l.table, l.plan.freshIndex, l.plan.line))
	}
	for _, b := range l.is.BlockingStates {
		where := b.Condition
		if b.State != relay.StateSending { // Claims are few at any time, and a row of any age may be claimed.
			where += fmt.Sprintf(" AND %s >= %s", id, l.digits(s.judgedFrom))
		}
		parts = append(parts, fmt.Sprintf("SELECT '%s', %s, %s FROM %s%s WHERE %s AND %s IS NOT NULL%s", b.State, id, l.key, l.table, l.plan.statusIndex, where, l.key, l.inLanes()))
	}
	return "(" + strings.Join(parts, ") UNION ALL (") + ")"
}
