package mysql

import (
	"context"
	"database/sql"
	"fmt"
	"slices"

	"github.com/postrider/postrider/relay/internal/event"
	backend "github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/scan"
)

// claimRows locks the due rows and writes SENDING and the time of the claim, which is its token.
func (s *tableDriver) claimRows(ctx context.Context, tx *sql.Tx, t *scan.Table, f event.Fetch) (event.Fetched, error) {
	l := s.layout()
	locked, token, err := s.Lock(ctx, tx, t, l.eventID(), f)
	if err != nil || len(locked.Events) == 0 {
		return locked, err
	}
	got := event.Fetched{More: locked.More}
	sets := l.keepTimes(col(l.cols.Status) + " = " + l.is.Values.Sending + ", " + col(l.ClaimColumn()) + " = " + quote(token))
	err = l.Claims.Claim(locked.Events, func(part []*event.Event) error {
		ids := backend.Join(part, ",", func(e *event.Event) string { return string(e.Row) }) // The scan has parsed them as integers.
		_, err := tx.ExecContext(ctx, fmt.Sprintf("UPDATE %s%s SET %s WHERE %s IN (%s)", l.table, t.ByID, sets, t.ID, ids))
		// The outbox was just read, so a missing table or column is a trigger's.
		if code := number(err); slices.Contains(rejections, code) || code == errNoTable || code == errNoColumn || signaled(err) {
			return &event.RejectedError{Err: err}
		} else if err != nil {
			return err
		}
		scan.Claimed(&got, part, token)
		return nil
	})
	return got, err
}
