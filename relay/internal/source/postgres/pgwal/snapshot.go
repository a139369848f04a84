package pgwal

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgtable"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

const (
	snapshotEvents = 2000
	snapshotBytes  = 4 << 20
)

// unsent is the condition that a row is not marked as sent.
func unsent(m *mapping.Log) string {
	switch m.Marker {
	case mapping.ByStatus:
		return quote(m.Columns.Status) + "::text IS DISTINCT FROM '" + strings.ReplaceAll(m.Table.States.Sent, "'", "''") + "'"
	case mapping.ByNullTime:
		return db.UnsentTime(quote(m.Columns.SentAt) + "::text")
	}
	return "TRUE"
}

func snapshotQuery(t *pgtable.Table) string {
	m := t.Mapping
	names := slices.Concat(columnNames(m), m.OrderBy)
	for i := range names {
		names[i] = quote(names[i])
	}
	sql := "SELECT " + strings.Join(names, ", ") + " FROM " + t.Name + " t WHERE " + unsent(m)
	order, total := m.SnapshotOrder(t.Integer)
	for i, name := range order {
		if order[i] = "t." + quote(name); !slices.Contains(m.ID, name) {
			order[i] += " NULLS FIRST"
		}
	}
	if !total { // A table does not record commit order. Transaction and command ids come closest.
		order = append(order, "age(t.xmin) DESC, t.cmin::text::int8, t.ctid")
	}
	return sql + " ORDER BY " + strings.Join(order, ", ")
}

func (l *walLog) checkSnapshot(ctx context.Context, t *pgtable.Table) error {
	var allowed bool
	err := l.query(ctx, "SELECT has_table_privilege($1::oid, 'SELECT')", []any{t.OID}, &allowed)
	if err == nil && !allowed {
		err = setupError(diagnosis.Permission, "user "+t.User+" lacks the SELECT privilege for the snapshot", diagnosis.SQL("GRANT SELECT ON "+t.Name+" TO "+t.User))
	}
	if t.RowSecurity {
		return combine(err, setupError(diagnosis.Permission, "row security could hide rows from the snapshot",
			diagnosis.Say("if only Postrider logs in as this user, exempt it from row security on all tables: ").SQL("ALTER ROLE "+t.User+" BYPASSRLS")))
	}
	return err
}

// snapshot reads the unsent rows that an exported snapshot sees. They arrive in the same text format as streamed rows.
func (l *walLog) snapshot(ctx context.Context, t *pgtable.Table, exported string, emit func([]*event.Event) error) error {
	conn, err := l.dial(ctx, l.access.Config.Config.Copy())
	if err != nil {
		return err
	}
	defer closeConn(conn)
	begin := "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET LOCAL row_security = off"
	if exported != "" { // a preview has no slot
		begin += "; SET TRANSACTION SNAPSHOT '" + exported + "'"
	}
	begin += "; SELECT set_config('bytea_output', 'hex', true); " + fmt.Sprintf(liftTimeouts, true) // A pooler may hand the session on.
	if err := conn.Exec(ctx, begin).Close(); err != nil {
		return err
	}
	if err := lockUnchanged(ctx, conn, l.access.Charset.Encode(t.Name), t.OID); err != nil {
		return err
	}
	var now time.Time
	if err := l.query(ctx, "SELECT now()", nil, &now); err != nil {
		return err
	}
	rows := conn.ExecParams(ctx, l.access.Charset.Encode(snapshotQuery(t)), nil, nil, nil, nil)
	var (
		m     *mapper
		batch []*event.Event
		size  int64
	)
	flush := func() error {
		if m.largeObjects {
			if err := l.rejectLargeObjects(ctx, batch...); err != nil {
				return err
			}
		}
		return emit(batch)
	}
	for rows.NextRow() {
		if m == nil {
			if m, err = l.newMapper(t, resultColumns(rows.FieldDescriptions())); err != nil {
				return err
			}
		}
		e, err := m.event(ctx, rows.Values(), now, now)
		if err != nil {
			return err
		}
		if e == nil {
			continue
		}
		if batch, size = append(batch, e), size+e.Size(); len(batch) == snapshotEvents || size >= snapshotBytes {
			if err := flush(); err != nil {
				return err
			}
			batch, size = nil, 0
		}
	}
	if _, err := rows.Close(); err != nil || len(batch) == 0 {
		return err
	}
	return flush()
}

// lockUnchanged fails if the table was rewritten after the snapshot was taken, which would make it look empty.
func lockUnchanged(ctx context.Context, conn *pgconn.PgConn, table string, oid uint32) error {
	results, err := conn.Exec(ctx, fmt.Sprintf(`LOCK TABLE %s IN ACCESS SHARE MODE; SELECT 1 FROM pg_class
		WHERE oid IN (SELECT relid::oid FROM pg_partition_tree(%[2]d::oid) UNION SELECT %[2]d::oid) AND relfilenode <> pg_relation_filenode(oid)`,
		table, oid)).ReadAll()
	if err == nil && len(results[len(results)-1].Rows) > 0 {
		return errors.New("the table was rewritten or truncated as the snapshot began; try again")
	}
	return err
}

func resultColumns(fields []pgconn.FieldDescription) []column {
	columns := make([]column, len(fields))
	for i, f := range fields {
		columns[i] = column{f.Name, f.DataTypeOID}
	}
	return columns
}
