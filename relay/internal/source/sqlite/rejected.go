package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	sqlite "modernc.org/sqlite"
	sqlite3 "modernc.org/sqlite/lib"

	"github.com/postrider/postrider/relay/internal/event"
	backend "github.com/postrider/postrider/relay/internal/source/db"
)

// settleError tells errors that a row or a trigger causes from those of the database file.
func settleError(err error, triggers bool) error {
	var e *sqlite.Error
	if errors.As(err, &e) {
		switch code := e.Code() & 0xff; {
		case code == sqlite3.SQLITE_CONSTRAINT, code == sqlite3.SQLITE_TOOBIG, code == sqlite3.SQLITE_MISMATCH,
			code == sqlite3.SQLITE_ERROR && triggers:
			err = &event.RejectedError{Err: err}
		}
	}
	return fmt.Errorf("mark events: %w", err)
}

// markTx runs f in a write transaction. It asks for triggers each time, since one may be added at any time.
func (s *tableDriver) markTx(ctx context.Context, f func(ctx context.Context, tx *sql.Tx, triggers bool) error) error {
	ctx, cancel := s.bound(ctx)
	defer cancel()
	tx, err := s.write.BeginTx(ctx, nil)
	if err != nil {
		return settleError(err, false)
	}
	defer func() { _ = tx.Rollback() }()
	var triggers bool
	err = tx.QueryRowContext(ctx, "SELECT EXISTS (SELECT 1 FROM sqlite_schema WHERE type = 'trigger' AND tbl_name = ? COLLATE NOCASE)",
		s.layout().catalog.name).Scan(&triggers)
	if err == nil {
		err = f(ctx, tx, triggers)
	}
	if err == nil {
		err = tx.Commit()
	}
	if err != nil {
		return settleError(err, triggers)
	}
	return nil
}

// verify rejects rows whose mark a trigger has skipped or undone.
func (l *layout) verify(ctx context.Context, tx *sql.Tx, outs []event.Outcome, lost []event.RowID) error {
	undone := "0"
	if l.cols.Status != "" {
		undone = fmt.Sprintf("%[1]s <> 'N' AND t.%[2]s <> %[3]s AND t.%[2]s = %[4]s", given(markKind), col(l.cols.Status), given(markState), given(markFrom))
	}
	text, err := l.encode(outs)
	if err != nil {
		return err
	}
	sameEvent := strings.Join(append(l.guard(), "t.rowid = "+given(markRow)), " AND ")
	ids, err := backend.Values[string](ctx, tx, fmt.Sprintf(
		"SELECT t.rowid FROM (%s) CROSS JOIN %s AS t WHERE %s AND CASE WHEN t.rowid IN (%s) THEN %s WHEN %s = 'S' THEN %s ELSE %s END",
		outcomes, l.table, sameEvent, list(lost), l.markWhere(), given(markKind), l.is.Unsettled, undone), text)
	if err != nil || len(ids) == 0 {
		return err
	}
	return &event.RejectedError{Err: event.ErrNoEffect, Rows: ids}
}
