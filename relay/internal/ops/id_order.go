package ops

import (
	"time"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/schedule"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// FixIDBlocks is the remedy for what IDBlocks reports.
const FixIDBlocks = "if the database assigns the ids, slow transactions or clocks explain this, so set outbox.order_by to the id column; " +
	"if the application does, set it to the creation time or a sequence number; either needs a companion table"

// OrdersByIDAlone reports whether a table of the user's is polled in id order without the configuration saying so.
func OrdersByIDAlone(cfg *config.Config, a *sqlstore.Admin) bool {
	return cfg.Outbox.OrderBy == "" && !cfg.Table().Own && !cfg.LogOnly() && a.IntegerIDs() && a.Columns.CreatedAt != ""
}

// IDBlocks is mapping.IDBlocks for rows with integer ids.
func IDBlocks(table *sqlstore.Admin, rows []event.EventRow) string {
	var sample []mapping.IDSample
	for i := range rows {
		sample = mapping.AppendIDSample(sample, &rows[i].Event)
	}
	if table.Mapped == nil && !table.ReusesIDs { // The database can assign the ids, so a slow transaction is the likelier cause.
		return mapping.IDBlocks(sample, schedule.DefaultMargin)
	}
	return mapping.IDBlocks(sample, time.Second)
}
