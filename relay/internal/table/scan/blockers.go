package scan

import (
	"context"
	"database/sql"
	"fmt"
	"slices"

	"github.com/postrider/postrider/relay"
)

// maxReported bounds the blocking rows that one Fetch reports. The next one reports the rest.
const maxReported = 5_000

// newBlockers returns relay.Fetched.Doubts: rows that block their key without the relay knowing, usually because a
// lane's former owner has marked them late. It runs after the batch is read and before it is returned, so a row that
// began to block before the read is seen here.
//
// Such a row was new at the last check. So each check starts at the oldest new row of the one before, and rows that
// died long ago cost nothing.
func (s *Scanner) newBlockers(ctx context.Context, db DB, r *read, batch []row) (doubts []relay.Doubt, err error) {
	if len(batch) == 0 || r.fetch.HeadsOnly || r.Layout.Columns.Status == "" || r.Key == "NULL" || r.Layout.Options.Claim == relay.ClaimRows {
		return nil, nil
	}
	blockers, low, err := r.readBlockers(ctx, db, s.checkLow)
	if err != nil {
		return nil, err
	}
	var heads map[string]relay.RowID
	if len(blockers) > 0 {
		heads = make(map[string]relay.RowID, len(r.fetch.Blocked))
		for _, b := range r.fetch.Blocked {
			heads[b.Key] = b.Head
		}
	}
	for i := range blockers {
		b := &blockers[i]
		head, blocked := heads[*b.event.Key]
		_, busy := slices.BinarySearch(r.busy, b.number)
		_, inBatch := slices.BinarySearchFunc(batch, *b, byNumber)
		switch {
		case blocked && head == b.event.Row:
		case blocked, busy, inBatch, len(doubts) == maxReported:
			low = min(low, b.number) // It may have to be reported later.
		default:
			doubts = append(doubts, relay.Doubt{Row: b.event.Row, Key: *b.event.Key, State: b.event.State})
		}
	}
	s.checkLow = low
	return doubts, nil
}

// readBlockers returns the blocking rows from low on, and where the next check may start. It uses one statement, so that
// no row can fail between the two answers.
func (t *Table) readBlockers(ctx context.Context, db DB, low uint64) (blockers []row, next uint64, err error) {
	var selects []string
	if t.FindsOldest {
		selects = append(selects, fmt.Sprintf("SELECT '%[1]s', COALESCE((SELECT %[2]s FROM %[3]s WHERE %[4]s ORDER BY %[2]s LIMIT 1), (SELECT MAX(%[2]s) FROM %[5]s)), NULL",
			relay.StateNew, t.ID, t.New.From, t.Backlog, t.Name))
	}
	for _, b := range t.Blockers {
		where := b.Condition
		if b.State != relay.StateSending { // Claims are few at any time, and a row of any age may be claimed.
			where += fmt.Sprintf(" AND %s >= %s", t.ID, t.IDs.Literal(low))
		}
		selects = append(selects, fmt.Sprintf("SELECT '%[1]s', %[2]s, %[3]s FROM %[4]s WHERE %[5]s AND %[3]s IS NOT NULL%[6]s",
			b.State, t.ID, t.Key, t.BlockersFrom, where, t.inLanes()))
	}
	rows, err := db.QueryContext(ctx, t.union(selects))
	if err != nil {
		return nil, 0, err
	}
	defer rows.Close()
	for next = low; rows.Next(); {
		var b row
		var id sql.NullString
		if err := rows.Scan(&b.event.State, &id, &b.event.Key); err != nil {
			return nil, 0, err
		}
		if b.event.Row = relay.RowID(id.String); !id.Valid { // The table is empty.
			continue
		}
		if b.number, err = t.IDs.Number(b.event.Row); err != nil {
			return nil, 0, err
		}
		if b.event.State == relay.StateNew {
			next = minus(b.number, t.LateIDs)
		} else {
			blockers = append(blockers, b)
		}
	}
	return blockers, next, rows.Err()
}
