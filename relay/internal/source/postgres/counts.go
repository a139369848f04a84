package postgres

import (
	"context"
	"fmt"
	"math"
	"time"
)

// countedFrom is where a count found the backlog to start.
type countedFrom struct {
	low int64
	at  time.Time
}

// windowStart is lowEnd for a count, which passes sure. A command that only reads goes on to other queries, and these
// reuse the count's result: its search can take seconds.
func (s *tableDriver) windowStart(ctx context.Context, sure *bool) int64 {
	if last := s.counted.Load(); sure == nil && last != nil && time.Since(last.at) < searchTime {
		return last.low
	}
	low, complete := s.lowEnd(ctx)
	if sure != nil {
		if *sure = complete; s.options.ReadOnly {
			s.counted.Store(&countedFrom{low, time.Now()})
		}
	}
	return low
}

// lowEnd is the id at which the backlog starts, apart from what the own table's retry index holds.
// sure is false if there may be pending rows below it.
func (s *tableDriver) lowEnd(ctx context.Context) (low int64, sure bool) {
	hint, now := s.lowHint(ctx), s.version(ctx)
	if last := s.searched.Load(); last != nil && last.hint == hint && now != "" && last.version == now {
		return last.low, true
	}
	if low, sure = s.searchLowEnd(ctx, hint); sure {
		s.searched.Store(&searchedFrom{hint, low, now})
	}
	return low, sure
}

// searchedFrom is the last search for the low end, which an idle relay need not repeat for every count.
type searchedFrom struct {
	hint, low int64
	version   string
}

func (s *tableDriver) searchLowEnd(ctx context.Context, hint int64) (low int64, sure bool) {
	l := s.layout
	low, sure, err := s.lowestPending(ctx, hint)
	if err != nil {
		return hint, false
	}
	// A position that is missing or old is followed by history, which would fill the rows that a count reads.
	var history bool
	err = s.query(ctx, fmt.Sprintf(`WITH x AS MATERIALIZED (SELECT (%[1]s) AS pending FROM %[2]s t WHERE %[3]s >= $1::int8 ORDER BY %[3]s LIMIT %[4]d)
		SELECT CASE WHEN EXISTS (SELECT FROM x WHERE pending) THEN false ELSE (SELECT count(*) FROM x) = %[4]d END`,
		l.overdue(), l.table, l.col(l.cols.ID, "int8"), chunkRows), []any{low}, &history)
	if err == nil && history {
		if first, complete, err := s.lowestPending(ctx, math.MaxInt64); err == nil {
			return first, complete
		}
	}
	return low, sure
}

// lowHint is the position of this relay, or else the saved one.
func (s *tableDriver) lowHint(ctx context.Context) int64 {
	s.started.Lock()
	running := s.beginning
	s.started.Unlock()
	if running {
		return s.scanner.Oldest()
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
