package inbox

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/outbox"
)

// Querier is what Check asks questions with: *sql.DB, *sql.Conn, *sql.Tx.
type Querier interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

// Check looks whether the tables exist with their columns and whether its unique key really is group
// and event id: a key that a partition column extends lets the same event pass twice, and MySQL would
// not say so. It writes nothing. A consumer calls it once at start. The error is ErrNoUniqueKey
// where the key is at fault.
func (b *Inbox) Check(ctx context.Context, db Querier) error {
	err := b.CheckWith(ctx, func(ctx context.Context, query string, args ...any) error { return run(ctx, db, query, args...) })
	if err != nil || b.table.dialect != outbox.MySQL && b.table.dialect != outbox.MariaDB {
		return err
	}
	found, err := hasMySQLKey(ctx, db, b.table.name, b.table.key()...)
	if err != nil {
		return b.explain(err)
	}
	if found {
		return nil
	}
	return b.noKey(nil)
}

// CheckWith is Check on PostgreSQL for code that has another kind of connection than database/sql's: exec
// executes a statement and leaves what it returns.
func (b *Inbox) CheckWith(ctx context.Context, exec func(ctx context.Context, query string, args ...any) error) error {
	if b.err != nil {
		return b.err
	}
	if err := exec(ctx, "EXPLAIN "+b.insert, b.table.args(b.group, "check")...); err != nil {
		if b.table.lacksKey(err) {
			return b.noKey(err)
		}
		return fmt.Errorf("check inbox table %s: %w", b.table.name, b.explain(err))
	}
	if b.takeBack == "" {
		return nil
	}
	args := append(b.table.args(b.group, "check"), b.group, b.horizon.stamp(time.Unix(0, 0)))
	if err := exec(ctx, "EXPLAIN "+b.takeBack, args...); err != nil {
		return fmt.Errorf("check table %s: %w", b.horizon.name, b.explain(err))
	}
	return nil
}

// run executes a statement and leaves its rows. Some drivers report an error of planning with the rows only.
func run(ctx context.Context, db Querier, query string, args ...any) error {
	rows, err := db.QueryContext(ctx, query, args...)
	if err != nil {
		return err
	}
	defer rows.Close()
	for rows.Next() {
		continue
	}
	return rows.Err()
}

// hasMySQLKey looks for a unique key of exactly these columns, in any order. MySQL plans a statement
// that relies on one whether it is there or not.
func hasMySQLKey(ctx context.Context, db Querier, table string, columns ...string) (bool, error) {
	const query = `SELECT GROUP_CONCAT(LOWER(COLUMN_NAME) SEPARATOR '/') FROM information_schema.STATISTICS
		WHERE TABLE_SCHEMA = COALESCE(NULLIF(?, ''), DATABASE()) AND TABLE_NAME = ? AND NON_UNIQUE = 0
		GROUP BY INDEX_NAME`
	parts, _ := outbox.SplitTable(table)
	keys, err := texts(ctx, db, query, strings.Join(parts[:len(parts)-1], ""), parts[len(parts)-1])
	if err != nil {
		return false, fmt.Errorf("read keys of table %s: %w", table, err)
	}
	want := make([]string, len(columns))
	for i, column := range columns {
		want[i] = strings.ToLower(column)
	}
	slices.Sort(want)
	return slices.ContainsFunc(keys, func(key string) bool {
		have := strings.Split(key, "/")
		slices.Sort(have)
		return slices.Equal(have, want)
	}), nil
}

// texts reads one column of text.
func texts(ctx context.Context, db Querier, query string, args ...any) ([]string, error) {
	rows, err := db.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	var all []string
	for rows.Next() {
		var text string
		if err := rows.Scan(&text); err != nil {
			return nil, err
		}
		all = append(all, text)
	}
	return all, rows.Err()
}

// noKey names the remedy; cause may be nil.
func (b *Inbox) noKey(cause error) error {
	err := fmt.Errorf("%w: %s needs a primary key of exactly (%s), with no additional partition column",
		ErrNoUniqueKey, b.table.name, strings.Join(b.table.key(), ", "))
	if cause != nil {
		err = fmt.Errorf("%w: %w", err, cause)
	}
	return err
}
