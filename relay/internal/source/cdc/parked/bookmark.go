package parked

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// The bookmark is a second row of the state table. Its seq stays 0, because earlier releases take any row with a
// higher one to mean that the outbox table is in log-only mode.
const bookmarkRow = "2"

// Bookmark returns what SetBookmark has stored, or "".
func (t *Table) Bookmark(ctx context.Context) (text string, err error) {
	err = t.within(ctx, func(ctx context.Context, tx *sql.Tx) (err error) {
		text, err = t.bookmark(ctx, tx)
		return err
	})
	if err != nil && !db.NoTable(err) {
		return "", fmt.Errorf("read %s: %w", t.state, err)
	}
	return text, nil
}

// StoreBookmark reads the bookmark through the connections of the parked table's store.
type StoreBookmark struct {
	admin *sqlstore.Admin
	table string
}

// BookmarkThrough takes the parked table's store, and the name of the outbox table.
func BookmarkThrough(admin *sqlstore.Admin, table string) StoreBookmark {
	return StoreBookmark{admin, table}
}

// Bookmark is Table.Bookmark.
func (s StoreBookmark) Bookmark(ctx context.Context) (string, error) {
	rows, err := s.admin.Query(ctx, "SELECT start_position FROM "+quoted(s.admin.DB(), s.table, stateSuffix)+" WHERE id = "+bookmarkRow)
	if err != nil || len(rows) == 0 {
		return "", err
	}
	return rows[0][0].String, nil
}

func (t *Table) bookmark(ctx context.Context, tx *sql.Tx) (text string, err error) {
	err = tx.QueryRowContext(ctx, "SELECT start_position FROM "+t.state+" WHERE id = "+bookmarkRow).Scan(&text)
	if errors.Is(err, sql.ErrNoRows) {
		return "", nil
	}
	return text, err
}

// SetBookmark atomically replaces the bookmark with what next makes of it.
func (t *Table) SetBookmark(ctx context.Context, next func(stored string) (string, error)) error {
	return t.within(ctx, func(ctx context.Context, tx *sql.Tx) error {
		if _, err := t.lockState(ctx, tx); err != nil {
			return err
		}
		text, err := t.bookmark(ctx, tx)
		if err == nil {
			text, err = next(text)
		}
		if err != nil {
			return err
		}
		return t.storeBookmark(ctx, tx, text)
	})
}

func (t *Table) storeBookmark(ctx context.Context, tx *sql.Tx, text string) error {
	p := params{dialect: t.dialect}
	insert := "INSERT INTO " + t.state + " (id, seq, start_position) VALUES (" + bookmarkRow + ", 0, " + p.bind(text) + ") "
	_, err := tx.ExecContext(ctx, insert+t.dialect.Upsert("id", "start_position"), p.args...)
	return err
}

// CreatedAt returns when MySQL or MariaDB created the state table, to the second.
func (t *Table) CreatedAt(ctx context.Context) (time.Time, error) {
	parts, err := outbox.SplitTable(t.state)
	if err != nil {
		return time.Time{}, err
	}
	var schema sql.NullString
	if len(parts) > 1 {
		schema = sql.NullString{String: parts[0], Valid: true}
	}
	var seconds sql.NullFloat64
	err = t.db.QueryRowContext(ctx, `SELECT UNIX_TIMESTAMP(MAX(create_time)) FROM information_schema.tables
		WHERE table_schema = COALESCE(?, DATABASE()) AND table_name = ?`, schema, parts[len(parts)-1]).Scan(&seconds)
	return time.Unix(int64(seconds.Float64), 0), err
}
