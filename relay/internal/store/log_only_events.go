package store

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/cdc/parked"
	"github.com/postrider/postrider/relay/internal/source/table"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

const (
	// Unconfirmed is the status of a row that the log position may or may not have passed.
	Unconfirmed = "UNCONFIRMED"
	// onlyParked starts the row id of a parked event without an outbox row, where both tables are listed.
	onlyParked = "parked:"

	defaultLimit = 50
	overlayBytes = 8 << 20
)

var errEnough = errors.New("enough rows")

// historyRows returns the outbox table, or nil if the filter is answered by the parked table alone.
func (l *logOnly) historyRows(ctx context.Context, f event.Filter) (*table.Unmarked, error) {
	if f.Error != "" || len(f.States) > 0 && !slices.Contains(f.States, event.StateSent) {
		return nil, nil
	}
	rows, err := l.outboxRows(ctx)
	if unreadable(err) || err == nil && rows.SQL().Rejects(ctx, f) {
		return nil, nil
	}
	return rows, err
}

// overlay gives outbox rows the state of their events. They must have been read before the call.
func (l *logOnly) overlay(ctx context.Context, rows []event.EventRow, sent *sentCopies) error {
	return l.overlayWith(ctx, rows, sent, l.passed)
}

// overlayWith is overlay with the caller's way to tell which events the log position has passed.
func (l *logOnly) overlayWith(ctx context.Context, rows []event.EventRow, sent *sentCopies, ask func(context.Context, []*event.Event) func(string) bool) error {
	events := eventsOf(rows)
	found, err := parkedTwins(ctx, l.SQL(), events)
	if err != nil {
		return err
	}
	var passed func(eventID string) bool
	undecided := slices.DeleteFunc(slices.Clone(events), func(e *event.Event) bool {
		return found.of(e) != nil || e.State == event.StateSent || heldBack(e.State)
	})
	if len(undecided) > 0 {
		passed = ask(ctx, undecided)
		if found, err = parkedTwins(ctx, l.SQL(), events); err != nil { // again, because passing a row may park it
			return err
		}
	}
	copies, err := sent.find(ctx, events)
	if err != nil {
		return err
	}
	for i := range rows {
		rows[i].OutboxRow = rows[i].Row
		switch row, twin := &rows[i], found.of(events[i]); {
		case twin != nil:
			takeState(row, twin)
		case row.State == event.StateSent || heldBack(row.State):
		case passed == nil:
			row.State, row.Status = event.StateNew, Unconfirmed
		case passed(row.ID):
			row.State, row.Status, row.LastError, row.BlocksKey = event.StateSent, string(event.StateSent), "", false
		}
		if row, last := &rows[i], copies.of(events[i]); last != nil && row.State == event.StateSent {
			row.Topic, row.SentAt = cmp.Or(last.Topic, row.Topic), last.SentAt
			if row.Receipt != nil {
				row.Receipt = last.Receipt
			}
		}
	}
	return ctx.Err()
}

func takeState(row, from *event.EventRow) {
	e, due := row.Event, row.NextRetryAt
	e.State, e.RetryCount, e.Topic = from.State, from.RetryCount, cmp.Or(from.Topic, row.Topic)
	*row = *from
	row.OutboxRow, row.ParkedRow = e.Row, from.Row
	if row.Event = e; row.State == event.StateSent {
		row.NextRetryAt = due
	}
}

// overlaid turns a walk over outbox rows into one over events.
func (l *logOnly) overlaid(ctx context.Context, size int, sent *sentCopies,
	walk func(func(*event.EventRow) error) error, visit func(*event.EventRow) error,
) error {
	var batch []event.EventRow
	var bytes int64
	flush := func() error {
		err := l.overlay(ctx, batch, sent)
		for i := 0; err == nil && i < len(batch); i++ {
			err = visit(&batch[i])
		}
		batch, bytes, size = nil, 0, lookupRows
		return err
	}
	err := walk(func(row *event.EventRow) error {
		if batch, bytes = append(batch, *row), bytes+row.Size(); len(batch) < size && bytes < overlayBytes {
			return nil
		}
		return flush()
	})
	if err != nil {
		return err
	}
	return flush()
}

func selects(f event.Filter, row *event.EventRow) bool {
	scheduled := row.State == event.StateNew && sqlstore.NotDue(row) && !row.BlocksKey
	return (f.Topic == "" || f.Topic == row.Topic) &&
		(len(f.States) == 0 || slices.Contains(f.States, stateOf(row)) || scheduled && slices.Contains(f.States, event.StateScheduled) ||
			row.BlocksKey && slices.Contains(f.States, sqlstore.StateAhead))
}

// withoutRows returns those of the parked rows whose events are not in the outbox table, or not under the topic,
// unless that is empty.
func withoutRows(ctx context.Context, table *table.Unmarked, parked []event.EventRow, topic string) ([]event.EventRow, error) {
	found, err := findTwins(ctx, table.SQL(), eventsOf(parked))
	parked = slices.DeleteFunc(slices.Clone(parked), func(row event.EventRow) bool {
		twin := found.of(&row.Event)
		return twin != nil && (topic == "" || topic == twin.Topic)
	})
	for i := range parked {
		parked[i].ParkedRow, parked[i].Row = parked[i].Row, onlyParked+parked[i].Row
	}
	return parked, err
}

// List returns the events of the outbox table, and then those that are only parked.
func (l *logOnly) List(ctx context.Context, f event.Filter) (list []event.EventRow, err error) {
	table, err := l.historyRows(ctx, f)
	if table == nil {
		if err != nil {
			return nil, err
		}
		list, err = l.queue.List(ctx, f)
		return markParked(list), err
	}
	limit := cmp.Or(max(f.Limit, 0), defaultLimit)
	after, pastRows := strings.CutPrefix(string(f.After), onlyParked)
	if !pastRows {
		inAnyState := f
		inAnyState.States, inAnyState.Limit, after = nil, 0, ""
		err = l.overlaid(ctx, min(limit, lookupRows), l.listedCopies(), func(visit func(*event.EventRow) error) error { return table.SQL().Walk(ctx, inAnyState, visit) }, func(row *event.EventRow) error {
			if row.Payload = nil; selects(f, row) {
				list = append(list, *row)
			}
			if len(list) == limit {
				return errEnough
			}
			return nil
		})
	}
	for f.After, f.Limit = event.RowID(after), lookupRows; err == nil && len(list) < limit; {
		var page, alone []event.EventRow
		if page, err = l.queue.List(ctx, f); len(page) == 0 {
			break
		}
		alone, err = withoutRows(ctx, table, page, f.Topic)
		list, f.After = append(list, alone...), page[len(page)-1].Row
	}
	if err != nil && !errors.Is(err, errEnough) {
		return nil, err
	}
	return list[:min(len(list), limit)], nil
}

// Browse continues with the events that are only parked once it has reached the end of the outbox table.
func (l *logOnly) Browse(ctx context.Context, f event.Filter, w sqlstore.Window) (page sqlstore.Listing, err error) {
	table, err := l.historyRows(ctx, f)
	if table == nil {
		if err != nil {
			return page, err
		}
		page, err = l.marked.Browse(ctx, f, w)
		markParked(page.Rows)
		return page, err
	}
	cursor, pastRows := strings.CutPrefix(w.Cursor, onlyParked)
	if !pastRows {
		inAnyState := f
		inAnyState.States, cursor = nil, ""
		if page, err = table.SQL().Browse(ctx, inAnyState, w); err == nil {
			err = l.overlay(ctx, page.Rows, l.listedCopies())
		}
		page.Rows = slices.DeleteFunc(page.Rows, func(row event.EventRow) bool {
			return !selects(f, &row) && (!sqlstore.SentTo(&row, f.Topic) || !selects(event.Filter{States: f.States}, &row))
		})
		if err != nil || page.Next != "" {
			return page, err
		}
	}
	if f.Limit -= len(page.Rows); f.Limit == 0 {
		page.Next = onlyParked
		return page, nil
	}
	w.Cursor = cursor
	rest, err := l.marked.Browse(ctx, f, w)
	if err != nil {
		return page, err
	}
	if page.Scanned += rest.Scanned; rest.Next != "" {
		page.Next = onlyParked + rest.Next
	}
	alone, err := withoutRows(ctx, table, rest.Rows, f.Topic)
	page.Rows = append(page.Rows, alone...)
	return page, err
}

// Get prefers an unsent parked row, because that is what a relay will send.
func (l *logOnly) Get(ctx context.Context, eventID string) (event.EventRow, bool, error) {
	var latest event.EventRow
	err := l.SQL().Walk(ctx, event.Filter{EventIDs: []string{eventID}}, func(row *event.EventRow) error {
		if latest.Row == "" || latest.State == event.StateSent && (row.State != event.StateSent || row.SentAt.After(latest.SentAt)) {
			latest = *row
		}
		return nil
	})
	latest.ParkedRow = latest.Row
	isParked := latest.Row != ""
	if err != nil || isParked && latest.State != event.StateSent {
		return latest, isParked, err
	}
	table, err := l.historyRows(ctx, event.Filter{})
	if table == nil {
		return latest, isParked, err
	}
	row, found, err := table.SQL().Get(ctx, eventID)
	switch {
	case !found:
		return latest, isParked, err
	case isParked && sameEvent(&row.Event, &latest.Event):
		takeState(&row, &latest)
		return row, true, nil
	}
	rows := []event.EventRow{row}
	err = l.overlay(ctx, rows, nil) // The parked table has no copy of it.
	return rows[0], true, err
}

func (l *logOnly) Scan(ctx context.Context, p event.Period, visit func(*event.EventRow) error) error {
	table, err := l.outboxRows(ctx)
	if err != nil {
		return err
	}
	scan := func(visit func(*event.EventRow) error) error { return table.SQL().ScanEvents(ctx, p, visit) }
	return l.overlaid(ctx, lookupRows, &sentCopies{parked: l.SQL(), all: l.cfg.Record.Timestamp != ""}, scan, visit)
}

func (l *logOnly) Precedes(ctx context.Context, a, b *event.EventRow) (bool, error) {
	found, err := findTwins(ctx, l.SQL(), []*event.Event{&b.Event}, unsentStates...)
	if twin := found.of(&b.Event); twin != nil {
		return l.marked.Precedes(ctx, a, twin)
	}
	return true, err // b is still in the log
}

// Overtaken takes every newer row of the outbox table as sent.
func (l *logOnly) Overtaken(ctx context.Context, rows []event.EventRow) ([]string, error) {
	if len(rows) == 0 || rows[0].State != event.StateSent {
		return l.marked.Overtaken(ctx, rows)
	}
	table, err := l.historyRows(ctx, event.Filter{})
	if table == nil {
		return nil, err
	}
	ids, _ := splitIDs(RowIDs(rows))
	return table.AsSent().Overtaken(ctx, ids)
}

// splitIDs separates the row ids of a list that includes sent events.
func splitIDs(ids []string) (outbox, parked []string) {
	for _, id := range ids {
		if id, isParked := strings.CutPrefix(id, onlyParked); isParked {
			parked = append(parked, id)
		} else {
			outbox = append(outbox, id)
		}
	}
	return outbox, parked
}

func (l *logOnly) Sorted(ctx context.Context, ids []string) ([]string, error) {
	table, err := l.outboxRows(ctx)
	if err != nil {
		return nil, err
	}
	outbox, alone := splitIDs(ids)
	if outbox, err = table.SQL().Sorted(ctx, outbox); err == nil {
		alone, err = l.marked.Sorted(ctx, alone)
	}
	for _, id := range alone {
		outbox = append(outbox, onlyParked+id)
	}
	return outbox, err
}

// Requeue parks a copy of each row, as a retry that is due.
func (l *logOnly) Requeue(ctx context.Context, ids []string, addHeader bool) (done int64, err error) {
	table, err := l.outboxRows(ctx)
	if err != nil {
		return 0, err
	}
	now, err := l.SQL().CurrentTime(ctx)
	if err != nil {
		return 0, err
	}
	outbox, alone := splitIDs(ids)
	err = l.withParked(ctx, func(queue *parked.Table) error {
		var copies []event.EventRow
		var bytes int64
		flush := func() error {
			err := queue.AddReplays(ctx, copies)
			if err == nil {
				done += int64(len(copies))
			}
			copies, bytes = nil, 0
			return err
		}
		read := func(visit func(*event.EventRow) error) error { return table.SQL().ReadRows(ctx, outbox, visit) }
		err := l.overlaid(ctx, lookupRows, &sentCopies{parked: l.SQL()}, read, func(row *event.EventRow) error {
			if row.State != event.StateSent {
				return nil
			}
			e := row.Event
			if e.State, e.RetryCount = event.StateFailed, 0; addHeader && !event.Replayed(&e) {
				e.Headers = append(e.Headers, event.Header{Name: event.ReplayHeader, Value: []byte("true")})
			}
			if copies, bytes = append(copies, event.EventRow{Event: e, NextRetryAt: now}), bytes+e.Size(); bytes < overlayBytes {
				return nil
			}
			return flush()
		})
		if err != nil {
			return err
		}
		return flush()
	})
	if err != nil || len(alone) == 0 {
		return done, err
	}
	n, err := l.marked.Requeue(ctx, alone, addHeader)
	return done + n, err
}
