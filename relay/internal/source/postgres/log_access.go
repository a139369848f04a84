package postgres

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgconnect"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgtable"
	"github.com/postrider/postrider/relay/internal/source/table"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// LogAccess connects on behalf of the relay's WAL reader.
func LogAccess(ctx context.Context, url string) (*pgtable.Access, error) {
	o := table.WithDefaults(event.StoreOptions{URL: url, Relay: "tail"})
	p, err := pgconnect.Open(ctx, o, minVersion)
	if err != nil {
		return nil, err
	}
	charset, err := pgtable.CharsetOf(ctx, p.Conn.PgConn())
	if _ = p.Conn.Close(ctx); err != nil {
		return nil, err
	}
	return &pgtable.Access{
		Config: p.Config, Pooled: p.Pooled, Charset: charset, Describe: describeForLog,
		Explain: func(ctx context.Context, err error) error { return pgconnect.ExplainContext(ctx, url, p.Config, err) },
	}, nil
}

func describeForLog(ctx context.Context, conn *pgx.Conn, table event.Table) (*pgtable.Table, error) {
	c, err := readCatalog(ctx, conn, table.Name, "SELECT")
	if err != nil {
		return nil, sqlstore.Renamed(err)
	}
	l := &layout{catalog: c, table: c.quoted(), zone: cmp.Or(table.TimeZone, c.zone)}
	m, err := mapping.ResolveLog(table, mapping.Catalog{Table: l.table, Columns: c.columnNames(), Find: func(name string) string {
		found, _ := c.column(name)
		return found.name
	}})
	if err := cmp.Or(l.checkServer(), err); err != nil {
		return nil, err
	}
	if err := l.checkDecodable(m.Columns); err != nil {
		return nil, err
	}
	l.cols.CreatedAt = m.Columns.CreatedAt
	if err := l.checkZone(ctx, conn); err != nil {
		return nil, err
	}
	return &pgtable.Table{
		OID: c.oid, Name: l.table, User: quote(c.user), Mapping: m, Zone: l.zone, Integer: l.isInteger, RowSecurity: c.rowSecurity,
	}, nil
}

// checkDecodable refuses the types that the log does not show as a poller reads them.
func (l *layout) checkDecodable(c event.Columns) error {
	text := []string{"json", "jsonb", "text", "varchar"}
	for name, types := range map[string][]string{c.Headers: text, c.Payload: append(text, "bytea")} {
		if column, mapped := l.catalog.column(name); mapped && !slices.Contains(types, column.kind) {
			return l.usage(fmt.Sprintf("column %q has unsupported type %s", name, column.sqlType), diagnosis.Say("map a column of type "+strings.Join(types, ", ")))
		}
	}
	return nil
}
