package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	backend "github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/task"
)

var autoincrementKey = regexp.MustCompile(`(?i)\bPRIMARY\s+KEY\s+AUTOINCREMENT\b`)

// SQL implements table.Driver.
func (s *tableDriver) SQL() *sqlstore.Admin {
	a := &sqlstore.Admin{Engine: "sqlite", Query: backend.Querier(s.read, s.bound)}
	a.ReusesIDs = !autoincrementKey.MatchString(s.layout().catalog.create)
	a.SQLState = func(error) string { return "" }
	a.Exec = func(ctx context.Context, query string, args ...any) (int64, error) {
		ctx, cancel := s.bound(ctx)
		defer cancel()
		for {
			if n, err := s.tryExec(ctx, query, args); !isBusyErr(err) || !task.Sleep(ctx, time.Millisecond) {
				return n, err
			}
		}
	}
	return a
}

// tryExec waits only briefly for the write lock, because that wait ignores ctx and occupies the connection for marks.
func (s *tableDriver) tryExec(ctx context.Context, query string, args []any) (int64, error) {
	conn, err := s.write.Conn(ctx)
	if err != nil {
		return 0, err
	}
	defer func() {
		_, _ = conn.ExecContext(context.WithoutCancel(ctx), fmt.Sprint("PRAGMA busy_timeout = ", s.loc.busyTimeout.Milliseconds()))
		_ = conn.Close()
	}()
	if _, err := conn.ExecContext(ctx, "PRAGMA busy_timeout = 100"); err != nil {
		return 0, err
	}
	return backend.Matched(conn.ExecContext(ctx, query, args...))
}

// TableBytes returns the space in use in the whole database file. Measuring one table would read all of its pages.
func (s *tableDriver) TableBytes(ctx context.Context) (n int64, err error) {
	err = s.read.QueryRowContext(ctx, "SELECT (page_count - freelist_count) * page_size FROM pragma_page_count, pragma_freelist_count, pragma_page_size").Scan(&n)
	return n, err
}

// LockRetention takes the table's retention lock, or returns nil if it is held.
func (s *tableDriver) LockRetention(ctx context.Context) (*backend.Lock, error) {
	if err := s.checkUnreferenced(ctx); err != nil {
		return nil, err
	}
	db, err := sql.Open(laneDriver(), s.loc.dsn(s.lockPath()+"-retention", "rwc", 0))
	if err != nil {
		return nil, err
	}
	tx, err := db.BeginTx(context.WithoutCancel(ctx), nil)
	if err != nil {
		_ = db.Close()
		if isBusyErr(err) {
			return nil, nil
		}
		return nil, err
	}
	return &backend.Lock{
		Ping:    func(context.Context) error { return nil }, // a file lock lasts as long as the process
		Release: func() { _, _ = tx.Rollback(), db.Close() },
	}, nil
}

// checkUnreferenced prevents orphans: the relay enforces foreign keys only if it may cascade.
func (s *tableDriver) checkUnreferenced(ctx context.Context) error {
	if s.options.Table.AllowCascade {
		return nil
	}
	var child string
	err := s.read.QueryRowContext(ctx, `SELECT m.name FROM sqlite_schema m, pragma_foreign_key_list(m.name) k
		WHERE m.type = 'table' AND k."table" = ? COLLATE NOCASE`, s.layout().catalog.name).Scan(&child)
	if errors.Is(err, sql.ErrNoRows) {
		return nil
	} else if err != nil {
		return err
	}
	return diagnosis.Conflict.New("table "+s.layout().table,
		fmt.Sprintf("cannot delete expired rows: table %q references it", child)).Say("to keep all rows, turn retention off\n" +
		"or set outbox.cascade: allow to apply the foreign key's ON DELETE action; with CASCADE, that deletes the referencing rows")
}
