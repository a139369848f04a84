package postgres

import (
	"context"
	"database/sql"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgconnect"
	"github.com/postrider/postrider/relay/internal/source/table"
)

// OpenDB connects to database.url for work on tables rather than events. Why there is no connection it
// says in Open's words, as a Diagnosis; a context that ended is returned as it is.
func OpenDB(ctx context.Context, url string) (*sql.DB, error) {
	o := table.WithDefaults(event.StoreOptions{URL: url, Relay: "schema"})
	p, err := pgconnect.Open(ctx, o, 0) // the inbox works on older servers
	if err != nil {
		return nil, err
	}
	_ = p.Conn.Close(ctx)
	if p.Pooled && p.Config.DefaultQueryExecMode == pgx.QueryExecModeCacheStatement {
		// Named statements would stay behind on the pooler's server connections. This mode uses none, and
		// still encodes arguments by the server's parameter types.
		p.Config.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe
	}
	return stdlib.OpenDB(*p.Config), nil
}
