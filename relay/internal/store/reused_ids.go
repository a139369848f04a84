package store

import (
	"context"
	"log/slog"

	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/lineage"
)

// GuardNumbers returns nil if the event ids are known not to be row numbers. In log-only mode, it opens the outbox table only
// once an id looks like one.
func GuardNumbers(cfg *Target, o Outbox, site *lineage.Site, log *slog.Logger) *lineage.NumberGuard {
	if cfg.Table().Own && cfg.LogOnly() || !cfg.LogOnly() && o.Queue().SQL().IDCounter == nil {
		return nil
	}
	return lineage.NewNumberGuard(site, cfg.Table().Name, func(ctx context.Context) (db.Counter, error) {
		table, err := o.Table(ctx)
		if unreadable(err) { // The log can be read without the table.
			return db.Counter{}, nil
		} else if err != nil {
			return db.Counter{}, err
		}
		if read := table.SQL().IDCounter; read != nil {
			return read(ctx)
		}
		return db.Counter{}, lineage.ErrNotNumbered
	}, log)
}
