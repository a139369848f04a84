package db

import (
	"context"
	"database/sql"
	"strconv"
	"time"
)

// Query runs one statement and returns its result.
type Query = func(ctx context.Context, query string, args ...any) ([]Row, error)

// Exec runs one statement and returns the number of rows that it changed.
type Exec = func(ctx context.Context, query string, args ...any) (int64, error)

// Row is a result row, with each value as text.
type Row []sql.NullString

// Int returns a column as a number. NULL is 0.
func (r Row) Int(i int) int64 {
	n, _ := strconv.ParseInt(r[i].String, 10, 64)
	return n
}

// Time returns a column of microseconds since 1970. NULL is the zero time.
func (r Row) Time(i int) time.Time {
	if !r[i].Valid {
		return time.Time{}
	}
	return time.UnixMicro(r.Int(i)).UTC()
}

// Age returns the time between two such columns, or 0 if the first is NULL.
func (r Row) Age(since, now int) time.Duration {
	if !r[since].Valid {
		return 0
	}
	return max(0, r.Time(now).Sub(r.Time(since)))
}

// ScanRow reads a row of the given width with a driver's Scan method.
func ScanRow(width int, scan func(...any) error) (Row, error) {
	row, dest := make(Row, width), make([]any, width)
	for i := range row {
		dest[i] = &row[i]
	}
	return row, scan(dest...)
}
