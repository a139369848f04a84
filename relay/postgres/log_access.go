package postgres

import (
	"cmp"
	"context"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/pgtable"
)

// LogAccess connects on behalf of the relay's WAL reader. It is not for use by applications.
func LogAccess(ctx context.Context, url string) (*pgtable.Access, error) {
	o := withDefaults(relay.StoreOptions{URL: url, Relay: "tail"})
	config, err := connConfig(o)
	if err != nil {
		return nil, err
	}
	conn, pooled, err := probe(ctx, config, o)
	if err != nil {
		return nil, err
	}
	_ = conn.Close(ctx)
	return &pgtable.Access{
		Config: config, Pooled: pooled, Describe: describeForLog,
		Explain: func(ctx context.Context, err error) error { return unreached(ctx, config, err) },
	}, nil
}

func describeForLog(ctx context.Context, conn *pgx.Conn, table relay.Table) (*pgtable.Table, error) {
	c, err := readCatalog(ctx, conn, table.Name)
	if err != nil {
		return nil, err
	}
	l := &layout{catalog: c, table: c.quoted(), cols: table.Columns, zone: cmp.Or(table.TimeZone, c.zone)}
	for _, check := range []func() error{l.checkServer, l.resolve, l.checkTypes, func() error { return l.checkZone(ctx, conn) }} {
		if err := check(); err != nil {
			return nil, err
		}
	}
	states := table.States
	if status, _ := c.column(l.cols.Status); status.kind == "bool" { // "f", "no" and "0" all mean false
		for _, word := range []*string{&states.New, &states.Sending, &states.Sent, &states.Failed, &states.Dead} {
			// A value that is no boolean stays as it is, and matches no row.
			if err := conn.QueryRow(ctx, "SELECT $1::text::bool::text", *word).Scan(word); conn.IsClosed() {
				return nil, err
			}
		}
	}
	id, _ := c.column(l.cols.ID)
	return &pgtable.Table{
		OID: c.oid, Name: l.table, User: quote(c.user), Columns: l.cols, States: states, Zone: l.zone,
		IntegerID: slices.Contains([]string{"int2", "int4", "int8"}, id.kind), RowSecurity: c.rowSecurity,
	}, nil
}
