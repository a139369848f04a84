// Package dialects chooses a database's SQL. Unlike package drivers, it has every database in the slim build too.
package dialects

import (
	"github.com/postrider/postrider/relay/internal/source/sqlite/sqlitedialect"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/mysql/mysqldialect"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgdialect"
)

// For returns a database's SQL. To read times without a zone, use the Dialect of a table's db.Catalog.
func For(engine outbox.Dialect) db.Dialect {
	switch engine {
	case outbox.Postgres:
		return pgdialect.SQL
	case outbox.SQLite:
		return sqlitedialect.SQL
	}
	return mysqldialect.SQL
}
