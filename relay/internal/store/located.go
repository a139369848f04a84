package store

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/cdc/parked"
	"github.com/postrider/postrider/relay/internal/source/lineage"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/text/redirect"
)

// Locator looks for events in their topics. The result has an element for each event, in the order of the visits.
type Locator func(ctx context.Context, events func(visit func(*event.EventRow) error) error) ([]Location, error)

// Location is what a Locator has found of an event.
type Location struct {
	// Receipt is that of a committed record with the event's id, key and value, written after the event was.
	Receipt *event.Receipt
	// MayBeGone means that retention or compaction can have removed such a record.
	MayBeGone bool
	// Differs means that a record has the event's id but another key or value, as after a change of the field rules.
	Differs bool
	// Earlier means that the record is slightly older than the event. Either the clocks differ, or it is another event's.
	Earlier bool
}

// WaitingStates are those of a row that a relay may still publish.
var WaitingStates = []event.State{event.StateNew, event.StateSending, event.StateFailed, event.StateDead}

// topicSearch finds the unsent rows whose events are in Kafka.
type topicSearch struct {
	cfg    *Target
	q      Queue
	locate Locator
	limit  time.Duration // It is 0 for an operator's command, which can wait.
	log    *slog.Logger
	found  func(context.Context, []event.SentRow) error
}

// Searcher returns a starting relay's lineage.Options.Search, which gives up after limit.
func Searcher(cfg *Target, q Queue, locate Locator, limit time.Duration, log *slog.Logger) func(context.Context, lineage.Decision) error {
	return func(ctx context.Context, d lineage.Decision) error {
		return topicSearch{cfg: cfg, q: q, locate: locate, limit: limit, log: log, found: markInto(q, new(0))}.run(ctx, d.Search)
	}
}

// run only warns if the search fails, because that risks nothing but duplicates.
func (s topicSearch) run(ctx context.Context, kind lineage.Search) error {
	if kind == lineage.NoSearch {
		return nil
	}
	var report searchReport
	defer report.log(s.log)
	search, cancel := context.WithCancel(ctx)
	defer cancel()
	if s.limit > 0 {
		defer time.AfterFunc(s.limit, cancel).Stop()
	}
	if err := s.readPages(search, kind, &report); err != nil && ctx.Err() == nil {
		s.log.Warn("cannot check whether unsent events are already in their topics; if the database was restored or moved, some may be published again",
			"error", err)
	}
	return ctx.Err()
}

// readPages stops at the first page without a published event, because due events are published roughly in order.
func (s topicSearch) readPages(ctx context.Context, kind lineage.Search, report *searchReport) error {
	const pageRows = 20_000
	table := s.q.SQL()
	f := event.Filter{States: WaitingStates, Limit: pageRows}
	for {
		page, err := table.List(ctx, f)
		if err != nil || len(page) == 0 {
			return err
		}
		var visited []event.Event
		var due int
		locations, err := s.locate(ctx, func(visit func(*event.EventRow) error) error {
			return table.ReadRows(ctx, RowIDs(page), func(row *event.EventRow) error {
				if mayBeReplay(row) || s.cfg.LogOnly() && parked.IsReplay(row.Row) {
					return nil
				}
				if row.State != event.StateNew || !sqlstore.NotDue(row) {
					due++
				} else if s.limit > 0 { // Only an operator can have sent it early, which is too rare to delay a start for.
					return nil
				}
				visited = append(visited, event.Event{Row: row.Row, ID: row.ID, CreatedAt: row.CreatedAt})
				return visit(row)
			})
		})
		var sent []event.SentRow
		for i, at := range locations {
			switch e := &visited[i]; {
			case at.Receipt == nil:
				if at.Differs || at.MayBeGone && kind == lineage.MarkConfirmed {
					report.uncertain.add(e.ID)
				}
			case kind == lineage.NameRepeats, kind == lineage.MarkProven && (e.CreatedAt.IsZero() || at.Earlier):
				report.repeated.add(e.ID)
			default:
				report.skipped.add(e.ID)
				sent = append(sent, event.SentRow{Row: e.Row, Event: event.HashEvent(e.ID), Receipt: *at.Receipt})
			}
		}
		if published := slices.ContainsFunc(locations, func(at Location) bool { return at.Receipt != nil || at.Differs }); err != nil || !published && due > pageRows/2 {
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
func mayBeReplay(row *event.EventRow) bool {
	if row.Receipt != nil || !row.SentAt.IsZero() || event.Replayed(&row.Event) {
		return true
	}
	noError := row.LastError == "" || row.LastError == redirect.With("", redirect.Topic(row.LastError))
	return row.State == event.StateFailed && (row.RetryCount == 0 || noError)
}

// replayFinder returns lineage.Options.FindReplays.
func replayFinder(q Queue) func(context.Context, map[event.RowID]bool) (map[event.RowID]bool, error) {
	return func(ctx context.Context, listed map[event.RowID]bool) (map[event.RowID]bool, error) {
		return findReplays(ctx, q, listed)
	}
}

// findReplays tells which of the listed rows are FAILED and may be replays.
func findReplays(ctx context.Context, q Queue, listed map[event.RowID]bool) (map[event.RowID]bool, error) {
	table, replays := q.SQL(), map[event.RowID]bool{}
	f := event.Filter{States: []event.State{event.StateFailed}, Limit: 5000}
	for {
		page, err := table.List(ctx, f)
		if err == nil {
			ids := slices.DeleteFunc(RowIDs(page), func(id string) bool { return !listed[event.RowID(id)] })
			err = table.ReadRows(ctx, ids, func(row *event.EventRow) error {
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
