package store

import (
	"context"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/text/redirect"
)

// Locator looks for events in their topics. The result has an element for each event, in the order of the visits.
type Locator func(ctx context.Context, events func(visit func(*relay.EventRow) error) error) ([]Location, error)

// Location is what a Locator has found of an event.
type Location struct {
	// Receipt is that of a committed record with the event's id, key and value, written after the event was.
	Receipt *relay.Receipt
	// MayBeGone means that retention or compaction can have removed such a record.
	MayBeGone bool
}

// waitingStates are those of a row that a relay may still publish.
var waitingStates = []relay.State{relay.StateNew, relay.StateSending, relay.StateFailed, relay.StateDead}

// markLocated marks the unsent rows whose events are in Kafka. Events are published roughly in order, so it stops at
// the first page without any.
func markLocated(ctx context.Context, q Queue, locate Locator) (marked int, err error) {
	const pageRows = 20_000
	table := q.SQL()
	f := relay.Filter{States: waitingStates, Limit: pageRows}
	for {
		page, err := table.List(ctx, f)
		if err != nil || len(page) == 0 {
			return marked, err
		}
		var visited []relay.SentRow
		locations, err := locate(ctx, func(visit func(*relay.EventRow) error) error {
			return table.ReadRows(ctx, RowIDs(page), func(row *relay.EventRow) error {
				if mayBeReplay(row) {
					return nil
				}
				if row.State == relay.StateNew && sqlstore.NotDue(row) {
					return nil
				}
				visited = append(visited, relay.SentRow{Row: row.Row, Event: relay.HashEvent(row.ID)})
				return visit(row)
			})
		})
		var sent []relay.SentRow
		for i, at := range locations {
			if at.Receipt != nil {
				sent = append(sent, relay.SentRow{Row: visited[i].Row, Event: visited[i].Event, Receipt: *at.Receipt})
			}
		}
		if err != nil || len(sent) == 0 && len(visited) > pageRows/2 {
			return marked, err
		}
		n, err := markSent(ctx, q, sent)
		if marked += n; err != nil || len(page) < pageRows {
			return marked, err
		}
		f.After = page[len(page)-1].Row
	}
}

// mayBeReplay reports whether an operator may have asked for a published row to be sent again. Some tables keep no trace
// of the first send. There a replay shows only as a FAILED row without a failure, and a duplicate is better than dropping it.
func mayBeReplay(row *relay.EventRow) bool {
	if row.Receipt != nil || !row.SentAt.IsZero() || sqlstore.Replayed(&row.Event) {
		return true
	}
	noError := row.LastError == "" || row.LastError == redirect.With("", redirect.Topic(row.LastError))
	return row.State == relay.StateFailed && (row.RetryCount == 0 || noError)
}
