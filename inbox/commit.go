package inbox

import (
	"context"
	"database/sql"
)

// committed runs f in a transaction of its own. The caller's pool may have autocommit off, as a MySQL server can by
// default. A lone statement would then begin a transaction that nothing ends.
func committed[T any](ctx context.Context, db *sql.DB, f func(*sql.Tx) (T, error)) (result T, err error) {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return result, err
	}
	defer func() { _ = tx.Rollback() }()
	if result, err = f(tx); err != nil {
		return result, err
	}
	return result, tx.Commit()
}

func execCommitted(ctx context.Context, db *sql.DB, statement string, args ...any) (sql.Result, error) {
	return committed(ctx, db, func(tx *sql.Tx) (sql.Result, error) { return tx.ExecContext(ctx, statement, args...) })
}

func queryCommitted[T any](ctx context.Context, db *sql.DB, query string, args ...any) (T, error) {
	return committed(ctx, db, func(tx *sql.Tx) (value T, err error) {
		err = tx.QueryRowContext(ctx, query, args...).Scan(&value)
		return value, err
	})
}
