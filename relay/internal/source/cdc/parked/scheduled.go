package parked

import (
	"context"
	"database/sql"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/schedule"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// soon is when a scheduled event begins to matter to the log reader. That is longer than the reader keeps an answer.
func (t *Table) soon() string {
	return fmt.Sprintf("%s + INTERVAL '%d' MINUTE", t.dialect.Parking().StatementTime, soonMinutes)
}

const soonMinutes = 2

// clockReading is the database's time, with the relay's monotonic time from just before the query. An estimate from it
// can only be late, which makes an event count as near.
type clockReading struct{ database, asked time.Time }

// Distant reports whether an event is scheduled so far ahead that BlockedKeys would not list its key now. It runs no
// query, and is false unless BlockedKeys or WaitingKeys has read the clock in the last two minutes.
func (t *Table) Distant(c cdc.Change) bool {
	const soon = soonMinutes * time.Minute
	e, clock := c.Event, t.clock.Load()
	if clock == nil {
		return false
	}
	age := time.Since(clock.asked)
	return age < soon && e.NotBefore.After(clock.database.Add(age+soon)) && RowOf(e).State == event.StateNew && e.RetryCount == 0 &&
		mapping.ScheduleRule(t.options.Table).Kind(e.NotBefore, schedule.Latest(e.CreatedAt, c.Written)) == schedule.Scheduled
}

// ScheduledSoon reports whether a scheduled event is due, or will be within two minutes.
func (t *Table) ScheduledSoon(ctx context.Context) (found bool, err error) {
	err = t.within(ctx, func(ctx context.Context, tx *sql.Tx) error {
		return tx.QueryRowContext(ctx, fmt.Sprintf("SELECT EXISTS (SELECT 1 FROM %s WHERE status = 'NEW' AND next_retry_at < %s)", t.events, t.soon())).Scan(&found)
	})
	return found, err
}

// Postpone gives scheduled events new due times.
func (t *Table) Postpone(ctx context.Context, times map[event.RowID]time.Time) error {
	err := t.within(ctx, func(ctx context.Context, tx *sql.Tx) error {
		for _, row := range slices.Sorted(maps.Keys(times)) {
			p := params{dialect: t.dialect}
			update := "UPDATE " + t.events + " SET next_retry_at = " + p.bind(times[row].UTC()) + " WHERE status = 'NEW' AND"
			if _, err := tx.ExecContext(ctx, forRows(update, []event.RowID{row})[0], p.args...); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("postpone events in %s: %w", t.events, err)
	}
	return nil
}
