package sqlite

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"strings"
	"time"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	backend "github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table"
	"github.com/postrider/postrider/relay/internal/source/table/scan"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/source/table/state"
)

// layout is the table as the relay uses it: expressions ready for SQL, each quoted. An expression of a
// column that the table lacks is "NULL".
type layout struct {
	*table.Layout // nil for a mapped table
	is            state.Conditions
	table         string
	catalog       catalog
	cols          event.Columns // resolved, "" where the table has none
	own           bool
	delete        bool // sent rows are deleted
	claim         event.ClaimMode
	prefix        string // of event ids
	guarded       bool   // ids may name another row later: marks are conditional on the event id too
	clocks        map[string]clock
	key           string
	eventID       string
	fresh         string // FROM of new rows, in the order of rowid
	rest          string // FROM of failed, dead and claimed rows
	byTime        string // FROM with scheduleIndex, or ""
	scan          scan.Table
}

// col quotes the column's name, or gives NULL when the table has none.
func col(name string) string {
	if name == "" {
		return "NULL"
	}
	return outbox.SQLite.QuoteIdent(name)
}

// lit quotes a text for SQL.
func lit(s string) string { return "'" + strings.ReplaceAll(s, "'", "''") + "'" }

// list writes row ids, which must be integers, for IN. It uses JSON so that there is no limit on how many.
func list(rows []event.RowID) string {
	return "SELECT value FROM json_each(" + lit("["+backend.IntegerList(rows)+"]") + ")"
}

// text reads a column as text whatever the driver would make of its declared type.
func text(name string) string {
	if name == "" {
		return "NULL"
	}
	return "CAST(" + col(name) + " AS TEXT)"
}

// payload reads bytes as bytes and everything else as its text. The driver makes nil of empty bytes,
// which would be a tombstone, but not of empty text.
func payload(name string) string {
	return fmt.Sprintf("CASE typeof(%[1]s) WHEN 'blob' THEN iif(length(%[1]s) = 0, '', %[1]s) WHEN 'null' THEN NULL ELSE CAST(%[1]s AS TEXT) END", col(name))
}

// findTable sets a layout without columns.
func (s *tableDriver) findTable(ctx context.Context) error {
	t := s.options.Table
	c, found, near, err := readCatalog(ctx, s.read, t.Name)
	switch {
	case err != nil:
		return err
	case !found:
		return missingTable(t.Name, near)
	case t.TimeZone != "" && !strings.EqualFold(t.TimeZone, "UTC") && !strings.EqualFold(t.TimeZone, "Etc/UTC"):
		return usage("outbox.time_zone", fmt.Sprintf("cannot use %q: SQLite supports only UTC", t.TimeZone), "leave it empty, and write times in UTC")
	}
	s.table.Store(&layout{table: col(c.name), catalog: c})
	return nil
}

// newLayout makes the checks that only SQLite needs. Every problem is a Diagnosis.
func newLayout(ctx context.Context, db *sql.DB, c catalog, t *table.Layout) (*layout, error) {
	o := t.Options
	l := &layout{Layout: t, table: col(c.name), catalog: c, cols: t.Columns, own: o.Table.Own, delete: o.Table.AfterSend == "delete",
		prefix: o.Table.EventIDPrefix, claim: o.Claim, key: sqlstore.KeyExpr(&t.Columns, text)}
	if err := preflight.Run(o.Report, []preflight.Check{
		{ID: "table.ids", Run: l.checkIDs},
		{ID: "table.types", Run: func() error { return l.readClocks(ctx, db) }},
		{ID: "table.types", Run: l.checkPayload},
	}); err != nil {
		return nil, err
	}
	if l.eventID = text(cmp.Or(l.cols.EventID, l.cols.ID)); l.prefix != "" {
		l.eventID = "(" + lit(l.prefix) + " || " + l.eventID + ")"
	}
	l.is = t.Conditions(state.SQL{
		Column: col, Value: lit, Attempts: l.retries(), Due: l.due(), ClaimExpired: l.claimExpired(), Now: now,
		Time:        func(name string) string { return columnMillis(col(name)) },
		Plus:        func(at string, d time.Duration) string { return fmt.Sprintf("%s + %d", at, d.Milliseconds()) },
		HasFraction: func(at string) string { return at + " % 1000 <> 0" },
	})
	found, err := l.chooseScans(ctx, db)
	l.Diagnoses.Add(found...)
	l.describeScan()
	return l, err
}

func missingTable(name string, near []string) error {
	reason := "does not exist"
	if len(near) > 0 {
		reason += fmt.Sprintf(" (the file has %s)", strings.Join(near[:min(len(near), 8)], ", "))
	} else {
		reason += " (the file has no tables)"
	}
	return new(backend.MissingError).Setup(fmt.Sprintf("table %q", name), reason)
}

// tag is event.Event.Tag as text, or NULL. prefix qualifies the columns.
func (l *layout) tag(prefix string) string {
	tag := sqlstore.TagExpr(outbox.SQLite, &l.cols, l.claim, func(name string) backend.Ref { return backend.Ref{Expr: prefix + col(name)} })
	if tag == "" {
		return "NULL"
	}
	return "CAST(" + tag + " AS TEXT)"
}
