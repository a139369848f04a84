package scan

import (
	"context"
	"fmt"
	"slices"

	"github.com/postrider/postrider/relay"
)

// class says whether a row may be skipped. SQL and Go share these numbers.
type class int

const (
	classDue       class = iota // It is new, and the relay can send it.
	classOpen                   // It may be new and due at any moment.
	classSettled                // Only an operator's SQL can make it new.
	classForeign                // It is in another relay's lane.
	classBlocked                // Its key is blocked.
	classScheduled              // Reads find it by its due time.
)

type surveyed struct {
	number  uint64
	class   class
	key     string // with classBlocked
	waiting bool
}

// classify reads all rows of a range in one snapshot, whatever their state.
func (r *read) classify(ctx context.Context, q DB, start, end uint64, limit int) ([]surveyed, error) {
	blocked, scheduled := "FALSE", "FALSE"
	if len(r.fetch.Blocked) > 0 {
		blocked = fmt.Sprintf("%s IN (%s)", r.KeyToken, r.blocked.tokens)
	}
	if r.Timed.InOrder {
		scheduled = r.Scheduled
	}
	classOf := fmt.Sprintf("CASE WHEN %s THEN %d WHEN NOT (TRUE%s) THEN %d WHEN %s THEN %d WHEN %s THEN %d WHEN %s THEN %d ELSE %d END",
		r.Settled, classSettled, r.inLanes(), classForeign, scheduled, classScheduled, blocked, classBlocked, r.New.Where, classDue, classOpen)
	var id relay.RowID
	rows, err := q.QueryContext(ctx, fmt.Sprintf("SELECT %[1]s, %[2]s, (%[3]s) IS TRUE, coalesce(%[4]s, '') FROM %[5]s WHERE %[1]s BETWEEN %[6]s AND %[7]s ORDER BY %[1]s LIMIT %[8]d",
		r.ID, classOf, r.Backlog, "CASE WHEN "+blocked+" THEN "+r.Key+" END", r.Name+r.ByID, r.IDs.Literal(start), r.IDs.Literal(end), limit))
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	var all []surveyed
	for rows.Next() {
		var row surveyed
		if err := rows.Scan((*string)(&id), &row.class, &row.waiting, &row.key); err != nil {
			return nil, err
		}
		if row.number, err = r.IDs.Number(id); err != nil {
			return nil, err
		}
		if _, busy := slices.BinarySearch(r.busy, row.number); busy && row.class == classDue {
			row.class = classOpen
		}
		all = append(all, row)
	}
	return all, rows.Err()
}

// spansOf returns the runs of rows that may be skipped. Without late commits, a missing id does not end a run, and the
// first one begins at from. Short runs are kept only at either end, where they may join others.
func (r *read) spansOf(rows []surveyed, from uint64, limits Limits) (spans []span) {
	for i := 0; i < len(rows); i++ {
		if rows[i].class < classSettled {
			continue
		}
		first, run := i, span{first: rows[i].number}
		for ; ; i++ {
			if run.last = rows[i].number; rows[i].waiting {
				run.waiting++
			}
			if i+1 == len(rows) || rows[i+1].class < classSettled || r.LateCommits && rows[i+1].number != run.last+1 {
				break
			}
		}
		if first == 0 && !r.LateCommits {
			run.first = from
		}
		if first == 0 || i+1 == len(rows) || run.waiting >= limits.SpanRows {
			spans = append(spans, run)
		}
	}
	return spans
}
