package db

import (
	"context"
	"database/sql"

	"github.com/postrider/postrider/relay/internal/event"
)

// ReadRows implements Backend.Read for database/sql.
func ReadRows(ctx context.Context, db Queryer, query string, each func([][]byte) error, args ...any) error {
	rows, err := db.QueryContext(ctx, query, args...)
	if err != nil {
		return err
	}
	defer rows.Close()
	columns, err := rows.Columns()
	if err != nil {
		return err
	}
	values, dest := make([][]byte, len(columns)), make([]any, len(columns))
	for i := range values {
		dest[i] = (*rawValue)(&values[i])
	}
	for rows.Next() {
		if err := rows.Scan(dest...); err != nil {
			return err
		}
		if err := each(values); err != nil {
			return err
		}
	}
	return rows.Err()
}

// rawValue reuses its buffer. Unlike sql.RawBytes, it never turns an empty value into NULL.
type rawValue []byte

func (v *rawValue) Scan(src any) error {
	if *v == nil {
		*v = rawValue{}
	}
	switch src := src.(type) {
	case nil:
		*v = nil
	case []byte:
		*v = append((*v)[:0], src...)
	default:
		var text sql.NullString
		if err := text.Scan(src); err != nil {
			return err
		}
		*v = append((*v)[:0], text.String...)
	}
	return nil
}

// Matched turns the results of ExecContext into the number of rows that the statement matched.
func Matched(result sql.Result, err error) (int64, error) {
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}

// ExecAll runs statements and adds up the rows that they matched.
func ExecAll(ctx context.Context, tx *sql.Tx, statements []string) (total int64, err error) {
	for _, statement := range statements {
		n, err := Matched(tx.ExecContext(ctx, statement))
		if err != nil {
			return 0, err
		}
		total += n
	}
	return total, nil
}

// Queryer is a database/sql pool, connection or transaction.
type Queryer interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

// Select reads the result of a query. fields returns where the columns of one row go.
func Select[T any](ctx context.Context, db Queryer, fields func(*T) []any, query string, args ...any) (out []T, err error) {
	rows, err := db.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var item T
		if err := rows.Scan(fields(&item)...); err != nil {
			return nil, err
		}
		out = append(out, item)
	}
	return out, rows.Err()
}

// Values is Select for one column.
func Values[T any](ctx context.Context, db Queryer, query string, args ...any) ([]T, error) {
	return Select(ctx, db, func(value *T) []any { return []any{value} }, query, args...)
}

// RowIDs is Values for row ids. database/sql would not scan a number into their type.
func RowIDs(ctx context.Context, db Queryer, query string, args ...any) ([]event.RowID, error) {
	return Select(ctx, db, func(row *event.RowID) []any { return []any{(*string)(row)} }, query, args...)
}

// Querier returns the Query of a Queryer. bound applies the statement timeout.
func Querier(db Queryer, bound func(context.Context) (context.Context, context.CancelFunc)) Query {
	return func(ctx context.Context, query string, args ...any) (out []Row, err error) {
		ctx, cancel := bound(ctx)
		defer cancel()
		err = ReadRows(ctx, db, query, func(values [][]byte) error {
			row := make(Row, len(values))
			for i, value := range values {
				row[i] = sql.NullString{String: string(value), Valid: value != nil}
			}
			out = append(out, row)
			return nil
		}, args...)
		return out, err
	}
}
