package sqlstore

import (
	"context"
	"fmt"
	"time"

	"github.com/postrider/postrider/relay"
)

// Mapped describes a table whose row ids may have any type, whose record fields are computed in Go, and whose
// failures are kept in a companion table. Conditions hold literals and refer to Dialect.Table.
type Mapped interface {
	Shape() Shape
	// IDValues returns the literals of a row id's columns, or nil if no row can have that id.
	IDValues(id string) []string
	RowIn(ids []string) string
	State(s relay.State) string
	CreatedFrom(t time.Time) string
	// Candidates returns a condition that every row matching the filter's fields meets. Other rows may meet it too.
	Candidates(ctx context.Context, f relay.Filter) (string, error)
	// Read returns the rows that exist, with payloads, in any order.
	Read(ctx context.Context, ids []string) ([]relay.EventRow, error)
	// CountKeys returns how many of the rows each key has.
	CountKeys(ctx context.Context, ids []string) (map[string]int64, error)

	// These change the rows among ids that meet the condition, and return their number.
	Retry(ctx context.Context, ids []string, condition string) (int64, error)
	Discard(ctx context.Context, ids []string, condition, reason string) (int64, error)
	Requeue(ctx context.Context, ids []string, condition string, addHeader bool) (int64, error)

	// DeadBefore is the condition that a dead row blocks no key and last changed before the cutoff. rowIsOld
	// decides the age of a row that the companion table does not know.
	DeadBefore(cutoff time.Time, rowIsOld string) string
	// Delete returns the statement that deletes the rows among ids that meet the condition.
	Delete(ids []string, condition string) string
}

// Shape says how rows are identified and ordered.
type Shape struct {
	ID        []SortColumn
	Order     []SortColumn // unique: it includes the id
	Integer   bool         // the id is one integer column
	Payload   []string     // the columns that it is read from
	KeepsSent bool
	Size      string // expression: the bytes of the columns behind payload and headers
}

// SortColumn is one term of an ORDER BY.
type SortColumn struct {
	Name     string
	Expr     string
	Literal  string // expression that renders Expr's value as an SQL literal, or as the word NULL
	Nullable bool
}

// IntegerIDs reports whether the id is one integer column.
func (a *Admin) IntegerIDs() bool { return a.Mapped == nil || a.Mapped.Shape().Integer }

// IDColumns returns the names of the columns that identify a row.
func (a *Admin) IDColumns() (names []string) {
	if a.Mapped == nil {
		return []string{a.Columns.ID}
	}
	for _, c := range a.Mapped.Shape().ID {
		names = append(names, c.Name)
	}
	return names
}

// PayloadColumns returns the names of the columns that the payload is read from.
func (a *Admin) PayloadColumns() []string {
	if a.Mapped != nil {
		return a.Mapped.Shape().Payload
	}
	return []string{a.Columns.Payload}
}

// KeepsSent reports whether the table can show that a row was sent.
func (a *Admin) KeepsSent() bool {
	if a.Mapped != nil {
		return a.Mapped.Shape().KeepsSent
	}
	return a.Columns.Status != "" && a.States.Sent != ""
}

// Sent is the condition that a row was sent.
func (a *Admin) Sent() string { return a.is(relay.StateSent) }

// NotMapped is the error for a filter on a field that the table lacks.
func NotMapped(table, field string) error {
	return tableUsage(table, "cannot filter by "+field+": the column is not mapped", "remove the filter, or set outbox.columns."+field)
}

func (a *Admin) notARow(id relay.RowID) error {
	return tableUsage(a.Name, fmt.Sprintf("row %q is not one of this table", string(id)), "use a row id, not an event id")
}
