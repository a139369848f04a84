// Package drivers chooses the database package for a URL. The build tag postrider_slim leaves only PostgreSQL, so other
// packages that an embedded relay links must reach MySQL and SQLite through this one.
package drivers

import (
	"context"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/db/partition"
	"github.com/postrider/postrider/relay/internal/source/mysql/mysqlpartition"
	"github.com/postrider/postrider/relay/internal/source/postgres"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgpartition"
	"github.com/postrider/postrider/relay/internal/source/table"
)

// Connect implements table.Connect.
func Connect(ctx context.Context, o event.StoreOptions) (table.Driver, error) {
	switch db.EngineOf(o.URL) {
	case outbox.Postgres:
		return postgres.TableAccess(ctx, o)
	case outbox.MySQL:
		return connectMySQL(ctx, o)
	case outbox.SQLite:
		return connectSQLite(ctx, o)
	}
	return nil, UnknownScheme()
}

// UnknownScheme quotes nothing: in a malformed URL, the text before the first colon can hold a password.
func UnknownScheme() error {
	return diagnosis.Usage.New("database.url",
		"invalid or unsupported URL").Say("use postgres://, mysql://, mariadb:// or sqlite:")
}

// Partitions returns how a database's partitions are maintained. SQLite has none.
func Partitions(engine outbox.Dialect) partition.OpenEngine {
	if engine == outbox.Postgres {
		return pgpartition.Open
	}
	return mysqlpartition.Open
}
