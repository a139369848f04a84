package parked

import (
	"context"
	"strings"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/source/db"
)

// The marker tells the parked table from a recreated one. It is a third row of the state table, because earlier releases
// would show any row of the parked table as an event. Like the bookmark, it has a seq of 0, and Release clears it.
const markerRow = "3"

// Mark adds the marker.
func (t *Table) Mark(ctx context.Context) error {
	return t.exec(ctx, "INSERT INTO "+t.state+" (id, seq, start_position) VALUES ("+markerRow+", 0, 'marker') "+t.dialect.Upsert("id", "start_position"))
}

// Unmark clears the marker if only the parked table is missing, so that it cannot vouch for the next one.
func (t *Table) Unmark(ctx context.Context) error {
	if missing, err := t.Missing(ctx); err != nil || len(missing) != 1 {
		return err
	}
	if !db.NoTable(t.exec(ctx, "SELECT 1 FROM "+t.events+" WHERE 1 = 0")) { // MySQL also hides the tables that a user may not read.
		return nil
	}
	return t.exec(ctx, "UPDATE "+t.state+" SET start_position = '' WHERE id = "+markerRow)
}

// Probe reads what package dropped needs to know of the parked tables.
type Probe struct {
	Query   db.Query
	Dialect db.Dialect
	Outbox  string // the name of the outbox table
}

// Probe uses the table's own connections.
func (t *Table) Probe() Probe {
	bound := func(ctx context.Context) (context.Context, context.CancelFunc) {
		return context.WithTimeout(ctx, statementTimeout)
	}
	return Probe{db.Querier(t.db, bound), t.dialect, t.options.Table.Name}
}

// Names returns the names of the parked table and its state table, for messages.
func (p Probe) Names() (events, state string) {
	return strings.Join(derive(p.Outbox, eventsSuffix), "."), strings.Join(derive(p.Outbox, stateSuffix), ".")
}

// Marked reports whether both tables exist, and whether they have the marker.
func (p Probe) Marked(ctx context.Context) (exists, marked bool, err error) {
	rows, err := p.Query(ctx, "SELECT (SELECT 1 FROM "+quoted(p.Dialect, p.Outbox, eventsSuffix)+" WHERE 1 = 0) FROM "+
		quoted(p.Dialect, p.Outbox, stateSuffix)+" WHERE id = "+markerRow+" AND start_position <> ''")
	if db.NoTable(err) {
		return false, false, nil
	}
	return true, len(rows) > 0, err
}

// HasRows reports whether the parked table exists and has rows. Replays count only if asked for.
func (p Probe) HasRows(ctx context.Context, replays bool) (bool, error) {
	rows, err := p.Query(ctx, "SELECT concat(max(id)) FROM "+quoted(p.Dialect, p.Outbox, eventsSuffix))
	if db.NoTable(err) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	last := rows[0][0].String
	return last != "" && (replays || !strings.HasPrefix(last, "-")), nil
}

// OutboxStorage returns the result of Dialect.StorageQuery for the outbox table, or "" if that table is missing.
func (p Probe) OutboxStorage(ctx context.Context) (string, error) {
	parts, err := outbox.SplitTable(p.Outbox)
	if err != nil {
		return "", err
	}
	rows, err := p.Query(ctx, p.Dialect.StorageQuery(parts))
	if len(rows) == 0 {
		return "", err
	}
	return rows[0][0].String, err
}
