package parked

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/internal/source/db"
)

const (
	statementTimeout = 2 * time.Minute
	// Beginning a transaction waits for no lock, so a dead connection shows long before statementTimeout.
	beginTimeout = 25 * time.Second
)

// begin starts a transaction. The log position moves past parked events, so it must be durable.
func (t *Table) begin(ctx context.Context) (*sql.Tx, error) {
	tx, err := t.db.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelReadCommitted})
	if err != nil {
		return nil, err
	}
	if _, err := tx.ExecContext(ctx, t.dialect.Parking().Session); err != nil {
		_ = tx.Rollback()
		return nil, err
	}
	return tx, nil
}

// within runs f in a transaction.
func (t *Table) within(ctx context.Context, f func(context.Context, *sql.Tx) error) error {
	ctx, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()
	silent := time.AfterFunc(beginTimeout, cancel)
	tx, err := t.begin(ctx)
	if !silent.Stop() { // Canceling has rolled back any transaction.
		return fmt.Errorf("begin a transaction: %w", context.DeadlineExceeded)
	} else if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	if err := f(ctx, tx); err != nil {
		return err
	}
	return tx.Commit()
}

func (t *Table) exec(ctx context.Context, statements ...string) error {
	return t.within(ctx, func(ctx context.Context, tx *sql.Tx) error {
		_, err := db.ExecAll(ctx, tx, statements)
		return err
	})
}

// params collects the arguments of a statement.
type params struct {
	dialect db.Dialect
	args    []any
}

// bind returns a list of placeholders for the values.
func (p *params) bind(values ...any) string {
	marks := make([]string, len(values))
	for i, v := range values {
		p.args = append(p.args, v)
		marks[i] = p.dialect.Param(len(p.args))
	}
	return strings.Join(marks, ", ")
}

func (t *Table) grant(ctx context.Context, privileges, table string) string {
	bound := func(ctx context.Context) (context.Context, context.CancelFunc) {
		return context.WithTimeout(ctx, statementTimeout)
	}
	return db.Grant(ctx, t.dialect, db.Querier(t.db, bound), privileges, table)
}
