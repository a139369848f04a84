package store

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

const (
	sentSample = 200
	// sentWindow is how many of the newest rows are searched for the sample.
	sentWindow = 10_000
)

// RecentlySent returns a sample of the newest sent events, without payloads. It takes no lock and does not read the change
// log, so it can run beside a starting relay. In log-only mode, a row therefore counts as sent unless it is parked.
func RecentlySent(ctx context.Context, o Outbox) ([]event.EventRow, error) {
	l, ok := o.(*logOnly)
	if !ok {
		page, err := sampleNewest(ctx, o.Queue().SQL(), event.StateSent)
		return page.Rows, err
	}
	table, err := l.historyRows(ctx, event.Filter{})
	if table == nil { // This mode does not require SELECT on the outbox table.
		return nil, err
	}
	page, err := sampleNewest(ctx, table.SQL())
	if err != nil {
		return nil, err
	}
	allPassed := func(context.Context, []*event.Event) func(string) bool { return func(string) bool { return true } }
	err = l.overlayWith(ctx, page.Rows, l.listedCopies(), allPassed)
	return slices.DeleteFunc(page.Rows, func(row event.EventRow) bool { return row.State != event.StateSent }), err
}

// sampleNewest refuses to sort a large table, which every start of a relay would repeat.
func sampleNewest(ctx context.Context, table *sqlstore.Admin, states ...event.State) (page sqlstore.Listing, err error) {
	if table.NeedsSort() {
		beyond, err := table.Query(ctx, fmt.Sprintf("SELECT 1 FROM %s LIMIT 1 OFFSET %d", table.Table, sentWindow))
		if err != nil {
			return page, err
		}
		if len(beyond) > 0 {
			return page, errors.New("the table is large, and no index has all of its rows in their order")
		}
	}
	return table.Browse(ctx, event.Filter{States: states, Limit: sentSample}, sqlstore.Window{Rows: sentWindow})
}
