package postgres

import (
	"context"
	"fmt"
	"math"
)

// lowEnd is the id at which the backlog starts. sure is false if there may be pending rows below it.
func (s *Store) lowEnd(ctx context.Context) (low int64, sure bool) {
	l, hint := s.layout, s.lowHint(ctx)
	low, sure, err := s.lowestPending(ctx, hint)
	if err != nil {
		return hint, false
	}
	// A position that is missing or old is followed by history, which would fill the rows that a count reads.
	var history bool
	err = s.query(ctx, fmt.Sprintf(`WITH x AS MATERIALIZED (SELECT (%[1]s OR %[2]s) AS pending FROM %[3]s t WHERE %[4]s >= $1::int8 ORDER BY %[4]s LIMIT %[5]d)
		SELECT CASE WHEN EXISTS (SELECT FROM x WHERE pending) THEN false ELSE (SELECT count(*) FROM x) = %[5]d END`,
		l.isNew(), l.overdue(), l.table, l.col(l.cols.ID, "int8"), chunkRows), []any{low}, &history)
	if err == nil && history {
		if first, complete, err := s.lowestPending(ctx, math.MaxInt64); err == nil {
			return first, complete
		}
	}
	return low, sure
}

// lowHint is the position of this relay, or else the saved one.
func (s *Store) lowHint(ctx context.Context) int64 {
	s.started.Lock()
	running := s.beginning
	s.started.Unlock()
	if running {
		return s.engine.oldest()
	}
	if !s.layout.own {
		return 0
	}
	cursor, err := newKeeper(s).savedCursor(ctx)
	if err != nil {
		return 0
	}
	return cursor + 1
}
