//go:build !postrider_slim

package drivers

import (
	"context"
	"database/sql"

	_ "modernc.org/sqlite" // database/sql driver "sqlite"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/source/mysql"
	"github.com/postrider/postrider/relay/internal/source/mysql/binlog"
	"github.com/postrider/postrider/relay/internal/source/sqlite"
	"github.com/postrider/postrider/relay/internal/source/table"
)

// Missing returns why this build cannot open a database, or nil.
func Missing(outbox.Dialect) error { return nil }

// OpenMySQL connects to MySQL or MariaDB.
func OpenMySQL(ctx context.Context, url string) (*sql.DB, error) { return mysql.OpenDB(ctx, url) }

// OpenBinlog opens the change log of MySQL or MariaDB.
func OpenBinlog(ctx context.Context, o cdc.Options) (cdc.Log, error) { return binlog.Open(ctx, o) }

func connectMySQL(ctx context.Context, o event.StoreOptions) (table.Driver, error) {
	return mysql.TableAccess(ctx, o)
}

func connectSQLite(ctx context.Context, o event.StoreOptions) (table.Driver, error) {
	return sqlite.TableAccess(ctx, o)
}
