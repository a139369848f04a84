package outbox

import (
	"context"
	"errors"
	"fmt"

	"github.com/postrider/postrider/internal/base/followup"
)

// Writer writes events to one outbox table. It holds no connection and no state, so one Writer
// serves a whole process and is safe for use by many goroutines.
type Writer struct {
	table table
	trace func(ctx context.Context) (traceparent, tracestate string)
	err   error
}

// New returns a Writer for a table of a database. Wrong options do not panic: Err reports them, all
// at once, and every Write returns them without touching the transaction.
func New(dialect Dialect, options Options) *Writer {
	own := options.Columns.own()
	anyType := own && dialect == Postgres && options.PayloadType == ""
	options = options.WithDefaults(dialect)
	if err := options.check(dialect); err != nil {
		return &Writer{err: fmt.Errorf("configure outbox writer: %w", err)}
	}
	w := &Writer{table: newTable(dialect, options, false), trace: options.TraceContext}
	w.table.own, w.table.anyType = own, anyType
	w.table.schedule(own)
	return w
}

// Err reports what is wrong with the dialect or the options given to New, nil when nothing is. A
// service calls it once at start.
func (w *Writer) Err() error { return w.err }

// Write inserts the events into the outbox table within the caller's transaction, in the order
// given, by one INSERT. Only a set beyond the server's parameter limit or beyond 1 MiB is split into
// several, as is one that mixes scheduled events with others. Without events it does nothing.
//
// Every event is checked before the first statement is sent: a *ValidationError leaves the
// transaction as it was. An event id that the table already has is an error in which errors.Is finds
// ErrDuplicateEvent; the same id twice in one call is seen before the statement. After any other
// error of the database, roll back: on PostgreSQL the transaction is aborted.
//
// In a consumer's handler, an event without an id that is written through the handler's transaction gets one that is
// derived from the handled event. If the table already has that id with the same payload, nothing is written. With
// another payload, the event gets a random id. Only then does the writer need SELECT on the table.
//
// Write never commits and never repeats anything. Whether an event is published is decided by the
// caller's COMMIT alone.
func (w *Writer) Write(ctx context.Context, tx Tx, events ...Event) error {
	_, err := w.write(ctx, tx, events)
	return err
}

// Schedule is Write for one event, and returns its id for a later [Writer.Cancel]. Leave Event.ID empty: a handler that
// runs again after a restore then schedules nothing twice. Elsewhere the id is drawn by [NewIDAt].
func (w *Writer) Schedule(ctx context.Context, tx Tx, event Event) (id string, err error) {
	rows, err := w.write(ctx, tx, []Event{event})
	if err != nil {
		return "", err
	}
	return rows[0].id, nil
}

func (w *Writer) write(ctx context.Context, tx Tx, events []Event) ([]row, error) {
	if w.err != nil || len(events) == 0 {
		return nil, w.err
	}
	if tx == nil {
		return nil, errors.New("write events: the transaction is nil")
	}
	cause, reader := followup.Of(tx)
	rows, err := w.rows(ctx, events, cause)
	if err != nil {
		return nil, err
	}
	return rows, followUps{w, tx, reader}.write(ctx, rows)
}

func (w *Writer) insert(ctx context.Context, tx Tx, rows []row) error {
	for len(rows) > 0 {
		s := w.table.statement(rows, 0)
		if _, err := tx.ExecContext(ctx, s.Query, s.Args...); err != nil {
			return s.Err(err)
		}
		rows = rows[len(s.rows):]
	}
	return nil
}

// rows validates the events and turns them into what the statement needs. cause may be nil.
func (w *Writer) rows(ctx context.Context, events []Event, cause *followup.Cause) ([]row, error) {
	var traceparent, tracestate string
	if w.trace != nil && w.table.has(headersField) {
		traceparent, tracestate = w.trace(ctx)
		traceparent, tracestate = traceText(traceparent), traceText(tracestate)
	}
	rows := make([]row, len(events))
	for i := range events {
		e, derives := events[i], cause != nil && events[i].ID == "" && w.table.has(idField)
		if derives {
			e.ID = cause.NextID(e.Type, e.AggregateType, e.AggregateID)
		}
		r, fault := w.table.row(&e, traceparent, tracestate)
		if fault != nil {
			fault.Index = i
			if fault.Field != "ID" {
				fault.EventID = r.id
			}
			return nil, fault
		}
		if rows[i] = r; derives {
			original := events[i]
			rows[i].derivedFor = &original
		}
	}
	if id, twice := repeatedID(rows); twice {
		return nil, fmt.Errorf("write events: duplicate id in one call: %w", &DuplicateError{EventIDs: []string{id}})
	}
	return rows, nil
}

func repeatedID(rows []row) (string, bool) {
	if len(rows) == 1 {
		return "", false
	}
	seen := make(map[string]struct{}, len(rows))
	for i := range rows {
		if _, twice := seen[rows[i].id]; twice {
			return rows[i].id, true
		}
		seen[rows[i].id] = struct{}{}
	}
	return "", false
}
