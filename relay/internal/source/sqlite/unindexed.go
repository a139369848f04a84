package sqlite

import (
	"context"
	"fmt"
	"math"
	"sync"
	"time"

	backend "github.com/postrider/postrider/relay/internal/source/db"
)

// The own table finds FAILED, DEAD and claimed rows by a partial index on next_retry_at. A status set by hand or by
// other software may leave a row outside that index, or with the "never" of a dead row. The store looks for such rows
// by primary key and corrects their next_retry_at.

const (
	// recentRows is how many rows before each new row, and before the end of the table, are checked before reading starts.
	recentRows = 100_000
	// sweepRows older rows are checked every sweepEvery.
	sweepRows  = 5_000
	sweepEvery = time.Second
)

// indexCheck is how far the search for unindexed rows has come.
type indexCheck struct {
	mu      sync.Mutex
	started bool
	top     int64 // rows up to here were checked once
	sweep   int64 // the sweep continues downwards from here
	sweptAt time.Time
}

// reindex checks the rows written since the last call, and now and then a part of the older ones. With restart it
// checks the backlog and the recent history again. It reports whether it changed a row.
func (s *tableDriver) reindex(ctx context.Context, restart bool) (changed bool, err error) {
	l, c := s.layout(), &s.indexCheck
	if !l.own || l.cols.Status == "" || s.options.ReadOnly {
		return false, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	top, err := s.firstRow(ctx, math.MinInt64, l.table+" ORDER BY rowid DESC LIMIT 1")
	if err != nil {
		return false, err
	}
	from := c.top
	if restart || !c.started {
		from, changed, err = s.reindexBacklog(ctx, top)
	} else if top > from {
		changed, err = s.reindexRange(ctx, from, top)
	}
	if err != nil {
		return false, err
	}
	if c.top = top; !c.started {
		c.started, c.sweep, c.sweptAt = true, from, time.Now()
	}
	if changed || time.Since(c.sweptAt) < sweepEvery {
		return changed, nil
	}
	if c.sweep == math.MinInt64 {
		c.sweep = top
	}
	if from, err = s.rowBefore(ctx, c.sweep, sweepRows); err != nil {
		return false, err
	}
	changed, err = s.reindexRange(ctx, from, c.sweep)
	c.sweep, c.sweptAt = from, time.Now()
	return changed, err
}

// reindexBacklog checks the recent rows before top and before each new row. It leaves long runs of settled rows to the
// sweep, so that an old blocked key does not make every start scan the table. The sweep begins at sweepFrom.
func (s *tableDriver) reindexBacklog(ctx context.Context, top int64) (sweepFrom int64, changed bool, err error) {
	l := s.layout()
	fresh := l.fresh + " WHERE " + l.is.Pending
	sweepFrom = top
	for row, checked := top, top; ; {
		from, err := s.rowBefore(ctx, row, recentRows)
		if err != nil {
			return 0, false, err
		}
		fixed, err := s.reindexRange(ctx, from, min(row, checked))
		if err != nil {
			return 0, false, err
		}
		if row >= sweepFrom { // no gap so far
			sweepFrom = from
		}
		changed, checked = changed || fixed, from
		// The oldest new row of this window comes next, or else the newest one below it.
		next, err := s.firstRow(ctx, row, fmt.Sprintf("%s AND rowid >= %d AND rowid < %d ORDER BY rowid LIMIT 1", fresh, from, row))
		if err == nil && next == row {
			next, err = s.firstRow(ctx, row, fmt.Sprintf("%s AND rowid < %d ORDER BY rowid DESC LIMIT 1", fresh, from))
		}
		if err != nil || next == row || from == math.MinInt64 {
			return sweepFrom, changed, err
		}
		row = next
	}
}

// rowBefore is the nth row before another, or the lowest possible id if there are fewer.
func (s *tableDriver) rowBefore(ctx context.Context, row int64, n int) (int64, error) {
	return s.firstRow(ctx, math.MinInt64, fmt.Sprintf("%s WHERE rowid <= %d ORDER BY rowid DESC LIMIT 1 OFFSET %d", s.layout().table, row, n))
}

func (s *tableDriver) firstRow(ctx context.Context, fallback int64, from string) (int64, error) {
	ids, err := backend.Values[int64](ctx, s.read, "SELECT rowid FROM "+from)
	if len(ids) == 0 {
		return fallback, err
	}
	return ids[0], err
}

// reindexRange reads first, so that a tidy table never costs the write lock.
func (s *tableDriver) reindexRange(ctx context.Context, from, to int64) (bool, error) {
	l := s.layout()
	status, next, st := col(l.cols.Status), col(l.cols.NextRetryAt), l.Values
	// Most rows are sent, and one comparison rules them out.
	wrong := status + " <> " + lit(st.Sent) + fmt.Sprintf(" AND CASE WHEN %[1]s IS NULL THEN %[2]s IN (%[3]s, %[4]s) WHEN %[1]s >= %[5]s THEN %[2]s IN (%[3]s, %[6]s) END",
		next, status, lit(st.Failed)+", "+lit(st.Sending), lit(st.Dead), lit(never), lit(st.New))
	ids, err := backend.RowIDs(ctx, s.read, fmt.Sprintf("SELECT rowid FROM %s WHERE rowid BETWEEN ? AND ? AND %s", l.table, wrong), from, to)
	if err != nil || len(ids) == 0 {
		return false, err
	}
	_, err = s.write.ExecContext(ctx, fmt.Sprintf("UPDATE %s SET %s = CASE %s WHEN %s THEN NULL WHEN %s THEN %s ELSE %s END WHERE rowid IN (%s) AND %s",
		l.table, next, status, lit(st.New), lit(st.Dead), lit(never), clock{}.at("'now'", ""), list(ids), wrong))
	return err == nil, err
}
