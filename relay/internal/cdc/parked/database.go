package parked

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	driver "github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/postrider/postrider/outbox"
)

const statementTimeout = 2 * time.Minute

func dialectOf(url string) outbox.Dialect {
	if strings.HasPrefix(url, "postgres") {
		return outbox.Postgres
	}
	return outbox.MySQL
}

// begin starts a transaction that the server ends if this process freezes.
func (t *Table) begin(ctx context.Context) (*sql.Tx, error) {
	tx, err := t.db.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelReadCommitted})
	if err != nil {
		return nil, err
	}
	settings := "SET NAMES utf8mb4, wait_timeout = 15, sql_mode = 'STRICT_ALL_TABLES,NO_ENGINE_SUBSTITUTION', sql_safe_updates = 0"
	if t.dialect == outbox.Postgres { // the log position moves past parked events, so they must be durable
		settings = "SELECT set_config('idle_in_transaction_session_timeout', '15s', true), set_config('bytea_output', 'hex', true), " +
			"set_config('synchronous_commit', replace(current_setting('synchronous_commit'), 'off', 'on'), true)"
	}
	if _, err := tx.ExecContext(ctx, settings); err != nil {
		_ = tx.Rollback()
		return nil, err
	}
	return tx, nil
}

// within runs f in a transaction. Reads use it too, because autocommit may be off on the server.
func (t *Table) within(ctx context.Context, f func(context.Context, *sql.Tx) error) error {
	ctx, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()
	tx, err := t.begin(ctx)
	if err != nil {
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
		for _, s := range statements {
			if _, err := tx.ExecContext(ctx, s); err != nil {
				return err
			}
		}
		return nil
	})
}

// column returns the result of a query for one column.
func column[T any](ctx context.Context, tx *sql.Tx, query string, args ...any) (values []T, err error) {
	rows, err := tx.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var v T
		if err := rows.Scan(&v); err != nil {
			return nil, err
		}
		values = append(values, v)
	}
	return values, rows.Err()
}

// params collects the arguments of a statement.
type params struct {
	dialect outbox.Dialect
	args    []any
}

// bind returns a list of placeholders for the values.
func (p *params) bind(values ...any) string {
	marks := make([]string, len(values))
	for i, v := range values {
		p.args, marks[i] = append(p.args, v), "?"
		if p.dialect == outbox.Postgres {
			marks[i] = "$" + strconv.Itoa(len(p.args))
		}
	}
	return strings.Join(marks, ", ")
}

func hasCode(err error, sqlState string, number uint16) bool {
	var pg *pgconn.PgError
	var my *driver.MySQLError
	return errors.As(err, &pg) && pg.Code == sqlState || errors.As(err, &my) && my.Number == number
}

func denied(err error) bool { return hasCode(err, "42501", 1142) }

func undefinedTable(err error) bool { return hasCode(err, "42P01", 1146) }

func (t *Table) grant(ctx context.Context, privileges, table string) string {
	user := "relay_user"
	_ = t.db.QueryRowContext(ctx, "SELECT CURRENT_USER").Scan(&user) // the advice is useful without it
	account := t.dialect.QuoteIdent(user)
	if at := strings.LastIndex(user, "@"); at >= 0 && t.dialect != outbox.Postgres {
		account = t.dialect.QuoteIdent(user[:at]) + "@" + t.dialect.QuoteIdent(user[at+1:])
	}
	return fmt.Sprintf("GRANT %s ON %s TO %s", privileges, table, account)
}
