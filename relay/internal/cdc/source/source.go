// Package source selects the change log reader for a database.
package source

import (
	"context"
	"log/slog"
	"strings"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/config"
	"github.com/postrider/postrider/relay/internal/cdc"
	"github.com/postrider/postrider/relay/internal/cdc/binlog"
	"github.com/postrider/postrider/relay/internal/cdc/pgwal"
)

// Options describes the configured outbox table. log may be nil.
func Options(cfg *config.Config, log *slog.Logger) cdc.Options {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return cdc.Options{URL: cfg.StoreURL(), Name: cfg.Outbox.Name, Table: cfg.Table(), Logger: log}
}

// Open opens the change log of the database at o.URL.
func Open(ctx context.Context, o cdc.Options) (cdc.Log, error) {
	switch scheme, _, _ := strings.Cut(o.URL, ":"); scheme {
	case "postgres", "postgresql":
		return pgwal.Open(ctx, o)
	case "mysql", "mariadb":
		return binlog.Open(ctx, o)
	}
	return nil, &relay.SetupError{Kind: relay.SetupUsage, Thing: "relay.source",
		Reason: "only PostgreSQL, MySQL and MariaDB have a change log to tail", Fix: "use source: poll"}
}
