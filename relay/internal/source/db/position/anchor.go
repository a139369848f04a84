// Package position ties what a relay remembers about an outbox to one particular table. It describes tables and their
// servers, and package lineage compares them.
package position

import (
	"context"
	"database/sql"
	"fmt"
)

// Querier is a database or a transaction.
type Querier interface {
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

// Table holds the SQL fragments that an Anchor needs.
type Table struct {
	Name, ID, EventID string
	Pending           string // condition for rows that are still to be sent
}

// AnchorReach is how many ids below a position are searched for a settled row.
const AnchorReach = 100_000

// Anchor detects that a table was emptied or restored after a scan chose to skip its first rows. It remembers the
// event at that position and a settled row below it. Row ids are SQL literals. The zero value always holds.
type Anchor struct {
	row            string
	event, settled sql.NullString
}

// Move anchors the position row. It looks for a settled row above from, and keeps the previous one if there is none.
func (a *Anchor) Move(ctx context.Context, q Querier, t Table, from, row string) error {
	next := Anchor{row: row}
	err := q.QueryRowContext(ctx, fmt.Sprintf(`SELECT (SELECT %[3]s FROM %[1]s WHERE %[2]s = %[6]s),
		(SELECT %[2]s FROM %[1]s WHERE %[2]s > %[5]s AND %[2]s <= %[6]s AND (%[4]s) IS NOT TRUE ORDER BY %[2]s DESC LIMIT 1)`,
		t.Name, t.ID, t.EventID, t.Pending, from, row)).Scan(&next.event, &next.settled)
	if err != nil {
		return fmt.Errorf("record the read position: %w", err)
	}
	if !next.settled.Valid {
		next.settled = a.settled
	}
	*a = next
	return nil
}

// Holds reports whether the same event is at the position and the settled row has not become pending again.
func (a *Anchor) Holds(ctx context.Context, q Querier, t Table) (bool, error) {
	if a.row == "" {
		return true, nil
	}
	settled := "NULL"
	if a.settled.Valid {
		settled = a.settled.String
	}
	var event sql.NullString
	var pending bool
	err := q.QueryRowContext(ctx, fmt.Sprintf("SELECT (SELECT %[3]s FROM %[1]s WHERE %[2]s = %[5]s), EXISTS (SELECT 1 FROM %[1]s WHERE %[2]s = %[6]s AND (%[4]s))",
		t.Name, t.ID, t.EventID, t.Pending, a.row, settled)).Scan(&event, &pending)
	if err != nil {
		return false, fmt.Errorf("check the read position: %w", err)
	}
	return event == a.event && !pending, nil
}
