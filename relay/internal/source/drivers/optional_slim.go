//go:build postrider_slim

package drivers

import (
	"context"
	"database/sql"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/source/table"
)

// Missing returns why this build cannot open a database, or nil.
func Missing(engine outbox.Dialect) error {
	if engine != outbox.MySQL && engine != outbox.SQLite {
		return nil
	}
	return &diagnosis.Diagnosis{Kind: diagnosis.Usage, Thing: "database.url",
		Reason: "the build tag postrider_slim leaves out MySQL, MariaDB and SQLite", Fix: diagnosis.Say("use PostgreSQL, or build without the tag")}
}

// OpenMySQL fails in this build.
func OpenMySQL(context.Context, string) (*sql.DB, error) { return nil, Missing(outbox.MySQL) }

// OpenBinlog fails in this build.
func OpenBinlog(context.Context, cdc.Options) (cdc.Log, error) { return nil, Missing(outbox.MySQL) }

func connectMySQL(context.Context, event.StoreOptions) (table.Driver, error) {
	return nil, Missing(outbox.MySQL)
}

func connectSQLite(context.Context, event.StoreOptions) (table.Driver, error) {
	return nil, Missing(outbox.SQLite)
}
