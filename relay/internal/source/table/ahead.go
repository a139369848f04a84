package table

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/keyhold"
)

const (
	// maxPassedSchedules is how many rows that wait for their time a read may pass in its search for rows that are dated ahead.
	maxPassedSchedules = 2_000
	// quickFetch is less than it takes to pass that many.
	quickFetch = 3 * time.Millisecond
)

// Lookahead is what a store and its scanner share about rows that are dated ahead: see package keyhold.
type Lookahead struct {
	keyhold.Holds
	// ByTime is set by a scanner that finds those rows through an index on the due time, where they lie among the scheduled ones.
	ByTime bool
	// Crowded tells such a scanner to look only a short way ahead, because there are many scheduled rows.
	Crowded bool

	recheckAt, recountAt time.Time
	lastFetch            time.Duration
}

// HeldKeys tells the relay which keys wait behind an event that is dated ahead.
func (s *Store) HeldKeys() event.HeldKeys { return &s.lookahead.Holds }

// refreshLookahead costs nothing on a table where no key waits and reads are quick.
func (s *Store) refreshLookahead(ctx context.Context) error {
	l, now := &s.lookahead, time.Now()
	if now.After(l.recheckAt) {
		l.recheckAt = now.Add(time.Second)
		err := l.Recheck(s.rowsPerStatement(), func(rows []event.RowID) (map[event.RowID]bool, error) { return s.SQL().StillNotDue(ctx, rows) })
		if err != nil {
			return fmt.Errorf("check the events that are not due: %w", err)
		}
	}
	if !l.ByTime || now.Before(l.recountAt) || !l.recountAt.IsZero() && !l.Crowded && l.lastFetch < quickFetch {
		return nil
	}
	next, is := s.m.Columns.NextRetryAt, s.schedules()
	_, crowded, err := s.scalar(ctx, fmt.Sprintf("SELECT 1 FROM %s t WHERE %s AND %s > %s AND NOT %s LIMIT 1 OFFSET %d",
		s.Table, s.markedAs(), s.col(next), s.timeValue(next, s.sql.BoundNow()), is.Ahead, maxPassedSchedules))
	if err != nil {
		return fmt.Errorf("count the scheduled events: %w", err)
	}
	l.Crowded, l.recountAt = crowded, now.Add(max(2*time.Second, 50*time.Since(now)))
	return nil
}

// hasTimeIndex reports whether an index keeps the pending rows in the order of their due times.
func (s *Store) hasTimeIndex() bool {
	c := &s.m.Columns
	return slices.ContainsFunc(s.Indexes, func(x db.Index) bool {
		i := slices.Index(x.Columns, c.NextRetryAt)
		return i == 0 || i == 1 && x.Columns[0] == c.Status
	})
}
