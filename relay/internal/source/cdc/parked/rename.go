package parked

import (
	"context"
	"database/sql"
	"fmt"
	"strings"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/db/position"
)

// FormerName returns the outbox table whose parked table has the identity previous, if that is another table in the
// database of current. Otherwise it returns "".
func FormerName(previous, current string) string {
	const separator = ", table "
	database, table, _ := strings.Cut(previous, separator)
	table, _, _ = strings.Cut(table, ", made ")
	parts, err := outbox.SplitTable(table)
	currentDatabase, currentTable, _ := strings.Cut(current, separator)
	if err != nil || !position.SameTable(database, currentDatabase) || strings.HasPrefix(currentTable+",", table+",") {
		return ""
	}
	name, isParked := strings.CutSuffix(parts[len(parts)-1], eventsSuffix)
	if !isParked {
		return ""
	}
	parts[len(parts)-1] = name
	for i := range parts {
		parts[i] = outbox.Postgres.QuoteIdent(parts[i])
	}
	return strings.Join(parts, ".")
}

// TakeOver moves the unsent events and the state of the parked table that the outbox had before it was renamed.
func (t *Table) TakeOver(ctx context.Context, former *Table) error {
	const columns = rowColumns + ", " + stateColumns + ", updated_at"
	unsent := " FROM " + former.events + " WHERE status <> 'SENT'"
	err := t.within(ctx, func(ctx context.Context, tx *sql.Tx) error {
		if seq, err := t.lockState(ctx, tx); err != nil || seq > 0 {
			return err
		}
		stored := func(column string) string { return "(SELECT " + column + " FROM " + former.state + " WHERE id = 1)" }
		bookmark, err := former.bookmark(ctx, tx)
		if err == nil {
			err = t.storeBookmark(ctx, tx, bookmark)
		}
		if err != nil {
			return err
		}
		_, err = db.ExecAll(ctx, tx, []string{
			"INSERT INTO " + t.events + " (" + columns + ") SELECT " + columns + unsent + " ORDER BY id",
			"DELETE" + unsent,
			"UPDATE " + t.state + " SET seq = " + stored("seq") + ", start_position = " + stored("start_position") + " WHERE id = 1",
			"UPDATE " + former.state + " SET seq = 0, start_position = ''",
		})
		return err
	})
	if err != nil {
		return fmt.Errorf("move the parked events from %s to %s: %w", former.events, t.events, err)
	}
	return nil
}
