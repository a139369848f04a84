package sqlite

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/postrider/postrider/relay"
)

// maxJudged bounds the rows in doubt that one Fetch tells of; what is left comes with the next one.
const maxJudged = 5_000

// judged finds rows that block their key and that the relay does not know of: another one has judged them, which had
// lost the lane and did not know it yet. It is asked in the snapshot of the events that are about to be returned.
//
// Whoever was judged since the last look was NEW then, so only rows from the oldest new one of that look on are asked
// for, and what died long ago costs nothing. Rows that were seen and not told keep that mark down.
func (s *tableDriver) judged(ctx context.Context, tx *sql.Tx, p *picker) (ds []relay.Doubt, from int64, err error) {
	l, from := s.layout(), s.judgedFrom
	if l.claim == relay.ClaimRows || l.cols.Status == "" || p.headsOnly || len(p.ids) == 0 {
		return nil, from, nil
	}
	next := from
	if l.own || l.timed() && l.fresh != l.table { // else no index need be there, or new rows may have a time
		row := tx.QueryRowContext(ctx, fmt.Sprintf(
			"SELECT coalesce((SELECT rowid FROM %s WHERE %s ORDER BY rowid LIMIT 1), (SELECT max(rowid) FROM %s), 0)", l.fresh, l.freshWhere(), l.table))
		if err := row.Scan(&next); err != nil {
			return nil, from, err
		}
	}
	for _, b := range l.is.BlockingStates {
		where := l.alive(b.Condition)
		if b.State == relay.StateDead {
			if where = b.Condition; l.own { // In its retry index, the time tells dead rows from the others.
				where += " AND " + col(l.cols.NextRetryAt) + " = " + lit(never)
			}
		}
		if from != 0 && b.State != relay.StateSending { // a row of any age may be claimed
			where += fmt.Sprintf(" AND rowid >= %d", from)
		}
		rows, err := tx.QueryContext(ctx, fmt.Sprintf("SELECT rowid, %s FROM %s WHERE %s AND %s IS NOT NULL%s",
			l.key, l.rest, where, l.key, s.layout().inLanes()))
		if err != nil {
			return nil, from, err
		}
		if ds, next, err = p.unknown(rows, b.State, ds, next); err != nil {
			return nil, from, err
		}
	}
	return ds, next, nil
}

// unknown adds the rows that are to be told. next comes down to the first that is not.
func (p *picker) unknown(rows *sql.Rows, state relay.State, ds []relay.Doubt, next int64) ([]relay.Doubt, int64, error) {
	defer rows.Close()
	for rows.Next() {
		var id int64
		var key string
		if err := rows.Scan(&id, &key); err != nil {
			return nil, 0, err
		}
		head, shut := p.heads[key]
		_, busy := p.busy[id]
		_, comes := p.keys[id]
		switch {
		case shut && head == id:
		case shut, busy, comes, len(ds) == maxJudged:
			next = min(next, id)
		default:
			ds = append(ds, relay.Doubt{Row: rowID(id), Key: key, State: state})
		}
	}
	return ds, next, rows.Err()
}
