package store

import (
	"context"
	"log/slog"
	"strconv"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db/position"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// warnOfReusedIDs is for a table that no longer shows the last published event as sent. Retention can explain that,
// but not a new row at or below that event's id. A failed read only costs the warning.
func warnOfReusedIDs(ctx context.Context, cfg *Target, q Queue, last position.Witness, log *slog.Logger) {
	reached, err := strconv.ParseInt(last.Row, 10, 64)
	if err != nil || cfg.LogOnly() {
		return
	}
	if rows, err := q.SQL().Rows(ctx, []string{last.Row}); err != nil || len(rows) > 0 && rows[0].State == event.StateSent {
		return // A new prefix also makes the last event look like another.
	}
	waiting, _ := q.List(ctx, event.Filter{States: waitingStates, Limit: 1})
	if len(waiting) == 0 {
		return
	}
	// Rows that wait behind a failure or for their time are normally below the last published one.
	first := &waiting[0]
	if first.State != event.StateNew || sqlstore.NotDue(first) || mayBeReplay(first) {
		return
	}
	if id, err := strconv.ParseInt(string(first.Row), 10, 64); err == nil && id <= reached && first.ID == cfg.Outbox.EventIDPrefix+string(first.Row) {
		log.Warn("row ids seem to have gone back, as after a truncation; event ids are made from them, so consumers may drop new events as duplicates",
			"row", id, "last_published_row", reached, "advice", "unless you have done so, raise the table's id counter or, after a truncation, change outbox.event_id_prefix; "+
				"see docs/runbook.md#truncated-recreated-and-restored-tables")
	}
}
