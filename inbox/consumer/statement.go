package consumer

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
)

// Statement is an SQL statement that a StatementHandler wants executed.
type Statement struct {
	Query string
	Args  []any
	// MustChange makes it a failure of the event when the statement changes no row: an account that is not there, say.
	MustChange bool
}

// StatementHandler says what is to be written for an event, and leaves the writing to the consumer: for events whose effect
// does not depend on what the database holds. With Options.Pipeline all of a transaction goes in one round trip then. The
// statements are executed in their order; none at all means that there is nothing to do. It may be called more than once for
// an event, so it does nothing else. Errors mean what they mean from a Handler.
type StatementHandler func(ctx context.Context, e Event) ([]Statement, error)

var errNoChange = errors.New("changed no rows, expected at least one")

// each is the handler that executes the statements one after the other.
func (h StatementHandler) each(ctx context.Context, tx *sql.Tx, e Event) error {
	statements, err := h(ctx, e)
	if err != nil {
		return err
	}
	for i, s := range statements {
		result, err := tx.ExecContext(ctx, s.Query, s.Args...)
		if err == nil && s.MustChange {
			var rows int64
			if rows, err = result.RowsAffected(); err == nil && rows == 0 {
				err = errNoChange
			}
		}
		if err != nil {
			return fmt.Errorf("statement %d of %d: %w", i+1, len(statements), err)
		}
	}
	return nil
}
