package consumer

import (
	"context"
	"database/sql"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/outbox"
)

// beginner is a driver that begins a transaction in one round trip with its first statement. Package consumerpgx has one.
type beginner interface {
	BeginWith(ctx context.Context, db *sql.DB, first Statement) (*sql.Tx, sql.Result, error)
}

// transaction begins when something is to be done in it, which the fence's note is in most cases.
type transaction struct {
	o   *Options
	ctx context.Context // ends it
	tx  *sql.Tx         // nil: not begun

	ended bool
}

// of returns what a fence works in. One of the caller's own gets a transaction as database/sql has it, for it may do more with it
// than execute a statement.
func (t *transaction) of(fence inbox.Fence) (outbox.Tx, error) {
	switch fence.(type) {
	case *inbox.Inbox, *inbox.BusinessKey, *inbox.Watermark:
		return t, nil
	}
	err := t.begin()
	return t.tx, err
}

// ExecContext is how a fence executes its statements.
func (t *transaction) ExecContext(ctx context.Context, query string, args ...any) (result sql.Result, err error) {
	if t.tx == nil && t.o.TxOptions == nil {
		if driver, can := t.o.DB.Driver().(beginner); can {
			t.tx, result, err = driver.BeginWith(t.ctx, t.o.DB, Statement{Query: query, Args: args})
			return result, err
		}
	}
	if err := t.begin(); err != nil {
		return nil, err
	}
	return t.tx.ExecContext(ctx, query, args...)
}

// begin begins the transaction where nothing has yet.
func (t *transaction) begin() (err error) {
	if t.tx == nil {
		if t.tx, err = t.o.DB.BeginTx(t.ctx, t.o.TxOptions); err != nil {
			return trouble("begin transaction", err)
		}
	}
	return nil
}

// Commit has nothing to do where a fence knew a repetition without a look at the database.
func (t *transaction) Commit() error {
	if t.tx == nil {
		return nil
	}
	return t.end(t.tx.Commit)
}

// Rollback has nothing to do before the beginning, and after the end.
func (t *transaction) Rollback() error {
	if t.tx == nil || t.ended {
		return nil
	}
	return t.end(t.tx.Rollback)
}

// end stops waiting when the context ends. MySQL's driver does not, so a silent server would keep the worker for ever.
func (t *transaction) end(statement func() error) error {
	if t.ended = true; t.o.Dialect != outbox.MySQL && t.o.Dialect != outbox.MariaDB {
		return statement()
	}
	answer := make(chan error, 1)
	go func() { answer <- statement() }()
	select {
	case err := <-answer:
		return err
	case <-t.ctx.Done():
		return context.Cause(t.ctx)
	}
}
