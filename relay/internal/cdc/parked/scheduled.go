package parked

import (
	"context"
	"database/sql"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/postrider/postrider/relay"
)

// soon is when a scheduled event begins to matter to the log reader. That is longer than the reader keeps an answer.
func (t *Table) soon() string { return t.dialect.Parking().StatementTime + " + INTERVAL '2' MINUTE" }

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
