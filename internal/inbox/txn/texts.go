package txn

import (
	"cmp"
	"context"
	"database/sql"
	"strconv"
	"strings"

	"github.com/postrider/postrider/outbox"
)

// Numbered turns each ? into the dialect's placeholder.
func Numbered(d outbox.Dialect, query string) string {
	if d != outbox.Postgres {
		return query
	}
	parts := strings.Split(query, "?")
	for n := 1; n < len(parts); n++ {
		parts[n] = "$" + strconv.Itoa(n) + parts[n]
	}
	return strings.Join(parts, "")
}

// ReadOwn runs one query for one column on the primary, outside any event's transaction.
func (p *Pool) ReadOwn(ctx context.Context, query string, args ...any) (values []string, err error) {
	err = p.WithOwn(ctx, func(db *Own) (err error) {
		values, err = Texts(db.QueryContext(ctx, query, args...))
		return err
	})
	return values, err
}

// Texts returns the first column of a query's result.
func Texts(rows *sql.Rows, err error) (values []string, _ error) {
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	var value sql.NullString
	columns, err := rows.Columns()
	targets := []any{&value}
	for len(targets) < len(columns) {
		targets = append(targets, new(any))
	}
	for err == nil && rows.Next() {
		err = rows.Scan(targets...)
		values = append(values, value.String)
	}
	return values, cmp.Or(err, rows.Err())
}
