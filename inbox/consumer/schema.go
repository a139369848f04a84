package consumer

import (
	"context"
	"fmt"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/outbox"
)

// qualifyTables adds the schema to the tables' names before any handler runs. A handler's SET search_path or USE outlasts
// its transaction, and would send the connection's later statements to a tenant's tables.
func (a *applier) qualifyTables(ctx context.Context) error {
	if a.Dialect == outbox.SQLite {
		return nil
	}
	for _, name := range []*string{&a.Inbox.Table, &a.Inbox.HorizonTable, &a.ParkedTable} {
		if parts, _ := outbox.SplitTable(*name); len(parts) != 1 {
			continue
		}
		schema, err := a.schemaOf(ctx, *name)
		if err != nil {
			return fmt.Errorf("find the schema of %s: %w", *name, err)
		} else if schema[0] != "" {
			*name = a.Dialect.QuoteIdent(schema[0]) + "." + *name
		}
	}
	if a.parked = a.newParkedTable(); a.positions.Table != nil {
		a.positions.Name = newPositions(a.Options).Name
	}
	if a.pool.Opening = a.opening(); a.ownFence {
		a.Fence = inbox.New(a.Dialect, a.Group, a.Inbox)
	}
	return nil
}

// schemaOf returns one name, which is empty if PostgreSQL has no such table. With a Fence or Hold, the consumer needs fewer.
func (a *applier) schemaOf(ctx context.Context, table string) ([]string, error) {
	if a.Dialect != outbox.Postgres {
		return a.pool.ReadOwn(ctx, "SELECT DATABASE()")
	}
	quoted, _ := a.Dialect.QuoteTable(table)
	return a.pool.ReadOwn(ctx, "SELECT (SELECT nspname::text FROM pg_namespace JOIN pg_class ON relnamespace = pg_namespace.oid "+
		"WHERE pg_class.oid = to_regclass($1))", quoted)
}
