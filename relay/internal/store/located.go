package store

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/config"
	"github.com/postrider/postrider/relay/internal/cdc/parked"
	"github.com/postrider/postrider/relay/internal/db/position"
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

// topicSearch finds the unsent rows whose events are in Kafka.
type topicSearch struct {
	cfg    *config.Config
	q      Queue
	locate Locator
	limit  time.Duration // It is 0 for an operator's command, which can wait.
	log    *slog.Logger
	found  func(context.Context, []relay.SentRow) error
}

// markInto returns a topicSearch.found that marks the rows and counts them.
func markInto(q Queue, count *int) func(context.Context, []relay.SentRow) error {
	return func(ctx context.Context, sent []relay.SentRow) error {
		n, err := markSent(ctx, q, sent)
		*count += n
		return err
	}
}

// inherit searches only if the table may have been rewound.
func (s topicSearch) inherit(ctx context.Context, in position.Inheritance) error {
	if s.cfg.LogOnly() && in.Last != (position.Witness{}) {
		state, err := readParkedState(ctx, s.cfg)
		if err != nil {
			return err
		}
		if state.restarted { // An operator's snapshot repeats events on purpose, and source resume has searched already.
			in.Last = position.Witness{}
		}
	}
	if needed, err := mayBeRewound(ctx, s.q, in); !needed || err != nil {
		return err
	}
	return s.run(ctx)
}

// run only warns if the search fails, because that risks nothing but duplicates.
func (s topicSearch) run(ctx context.Context) error {
	search, cancel := context.WithCancel(ctx)
	defer cancel()
	if s.limit > 0 {
		defer time.AfterFunc(s.limit, cancel).Stop()
	}
	if err := s.readPages(search); err != nil && ctx.Err() == nil {
		s.log.Warn("cannot check whether unsent events are already in their topics; if the database was restored or moved, some may be published again",
			"error", err.Error())
	}
	return ctx.Err()
}

// readPages stops at the first page without a published event, because due events are published roughly in order.
func (s topicSearch) readPages(ctx context.Context) error {
	const pageRows = 20_000
	table := s.q.SQL()
	f := relay.Filter{States: waitingStates, Limit: pageRows}
	for {
		page, err := table.List(ctx, f)
		if err != nil || len(page) == 0 {
			return err
		}
		var visited []relay.SentRow
		var due int
		locations, err := s.locate(ctx, func(visit func(*relay.EventRow) error) error {
			return table.ReadRows(ctx, RowIDs(page), func(row *relay.EventRow) error {
				if mayBeReplay(row) || s.cfg.LogOnly() && parked.IsReplay(row.Row) {
					return nil
				}
				if row.State != relay.StateNew || !sqlstore.NotDue(row) {
					due++
				} else if s.limit > 0 { // Only an operator can have sent it early, which is too rare to delay a start for.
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
		if err != nil || len(sent) == 0 && due > pageRows/2 {
			return err
		}
		if err := s.found(ctx, sent); err != nil || len(page) < pageRows {
			return err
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

// findReplays tells which of the listed rows are FAILED and may be replays.
func findReplays(ctx context.Context, q Queue, listed map[relay.RowID]bool) (map[relay.RowID]bool, error) {
	table, replays := q.SQL(), map[relay.RowID]bool{}
	f := relay.Filter{States: []relay.State{relay.StateFailed}, Limit: 5000}
	for {
		page, err := table.List(ctx, f)
		if err == nil {
			ids := slices.DeleteFunc(RowIDs(page), func(id string) bool { return !listed[relay.RowID(id)] })
			err = table.ReadRows(ctx, ids, func(row *relay.EventRow) error {
				replays[row.Row] = mayBeReplay(row)
				return nil
			})
		}
		if err != nil {
			return nil, fmt.Errorf("look for replays: %w", err)
		}
		if len(page) < f.Limit {
			return replays, nil
		}
		f.After = page[len(page)-1].Row
	}
}
