package outbox

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"

	"github.com/postrider/postrider/internal/base/followup"
	"github.com/postrider/postrider/internal/base/pgerror"
)

// followUps writes rows of which some have ids that were derived from a handler's cause. An earlier run of the handler may
// have written those already.
type followUps struct {
	*Writer
	tx     Tx
	reader followup.Tx
}

func hasDerived(rows []row) bool {
	return slices.ContainsFunc(rows, func(r row) bool { return r.derivedFor != nil })
}

// write leaves in each row the id under which the table has its event.
func (f followUps) write(ctx context.Context, rows []row) error {
	if !hasDerived(rows) {
		return f.insert(ctx, f.tx, rows)
	}
	for len(rows) > 0 {
		s := f.table.statement(rows, 0)
		if err := f.writeStatement(ctx, s); err != nil {
			return err
		}
		rows = rows[len(s.rows):]
	}
	return nil
}

func (f followUps) writeStatement(ctx context.Context, s Statement) error {
	if !hasDerived(s.rows) {
		return f.insert(ctx, f.tx, s.rows)
	}
	conflict, err := f.try(ctx, s)
	if !conflict {
		return err
	} else if len(s.rows) == 1 {
		return f.resolve(ctx, s.rows)
	}
	for i := range s.rows {
		if err := f.write(ctx, s.rows[i:i+1]); err != nil {
			return err
		}
	}
	return nil
}

// try executes a statement, and leaves the transaction usable if it violates a unique key.
func (f followUps) try(ctx context.Context, s Statement) (conflict bool, err error) {
	exec := func(query string, args ...any) error { _, err := f.tx.ExecContext(ctx, query, args...); return err }
	switch {
	case f.table.dialect != Postgres:
		err = s.Err(exec(s.Query, s.Args...))
		return errors.Is(err, ErrDuplicateEvent), err
	case f.table.own && len(s.rows) == 1: // Naming the key would need SELECT, and would fail on a partitioned table.
		inserted, err := matches(ctx, f.tx, s.Query+" ON CONFLICT DO NOTHING", s.Args...)
		return !inserted && err == nil, s.Err(err)
	}
	if err = exec("SAVEPOINT postrider_follow_up"); err == nil {
		err = exec(s.Query, s.Args...)
	}
	if conflict = pgerror.Of(err).Code == "23505"; conflict {
		err = exec("ROLLBACK TO SAVEPOINT postrider_follow_up")
	}
	if err == nil {
		err = exec("RELEASE SAVEPOINT postrider_follow_up")
	}
	return conflict && err == nil, s.Err(err)
}

// resolve handles the conflict of one row. If no row has its id, the plain INSERT brings the database's own error.
func (f followUps) resolve(ctx context.Context, one []row) error {
	found, same, err := f.compare(ctx, &one[0])
	if err != nil || same {
		return err
	}
	if found { // The handler has decided otherwise this time, and readers must not drop that.
		redrawn, err := f.rows(ctx, []Event{*one[0].derivedFor}, nil)
		if err != nil {
			return err
		}
		one[0] = redrawn[0]
	}
	return f.insert(ctx, f.tx, one)
}

// compare reads the stored row that has this one's id.
func (f followUps) compare(ctx context.Context, r *row) (found, same bool, err error) {
	t, column, param := &f.table, "NULL", "?"
	if t.has(payloadField) {
		column = t.dialect.QuoteIdent(t.columns[payloadField])
	}
	if t.dialect == Postgres {
		param = "$1"
	}
	table, _ := t.dialect.QuoteTable(t.Table)
	query := fmt.Sprintf("SELECT %[1]s, %[1]s IS NULL FROM %s WHERE %s = %s", column, table, t.dialect.QuoteIdent(t.columns[idField]), param)
	var stored []byte
	var tombstone bool
	switch err := f.reader.QueryRow(ctx, query, r.args[idField]).Scan(&stored, &tombstone); {
	case errors.Is(err, sql.ErrNoRows):
		return false, false, nil
	case err != nil:
		return false, false, fmt.Errorf("compare event %s with the one that %s already has: %w", r.id, t.name, err)
	case stored == nil && !tombstone: // SQLite's drivers give nil for an empty value.
		stored = []byte{}
	}
	written, _ := r.args[payloadField].([]byte)
	if text, ok := r.args[payloadField].(string); ok {
		written = []byte(text)
	}
	return true, followup.SamePayload(written, stored), nil
}
