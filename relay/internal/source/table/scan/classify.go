package scan

import (
	"context"
	"fmt"
	"slices"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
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
	id      event.RowID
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
	classOf := fmt.Sprintf("CASE WHEN %s THEN %d WHEN %s THEN %d WHEN NOT (TRUE%s) THEN %d WHEN %s THEN %d WHEN %s THEN %d ELSE %d END",
		r.Settled, classSettled, scheduled, classScheduled, r.inLanes(), classForeign, blocked, classBlocked, r.New.Where, classDue, classOpen)
	fields := func(row *surveyed) []any { return []any{(*string)(&row.id), &row.class, &row.waiting, &row.key} }
	rows, err := db.Select(ctx, q, fields, fmt.Sprintf("SELECT %[1]s, %[2]s, (%[3]s) IS TRUE, coalesce(%[4]s, '') FROM %[5]s WHERE %[1]s BETWEEN %[6]s AND %[7]s ORDER BY %[1]s LIMIT %[8]d",
		r.ID, classOf, r.Backlog, "CASE WHEN "+blocked+" THEN "+r.Key+" END", r.Name+r.ByID, r.IDs.Literal(start), r.IDs.Literal(end), limit))
	for i := 0; err == nil && i < len(rows); i++ {
		row := &rows[i]
		row.number, err = r.IDs.Number(row.id)
		if _, busy := slices.BinarySearch(r.busy, row.number); busy && row.class == classDue {
			row.class = classOpen
		}
	}
	return rows, err
}

// spansOf returns the runs of rows that may be skipped. The rows were read from start on, and no new row lies between from
// and start. Short runs are kept only at either end, where they may join others.
func (r *read) spansOf(rows []surveyed, from, start uint64, limits Limits) (spans []span) {
	for first := 0; first < len(rows); {
		n, sparse := r.runLength(rows[first:])
		if n == 0 {
			first++
			continue
		}
		end := first + n
		run := span{first: rows[first].number, last: rows[end-1].number, sparse: sparse}
		for _, row := range rows[first:end] {
			if row.waiting {
				run.waiting++
			}
		}
		if first == 0 && !r.LateCommits {
			run.first = from
		} else if first == 0 && sparse {
			run.first = start
		}
		if first == 0 || end == len(rows) || run.waiting >= limits.SpanRows {
			spans = append(spans, run)
		}
		first = end
	}
	return spans
}

// runLength returns how many of the first rows can form a span, and whether it must be sparse to be that long.
func (r *read) runLength(rows []surveyed) (n int, sparse bool) {
	follows := func(i int) bool { return i == 0 || !r.LateCommits || rows[i].number == rows[i-1].number+1 }
	for n < len(rows) && rows[n].class >= classSettled && follows(n) {
		n++
	}
	scheduled := 0
	for r.Untimed.From != "" && scheduled < len(rows) && rows[scheduled].class == classScheduled {
		scheduled++
	}
	return max(n, scheduled), scheduled > n
}
