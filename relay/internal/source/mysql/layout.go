package mysql

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	backend "github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/mysql/mysqldialect"
	"github.com/postrider/postrider/relay/internal/source/table"
	"github.com/postrider/postrider/relay/internal/source/table/scan"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/source/table/state"
)

// layout is the table as the relay uses it: expressions ready for SQL, each quoted. An expression of a
// column that the table lacks is "NULL".
type layout struct {
	*table.Layout // nil for a mapped table
	// is has the conditions on bare columns, and was those on the alias t, which marks use.
	is, was state.Conditions
	table   string
	catalog catalog
	cols    event.Columns // resolved, "" where the table has none
	own     bool
	delete  bool // sent rows are deleted
	claim   event.ClaimMode
	prefix  string // of event ids
	ids     scan.IDs
	key     string
	plan    plan
	scan    scan.Table
}

// newLayout makes the checks that only MySQL needs. Every problem is a Diagnosis.
func newLayout(ctx context.Context, db *sql.DB, s server, c catalog, t *table.Layout) (*layout, error) {
	o := t.Options
	l := &layout{Layout: t, table: c.table(), catalog: c, cols: t.Columns, own: o.Table.Own, delete: o.Table.AfterSend == "delete",
		prefix: o.Table.EventIDPrefix, claim: o.Claim}
	if err := preflight.Run(o.Report, []preflight.Check{
		{ID: "table.ids", Run: l.checkIDs},
		{ID: "table.privileges", RelayOnly: true, Run: func() error { return l.checkAutoUpdates(ctx, db, s) }},
	}); err != nil {
		return nil, err
	}
	l.is, l.was = l.conditions(col), l.conditions(was)
	l.key = sqlstore.KeyExpr(&l.cols, l.bytesOf)
	l.checkCharsets(ctx, db)
	l.noteJSON()
	l.Diagnoses.Add(l.choosePlan()...)
	l.describeScan()
	return l, nil
}

func (l *layout) conditions(ref func(name string) string) state.Conditions {
	due := "TRUE"
	if next := ref(l.cols.NextRetryAt); l.NullableRetryTime {
		due = "(" + next + " IS NULL OR " + next + " <= NOW(6))"
	} else if l.cols.NextRetryAt != "" {
		due = next + " <= NOW(6)"
	}
	return l.Conditions(state.SQL{
		Column: ref, Value: quote, Attempts: l.attempts(ref), Due: due, ClaimExpired: l.claimExpired(), Time: ref, Now: "NOW(6)",
		Plus: func(at string, d time.Duration) string {
			return fmt.Sprintf("%s + INTERVAL %d MICROSECOND", at, d.Microseconds())
		},
		HasFraction: func(at string) string { return "MICROSECOND(" + at + ") <> 0" },
	})
}

func (l *layout) attempts(ref func(name string) string) string {
	if l.cols.RetryCount == "" {
		return "0"
	}
	return "COALESCE(" + ref(l.cols.RetryCount) + ", 0)"
}

// claimExpired is the condition that a claim is older than the timeout. In a zone with daylight saving time the local
// clock jumps, so a claim is old only when both the local times and the instants say so. It is given what the column's
// precision has cut from its time. A claim without a time, or more than the timeout in the future, counts as expired:
// it might never expire otherwise.
func (l *layout) claimExpired() string {
	micros := l.Options.ClaimTimeout.Microseconds() + l.roundUp(l.ClaimColumn())
	span, cutoff := fmt.Sprintf("INTERVAL %d MICROSECOND", micros), fmt.Sprintf("UNIX_TIMESTAMP(NOW(6)) - %d.%06d", micros/1e6, micros%1e6)
	return fmt.Sprintf("(%[1]s IS NULL OR %[1]s <= NOW(6) - %[2]s AND COALESCE(UNIX_TIMESTAMP(%[1]s), 0) <= %[3]s"+
		" OR %[1]s > NOW(6) + %[2]s AND %[1]s > FROM_UNIXTIME(%[3]s) + %[2]s + %[2]s)", col(l.ClaimColumn()), span, cutoff)
}

// col quotes the column's name, or gives NULL when the table has none.
func col(name string) string {
	if name == "" {
		return "NULL"
	}
	return ident(name)
}

// isUUID says that the column holds UUIDs as BINARY(16).
func (l *layout) isUUID(name string) bool {
	c, _ := l.catalog.column(name)
	return c.FullType == "binary(16)"
}

// textOf reads a column as people write it: UUIDs in their usual form, everything else as it is.
func (l *layout) textOf(name string) string {
	if !l.isUUID(name) {
		return col(name)
	}
	hex := "LOWER(HEX(" + col(name) + "))"
	return fmt.Sprintf("INSERT(INSERT(INSERT(INSERT(%s, 9, 0, '-'), 14, 0, '-'), 19, 0, '-'), 24, 0, '-')", hex)
}

// bytesOf reads a column as the bytes of its UTF-8 text, or as its bytes where it is binary: keys are
// equal when their bytes are, whatever the column's collation says.
func (l *layout) bytesOf(name string) string {
	c, _ := l.catalog.column(name)
	if name == "" || isBinary(c.Type) && !l.isUUID(name) {
		return col(name)
	}
	return "CAST(CONVERT(" + l.textOf(name) + " USING utf8mb4) AS BINARY)"
}

// eventColumn holds the event's id: its own column, else the row's.
func (l *layout) eventColumn() string {
	if l.cols.EventID != "" {
		return col(l.cols.EventID)
	}
	return col(l.cols.ID)
}

// eventID is its text, and eventIs a condition on it that its index serves.
func (l *layout) eventID() string {
	if l.prefix == "" {
		return l.storedEventID()
	}
	return l.prefixed(l.bytesOf(cmp.Or(l.cols.EventID, l.cols.ID)))
}

func (l *layout) storedEventID() string { return l.textOf(cmp.Or(l.cols.EventID, l.cols.ID)) }

// prefixed writes the prefix in hex, because the driver would take a question mark in it for a parameter.
func (l *layout) prefixed(bytes string) string {
	if l.prefix == "" {
		return bytes
	}
	return fmt.Sprintf("CONCAT(X'%x', %s)", l.prefix, bytes)
}

func (l *layout) eventIs(n int) string {
	value := "?"
	if l.isUUID(l.cols.EventID) {
		value = "UNHEX(REPLACE(?, '-', ''))"
	}
	return l.eventColumn() + " IN (" + value + strings.Repeat(", "+value, n-1) + ")"
}

// now is the database's clock with as many digits of seconds as the column keeps.
func (l *layout) now(name string) string {
	c, _ := l.catalog.column(name)
	return fmt.Sprintf("NOW(%d)", c.precision)
}

// roundUp is the most that the column's precision cuts from a time, in microseconds.
func (l *layout) roundUp(name string) int64 {
	c, _ := l.catalog.column(name)
	return int64(math.Pow10(6-c.precision)) - 1
}

// tag is event.Event.Tag, or NULL. ref refers to a column.
func (l *layout) tag(ref func(name string) string) string {
	return cmp.Or(sqlstore.TagExpr(outbox.MySQL, &l.cols, l.claim, func(name string) backend.Ref {
		c, _ := l.catalog.column(name)
		return backend.Ref{Expr: ref(name), Kind: mysqldialect.SQL.Kind(backend.Column{Type: c.Type})}
	}), "NULL")
}
