package store

import (
	"context"

	"github.com/postrider/postrider/relay/internal/event"
)

// markParked records that rows were read from the parked table.
func markParked(rows []event.EventRow) []event.EventRow {
	for i := range rows {
		rows[i].ParkedRow = rows[i].Row
	}
	return rows
}

// FindOutboxRows sets OutboxRow for events that were read from a parked table alone. List and Get leave that out,
// because it scans an outbox table without an index on the event id.
func FindOutboxRows(ctx context.Context, o Outbox, rows []event.EventRow) error {
	var parked []*event.EventRow
	var events []*event.Event
	for i := range rows {
		if row := &rows[i]; row.OutboxRow == "" && row.ParkedRow == row.Row {
			parked, events = append(parked, row), append(events, &row.Event)
		}
	}
	if len(parked) == 0 {
		return nil
	}
	table, err := o.Table(ctx)
	if unreadable(err) {
		return nil
	} else if err != nil {
		return err
	}
	found, err := findTwins(ctx, table.SQL(), events)
	for _, row := range parked {
		if twin := found.of(&row.Event); twin != nil {
			row.OutboxRow = twin.Row
		}
	}
	return err
}
