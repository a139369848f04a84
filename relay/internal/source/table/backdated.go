package table

import (
	"context"
	"fmt"

	"github.com/postrider/postrider/relay/internal/event/schedule"
	"github.com/postrider/postrider/relay/internal/source/table/state"
)

// backdatedSample is how many rows must agree before their times are distrusted.
const backdatedSample = 50

// checkBackdating sets Store.backdated. A default next_retry_at is the start of the transaction on PostgreSQL, and transactions that
// wait for a lock need not commit in that order. So it must not be taken for a schedule because created_at is earlier.
func (s *Store) checkBackdating(ctx context.Context) error {
	c := &s.m.Columns
	if c.NextRetryAt == "" || c.CreatedAt == "" || c.UpdatedAt != "" || !defaultsToNow(s.column(c.NextRetryAt).Default) {
		return nil
	}
	if s.backdated = s.column(c.CreatedAt).Default == ""; !s.backdated {
		order := ""
		if s.integerID() {
			order = " ORDER BY " + s.col(s.m.ID[0]) + " DESC"
		}
		// Writers that leave both columns alone, or set both, show it by a row with equal times or with one still to come.
		found, _, err := s.scalar(ctx, fmt.Sprintf("SELECT count(*) FROM (SELECT %s AS due, %s AS created FROM %s t%s LIMIT %d) x "+
			"HAVING min(due - created) > %d AND max(due - created) > %d AND max(due) <= %s",
			s.micros(c.NextRetryAt), s.micros(c.CreatedAt), s.Table, order, backdatedSample,
			state.ClockJitter.Microseconds(), schedule.MinDelay.Microseconds(), s.sql.Now()))
		if err != nil {
			return err
		}
		s.backdated = found == fmt.Sprint(backdatedSample)
	}
	if s.backdated {
		s.diagnoses.Note(fmt.Sprintf("column %q does not show when a row was written, so a scheduled event keeps its row's place in a backlog", c.CreatedAt))
	}
	return nil
}

func defaultsToNow(expression string) bool { return expression != "" && expression != "NULL" }
