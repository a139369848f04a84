package sqlstore

import (
	"context"
	"fmt"
	"time"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/db/dialects"
)

// Layout is how a table identifies its rows and stores their fields and states. Conditions refer to Dialect.Table.
type Layout interface {
	Shape() Shape
	// IDValues returns the literals of a row id's columns, or nil if no row can have that id.
	IDValues(id string) []string
	RowIn(ids []string) string
	State(s event.State) string
	// CompareTime is the condition "column operator time", for a time in microseconds since 1970.
	CompareTime(column, operator string, micros int64) string
	// Candidates returns a condition that every row matching the filter's fields meets. Unless the layout is plain,
	// other rows may meet it too. The filter's states only help to narrow it.
	Candidates(ctx context.Context, f event.Filter) (condition string, args []any, err error)
	// Read returns the rows that meet a condition, in any order.
	Read(ctx context.Context, where string, payloads bool) ([]event.EventRow, error)
	// CountKeys counts the rows of a query, given its text after FROM, by key and in total.
	CountKeys(ctx context.Context, from string) (keys map[string]int64, rows int, err error)

	// These change the rows among ids that meet the condition, and return their number.
	Retry(ctx context.Context, ids []string, condition, topic string) (int64, error) // topic may be ""
	Discard(ctx context.Context, ids []string, condition, reason string) (int64, error)
	Requeue(ctx context.Context, ids []string, condition string, addHeader bool) (int64, error)

	// DeadBefore is the condition that a dead row blocks no key and last changed before the cutoff. rowIsOld
	// decides by the row's own columns.
	DeadBefore(cutoff time.Time, rowIsOld string) string
	// Delete returns the statement that deletes the rows among ids that meet the condition.
	Delete(ids []string, condition string) (statement string, args []any)
}

func (a *Admin) layout() Layout {
	if a.isPlain() {
		return plain{a}
	}
	return a.Mapped
}

// Ordered reports whether ScanEvents visits rows in the order in which they were written.
func (a *Admin) Ordered() bool { return a.isPlain() || !a.Mapped.Shape().Unordered }

// OrderedByTime reports whether that order is unknown among rows with the same created_at.
func (a *Admin) OrderedByTime() bool { return !a.isPlain() && a.Mapped.Shape().ByTime }

func (a *Admin) isPlain() bool { return a.Mapped == nil }

// DB returns the SQL of the table's database.
func (a *Admin) DB() db.Dialect { return dialects.For(outbox.Dialect(a.Engine)) }

// Shape says how rows are identified and ordered.
type Shape struct {
	ID          []SortColumn
	Order       []SortColumn // unique: it includes the id
	Integer     bool         // the id is one integer column
	Unordered   bool         // no column tells in which order rows were written
	ByTime      bool         // only created_at tells it, so rows of the same time are in no order
	NeedsSort   bool         // no index over all rows begins as Order does
	Payload     []string     // the columns that it is read from
	KeepsSent   bool
	SharedTopic bool   // a computed field reads the topic column
	PageRows    int    // how many ids one statement lists at most
	Size        string // expression: the bytes of the columns behind payload and headers
}

// SortColumn is one term of an ORDER BY.
type SortColumn struct {
	Name     string
	Expr     string
	Literal  string // expression that renders Expr's value as an SQL literal, or as the word NULL
	Nullable bool
}

// IntegerIDs reports whether the id is one integer column.
func (a *Admin) IntegerIDs() bool { return a.layout().Shape().Integer }

// NeedsSort reports whether finding the newest rows reads the whole table.
func (a *Admin) NeedsSort() bool { return a.layout().Shape().NeedsSort }

// IDColumns returns the names of the columns that identify a row.
func (a *Admin) IDColumns() (names []string) {
	for _, c := range a.layout().Shape().ID {
		names = append(names, c.Name)
	}
	return names
}

// PayloadColumns returns the names of the columns that the payload is read from.
func (a *Admin) PayloadColumns() []string { return a.layout().Shape().Payload }

// EventSize is the expression for the bytes of a row's payload and headers.
func (a *Admin) EventSize() string { return a.layout().Shape().Size }

// KeepsSent reports whether the table can show that a row was sent.
func (a *Admin) KeepsSent() bool { return a.layout().Shape().KeepsSent }

// KeepsFailed reports whether failed and dead events outlive the relay.
func (a *Admin) KeepsFailed() bool { return !a.isPlain() || a.Columns.Status != "" }

// KeepsDiscarded reports whether a discard leaves the row in the table.
func (a *Admin) KeepsDiscarded() bool { return !a.isPlain() || a.Columns.LastError != "" }

// Sent is the condition that a row was sent.
func (a *Admin) Sent() string { return a.is(event.StateSent) }

// NotMapped is the error for a filter on a field that the table lacks.
func NotMapped(table, field string) error {
	return tableUsage(table, "cannot filter by "+field+": the column is not mapped", "remove the filter, or set outbox.columns."+field)
}

func (a *Admin) notARow(id event.RowID) error {
	return tableUsage(a.Name, fmt.Sprintf("row %q is not one of this table", string(id)), "use a row id, not an event id")
}
