package txn

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"

	"github.com/postrider/postrider/internal/backlog/failure"
	"github.com/postrider/postrider/outbox"
)

// Own runs statements that are no part of an event's transaction. Except on SQLite, it reads in a transaction that begins
// with Pool.Opening, so that a proxy asks the primary and a pooler keeps to one connection.
//
// A member that freezes must not keep the rows that it has written from its successor. PostgreSQL therefore ends an idle
// transaction, and elsewhere each write commits by itself. BEGIN and COMMIT are statements, because MySQL's driver would
// otherwise ignore the context.
type Own struct {
	pool          *Pool
	conn          *sql.Conn // It is nil until the first statement.
	open, limited bool
}

// WithOwn calls f, and commits what it has done unless it fails. It takes a connection only if f needs one.
func (p *Pool) WithOwn(ctx context.Context, f func(*Own) error) error {
	o := &Own{pool: p}
	err := o.finish(ctx, f(o))
	if o.conn == nil {
		return err
	}
	if o.open || (failure.Attempt{Dialect: p.Dialect, Err: err}).Unanswered() {
		discard(o.conn)
	}
	_ = o.conn.Close()
	return err
}

// finish ends the transaction, if there is one, as its result demands.
func (o *Own) finish(ctx context.Context, result error) error {
	if !o.open {
		return result
	} else if result != nil {
		_, err := o.conn.ExecContext(ctx, "ROLLBACK")
		o.open = err != nil
		return result
	}
	_, err := o.conn.ExecContext(ctx, "COMMIT")
	o.open, o.limited = err != nil, false
	return err
}

// Begin takes the connection and begins the transaction, if that is still to do.
func (o *Own) Begin(ctx context.Context) (err error) {
	begin := func(conn *sql.Conn) (err error) {
		if o.pool.Dialect != outbox.SQLite {
			_, err = conn.ExecContext(ctx, "BEGIN")
			o.open = true
		}
		return err
	}
	switch {
	case o.open:
		return nil
	case o.conn != nil:
		err = begin(o.conn)
	default:
		o.conn, err = o.pool.connect(ctx, begin)
		o.open = o.open && err == nil
	}
	if err == nil && o.open && o.pool.Opening != "" {
		_, err = o.conn.ExecContext(ctx, o.pool.Opening)
	}
	return err
}

// limit begins a transaction that PostgreSQL ends if its member freezes.
func (o *Own) limit(ctx context.Context) error {
	err := o.Begin(ctx)
	if err == nil && !o.limited && o.pool.Dialect == outbox.Postgres {
		_, err = o.conn.ExecContext(ctx, "SET LOCAL idle_in_transaction_session_timeout = '5s'")
		o.limited = true
	}
	return err
}

// QueryContext reads from the primary.
func (o *Own) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	if err := o.Begin(ctx); err != nil {
		return nil, err
	}
	return o.conn.QueryContext(ctx, query, args...)
}

// ExecContext writes. Only on PostgreSQL can a later failure undo that.
func (o *Own) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	var err error
	if o.conn == nil || o.pool.Dialect == outbox.Postgres {
		err = o.limit(ctx)
	}
	var s session
	if err == nil && o.pool.isMySQL() {
		if err = o.finish(ctx, nil); err == nil {
			s, err = o.pool.sessionOf(ctx, o.conn)
		}
	}
	if err != nil {
		return nil, err
	}
	result, err := o.conn.ExecContext(ctx, query, args...)
	if s.manualCommit {
		o.open = true
		err = o.finish(ctx, err)
	}
	return result, err
}

// connect returns a connection on which first has succeeded. Like database/sql, it passes over a few that broke while idle.
func (p *Pool) connect(ctx context.Context, first func(*sql.Conn) error) (*sql.Conn, error) {
	for tries := 1; ; tries++ {
		conn, err := p.DB.Conn(ctx)
		if err != nil {
			return nil, err
		}
		if err = first(conn); err == nil {
			return conn, nil
		}
		if discard(conn); tries == 3 || !errors.Is(err, driver.ErrBadConn) {
			return nil, err
		}
	}
}

// discard makes database/sql close a connection instead of keeping it.
func discard(conn *sql.Conn) { _ = conn.Raw(func(any) error { return driver.ErrBadConn }) }

func (p *Pool) isMySQL() bool { return p.Dialect == outbox.MySQL || p.Dialect == outbox.MariaDB }
