package parked

import (
	"context"
	"database/sql"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/cdc"
	"github.com/postrider/postrider/relay/internal/db/schedule"
	"github.com/postrider/postrider/relay/internal/table/mapping"
)

// soon is when a scheduled event begins to matter to the log reader. That is longer than the reader keeps an answer.
func (t *Table) soon() string {
	return fmt.Sprintf("%s + INTERVAL '%d' MINUTE", t.dialect.Parking().StatementTime, soonMinutes)
}

const soonMinutes = 2

// Distant returns a test for events that are scheduled so far ahead that BlockedKeys would not list their keys now.
func (t *Table) Distant(ctx context.Context) (func(cdc.Change) bool, error) {
	var now int64
	err := t.within(ctx, func(ctx context.Context, tx *sql.Tx) error {
		return tx.QueryRowContext(ctx, "SELECT "+t.dialect.Now()).Scan(&now)
	})
	if err != nil {
		return nil, fmt.Errorf("read the database's clock: %w", err)
	}
	soon, rule := time.UnixMicro(now).Add(soonMinutes*time.Minute), mapping.ScheduleRule(t.options.Table)
	return func(c cdc.Change) bool {
		e := c.Event
		return e.NotBefore.After(soon) && RowOf(e).State == relay.StateNew && e.RetryCount == 0 &&
			rule.Kind(e.NotBefore, schedule.Latest(e.CreatedAt, c.Written)) == schedule.Scheduled
	}, nil
}

// ScheduledSoon reports whether a scheduled event is due, or will be within two minutes.
func (t *Table) ScheduledSoon(ctx context.Context) (found bool, err error) {
	err = t.within(ctx, func(ctx context.Context, tx *sql.Tx) error {
		return tx.QueryRowContext(ctx, fmt.Sprintf("SELECT EXISTS (SELECT 1 FROM %s WHERE status = 'NEW' AND next_retry_at < %s)", t.events, t.soon())).Scan(&found)
	})
	return found, err
}

// Postpone gives scheduled events new due times.
func (t *Table) Postpone(ctx context.Context, times map[relay.RowID]time.Time) error {
	err := t.within(ctx, func(ctx context.Context, tx *sql.Tx) error {
		for _, row := range slices.Sorted(maps.Keys(times)) {
			p := params{dialect: t.dialect}
			update := "UPDATE " + t.events + " SET next_retry_at = " + p.bind(times[row].UTC()) + " WHERE status = 'NEW' AND"
			if _, err := tx.ExecContext(ctx, forRows(update, []relay.RowID{row})[0], p.args...); err != nil {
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
