package consumer

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/internal/backlog/failure"
	"github.com/postrider/postrider/outbox"
)

// Statement is an SQL statement that a StatementHandler wants executed.
type Statement struct {
	Query string
	Args  []any
	// MustChange fails the event if the statement changes no row, for example because an account is missing.
	MustChange bool
}

// StatementHandler returns the statements for an event, which the consumer executes in order. With Options.Pipeline, the
// whole transaction then takes one round trip. It may be called more than once for an event, even for a duplicate, so it
// must have no side effects. Its errors mean the same as a Handler's.
type StatementHandler func(ctx context.Context, e Event) ([]Statement, error)

// execute runs the statements one at a time.
func (h StatementHandler) execute(ctx context.Context, tx *sql.Tx, e Event) error {
	statements, err := h(ctx, e)
	if err != nil {
		return err
	}
	for i, s := range statements {
		result, err := tx.ExecContext(ctx, s.Query, s.Args...)
		if err == nil && s.MustChange {
			var rows int64
			if rows, err = result.RowsAffected(); err == nil && rows == 0 {
				err = failure.Public(errors.New("changed no rows, expected at least one"))
			}
		}
		if err != nil {
			return fmt.Errorf("statement %d of %d: %w", i+1, len(statements), err)
		}
	}
	return nil
}

// Pipeline executes transactions in order, in one round trip where it can; use consumerpgx.Pipeline. It returns how many of
// the first ones it knows to have committed, and an error if that is not all. Called without transactions, it reports
// whether it works with the connection's driver.
type Pipeline func(ctx context.Context, conn *sql.Conn, transactions [][]Statement) (committed int, err error)

// claimer is a fence whose statements fail for a duplicate, so that nobody has to read their results.
type claimer interface {
	Claim(records []inbox.Record) []inbox.Statement
}

var errNoPipeline = errors.New("the events cannot be pipelined")

// lowerTimeout sets statement_timeout for one transaction, unless it is already lower.
const lowerTimeout = `SELECT set_config('statement_timeout', '%[1]d', true)
	WHERE current_setting('statement_timeout')::interval NOT BETWEEN '1 ms' AND '%[1]d ms'`

// pipeline applies the events in one round trip, with Batch of them in each transaction.
func (t *attempt) pipeline(ctx context.Context) error {
	transactions := t.claims()
	if transactions == nil {
		return errNoPipeline
	}
	defer t.tx.Enter(failure.Begin)
	send := func(ctx context.Context) (err error) {
		defer recoverInto(&err) // The arguments' Value methods are the user's code too.
		t.tx.Enter(failure.Handler)
		if err := t.guard(ctx, t.deliveries[0], func(ctx context.Context) error { return t.addStatements(ctx, transactions) }); err != nil {
			return err
		}
		t.tx.Enter(failure.Begin)
		conn, err := t.DB.Conn(ctx)
		if err != nil {
			return err
		}
		defer conn.Close()
		if err := t.deliveries.checkTrust(); err != nil {
			return err
		}
		// MustChange takes a round trip of its own anyway. A call for each lets the watchdog see the progress.
		committed, mustChange := 0, func(s Statement) bool { return s.MustChange }
		for rest := transactions; len(rest) > 0 && err == nil; rest = transactions[committed:] {
			n := slices.IndexFunc(rest, func(t []Statement) bool { return slices.ContainsFunc(t, mustChange) })
			if n >= 0 {
				rest = rest[:max(n, 1)]
			}
			t.tx.Enter(failure.Commit)
			if n, err = t.Pipeline(ctx, conn, rest); n < len(rest) {
				err = cmp.Or(err, errNoPipeline)
			}
			committed += n
		}
		t.record(committed*t.Batch, err)
		return err
	}
	if len(t.deliveries) == 1 {
		return send(ctx)
	}
	return t.Hooks.observe(ctx, t.deliveries, send)
}

// claims returns the first statements of each transaction, or nil if the events cannot be pipelined.
func (t *attempt) claims() (transactions [][]Statement) {
	if t.Pipeline == nil || t.TxOptions != nil || t.duplicates.Load() || t.deliveries[0].queued.Solo || t.deliveries[0].wasParked {
		return nil
	}
	// A timer of ours could hit the pipeline's COMMIT, which the server's timeout never does.
	limit, check := t.HandlerTimeout, t.serverCheck()
	if t.limit > 0 && t.Batch > 1 {
		limit = min(t.limit, cmp.Or(limit, t.limit))
	}
	for b := range slices.Chunk(t.deliveries, t.Batch) {
		statements := make([]Statement, 0, len(b)+2)
		if limit > 0 && t.Dialect == outbox.Postgres {
			statements = append(statements, Statement{Query: fmt.Sprintf(lowerTimeout, max(1, limit.Milliseconds()))})
		}
		var claims []inbox.Statement
		if fence, ok := t.Fence.(claimer); ok {
			claims = fence.Claim(b.records())
		}
		if len(claims) == 0 && slices.ContainsFunc(b, (*delivery).hasID) {
			return nil
		}
		if len(claims) > 0 && t.usesInbox(b[0]) {
			claims[0].Query = amendInsert(t.Dialect, claims[0].Query, b.mayBeHeld(), check)
		} else if check != "" {
			statements = append(statements, Statement{Query: t.checkStatement(check)})
		}
		for _, s := range claims {
			statements = append(statements, Statement{Query: s.Query, Args: s.Args})
		}
		transactions = append(transactions, statements)
	}
	return transactions
}

// addStatements asks the handler what to write for each event.
func (t *attempt) addStatements(ctx context.Context, transactions [][]Statement) error {
	events, err := t.decrypted(t.deliveries)
	for i := 0; i < len(events) && err == nil; i++ {
		var statements []Statement
		statements, err = t.StatementHandler(ctx, events[i])
		t.deliveries[i].fresh, t.deliveries[i].handlerFailed = true, err != nil
		transactions[i/t.Batch] = append(transactions[i/t.Batch], statements...)
	}
	return err
}
