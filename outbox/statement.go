package outbox

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/pgerror"
	"github.com/postrider/postrider/internal/base/sqlitebusy"
)

// Statement is one INSERT into the outbox table that is yet to be sent.
type Statement struct {
	// Query is the statement's text, with the dialect's placeholders.
	Query string
	// Args are its arguments, in the order of the placeholders.
	Args []any

	table *table
	rows  []row
}

// Statements returns what Write would execute for the events, for code that sends statements in a way
// of its own: outboxpgx puts them into a batch. They are to be sent in the order given, all of them, in
// the transaction of the business data. Everyone else calls Write, which sees that this is so.
//
// The events are checked, and the options, as Write does it: after an error there are no statements.
// Without events there are none either. Missing ids are random, also in a handler.
func (w *Writer) Statements(ctx context.Context, events ...Event) ([]Statement, error) {
	if w.err != nil || len(events) == 0 {
		return nil, w.err
	}
	rows, err := w.rows(ctx, events, nil)
	if err != nil {
		return nil, err
	}
	var statements []Statement
	for len(rows) > 0 {
		s := w.table.statement(rows, 0)
		statements = append(statements, s)
		rows = rows[len(s.rows):]
	}
	return statements, nil
}

// Err returns what Write would return when the database answers the statement with err: an error in
// which errors.Is finds err, and ErrDuplicateEvent when err says that. It returns nil for nil.
func (s Statement) Err(err error) error {
	if err == nil {
		return nil
	}
	if dup := s.table.duplicate(err, s.rows); dup != nil {
		err = dup
	} else if s.table.rejectedTime(err) {
		err = fmt.Errorf("cannot store NotBefore: %w; name a time column that this user may insert in Options.Columns.NextRetryAt", err)
	} else if remedy := s.table.payloadRemedy(err); remedy != "" {
		err = fmt.Errorf("%w\n%s", err, remedy)
	}
	return fmt.Errorf("insert into %s: %w", s.table.name, pgerror.Explain(sqlitebusy.Explain(err)))
}

// ErrAmong is Err for a statement that was sent together with others, whose error it may be: it says which duplicate it
// was, explains a rejected NotBefore or payload, and returns every other err as it is.
func (s Statement) ErrAmong(err error) error {
	if own := s.Err(err); errors.Is(own, ErrDuplicateEvent) || err != nil && (s.table.rejectedTime(err) || s.table.payloadRemedy(err) != "") {
		return own
	}
	return err
}

// payloadRemedy returns the advice for an error that PostgreSQL gives if the column's type is not Options.PayloadType.
func (t *table) payloadRemedy(err error) string {
	const notText, wrongType = "22021", "42804"
	switch pg := pgerror.Of(err); {
	case t.PayloadType == Bytes && (pg.Code == notText || strings.HasPrefix(pg.Routine, "json_")):
		const binary = "for payloads that are not JSON, create the table with --payload bytes, or with schema.Layout{Payload: outbox.Bytes}"
		if t.anyType {
			return binary
		}
		return "if the outbox's payload column is json, set Options.PayloadType to outbox.JSON\n" + binary
	case t.PayloadType == JSON && pg.Code == wrongType && strings.Contains(pg.Message, t.columns[payloadField]):
		return "if the outbox's payload column is bytea, leave Options.PayloadType unset"
	}
	return ""
}

// statement is the INSERT of the first of the rows, as many as go into one beside so many other parameters, which come
// before its own.
func (t *table) statement(rows []row, params int) Statement {
	// Other events leave the column to its default, which SQLite cannot do for some rows of a statement.
	scheduled := rows[0].scheduled()
	if scheduled {
		t = t.scheduled
	}
	if end := slices.IndexFunc(rows, func(r row) bool { return r.scheduled() != scheduled }); end > 0 {
		rows = rows[:end]
	}
	rows = rows[:t.fit(rows, params)]
	query, args := t.insert(rows, params)
	return Statement{Query: query, Args: args, table: t, rows: rows}
}
