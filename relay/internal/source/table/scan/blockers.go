package scan

import (
	"context"
	"database/sql"
	"fmt"
	"math"
	"slices"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
)

// maxReported bounds the blocking rows that one Fetch reports. The next one reports the rest.
const maxReported = 5_000

// blockerCheck is what the last check for blocking rows leaves to the next.
type blockerCheck struct {
	low     uint64   // the first row that may have begun to block its key since, apart from late commits
	digests []string // the results of Table.BlockerDigests
}

// newBlockers returns event.Fetched.Doubts: rows that block their key without the relay knowing, usually because a
// lane's former owner has marked them late. It runs after the batch is read and before it is returned, so a row that
// began to block before the read is seen here.
//
// Without late commits, such a row was new at the last check, or is newer. So each check starts at the oldest new row of
// the one before. With late commits it may be anywhere, so a state's rows are all read whenever their digest has changed.
func (s *Scanner) newBlockers(ctx context.Context, db DB, r *read, batch []row) (doubts []event.Doubt, err error) {
	if len(batch) == 0 || r.fetch.HeadsOnly || r.Layout.Columns.Status == "" || r.Key == "NULL" || r.Layout.Options.Claim == event.ClaimRows {
		return nil, nil
	}
	digests, err := r.readDigests(ctx, db)
	if err != nil {
		return nil, err
	}
	blockers, low, err := r.readBlockers(ctx, db, s.blockers, digests)
	if err != nil {
		return nil, err
	}
	heads, inBatch := map[string]event.RowID{}, map[uint64]bool{}
	if len(blockers) > 0 {
		for i := range batch {
			inBatch[batch[i].number] = true
		}
		for _, b := range r.fetch.Blocked {
			heads[b.Key] = b.Head
		}
	}
	for i := range blockers {
		b := &blockers[i]
		head, blocked := heads[*b.event.Key]
		_, busy := slices.BinarySearch(r.busy, b.number)
		switch {
		case blocked && head == b.event.Row:
		case blocked, busy, len(doubts) == maxReported, inBatch[b.number]:
			low = min(low, b.number) // It may have to be reported later.
		default:
			doubts = append(doubts, event.Doubt{Row: b.event.Row, Key: *b.event.Key, State: b.event.State})
		}
	}
	s.blockers = blockerCheck{low, digests}
	return doubts, nil
}

func (t *Table) readDigests(ctx context.Context, q DB) ([]string, error) {
	if len(t.BlockerDigests) == 0 {
		return nil, nil
	}
	return db.Values[string](ctx, q, t.union(t.BlockerDigests))
}

// readBlockers returns the blocking rows that the last check may not have seen, and where the next one may start. It uses one
// statement, so that no row can fail between the two answers.
func (t *Table) readBlockers(ctx context.Context, db DB, last blockerCheck, digests []string) (blockers []row, next uint64, err error) {
	var selects []string
	if next = last.low; t.LateCommits {
		next = math.MaxUint64
	} else if t.FindsOldest {
		selects = append(selects, fmt.Sprintf("SELECT '%[1]s', COALESCE((SELECT %[2]s FROM %[3]s WHERE %[4]s ORDER BY %[2]s LIMIT 1), (SELECT MAX(%[2]s) FROM %[5]s)), NULL",
			event.StateNew, t.ID, t.New.From, t.Backlog, t.Name))
	}
	add := func(state, where string) {
		selects = append(selects, fmt.Sprintf("SELECT %[1]s, %[2]s, %[3]s FROM %[4]s WHERE %[5]s AND %[3]s IS NOT NULL%[6]s",
			state, t.ID, t.Key, t.BlockersFrom, where, t.inLanes()))
	}
	var live string
	for i, b := range t.Blockers {
		where := b.Condition
		switch {
		case t.LateCommits && (last.digests == nil || last.digests[i] != digests[i]):
		case !t.LateCommits && b.State == event.StateSending: // Claims are few at any time, and a row of any age may be claimed.
		case last.low == math.MaxUint64:
			continue
		default:
			where += fmt.Sprintf(" AND %s >= %s", t.ID, t.IDs.Literal(last.low))
		}
		if t.LiveBlockers != "" && b.State != event.StateDead {
			live += fmt.Sprintf(" WHEN %s THEN '%s'", where, b.State)
		} else {
			add("'"+string(b.State)+"'", where)
		}
	}
	if live != "" {
		add("CASE"+live+" END", t.LiveBlockers+" AND CASE"+live+" END IS NOT NULL")
	}
	if len(selects) == 0 {
		return nil, next, nil
	}
	rows, err := db.QueryContext(ctx, t.union(selects))
	if err != nil {
		return nil, 0, err
	}
	defer rows.Close()
	for rows.Next() {
		var b row
		var id sql.NullString
		if err := rows.Scan(&b.event.State, &id, &b.event.Key); err != nil {
			return nil, 0, err
		}
		if b.event.Row = event.RowID(id.String); !id.Valid { // The table is empty.
			continue
		}
		if b.number, err = t.IDs.Number(b.event.Row); err != nil {
			return nil, 0, err
		}
		if b.event.State == event.StateNew {
			next = b.number
		} else {
			blockers = append(blockers, b)
		}
	}
	return blockers, next, rows.Err()
}
