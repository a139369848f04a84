// Package drivers chooses the database package for a URL.
package drivers

import (
	"context"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/db"
	"github.com/postrider/postrider/relay/internal/table"
	"github.com/postrider/postrider/relay/mysql"
	"github.com/postrider/postrider/relay/postgres"
	"github.com/postrider/postrider/relay/sqlite"
)

// Connect implements table.Connect.
func Connect(ctx context.Context, o relay.StoreOptions) (table.Driver, error) {
	switch db.EngineOf(o.URL) {
	case outbox.Postgres:
		return postgres.TableAccess(ctx, o)
	case outbox.MySQL:
		return mysql.TableAccess(ctx, o)
	case outbox.SQLite:
		return sqlite.TableAccess(ctx, o)
	}
	return nil, UnknownScheme()
}

// UnknownScheme quotes nothing: in a malformed URL, the text before the first colon can hold a password.
func UnknownScheme() error {
	return &relay.SetupError{Kind: relay.SetupUsage, Thing: "database.url",
		Reason: "invalid or unsupported URL", Fix: "use postgres://, mysql://, mariadb:// or sqlite:"}
}
