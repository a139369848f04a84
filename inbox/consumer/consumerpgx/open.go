package consumerpgx

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"net"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/internal/base/pgurl"
)

// Open opens a database for consumer.Options.DB, without connecting yet. Unlike sql.Open("pgx", url), it sends BEGIN together
// with the inbox row, which saves a round trip for each event, and its TCP keepalives detect a dead host in 30 seconds.
func Open(url string) (*sql.DB, error) {
	config, err := pgx.ParseConfig(pgurl.Escape(url))
	if err != nil {
		return nil, err
	}
	keepAlive := net.KeepAliveConfig{Enable: true, Idle: 15 * time.Second, Interval: 5 * time.Second, Count: 3}
	config.DialFunc = (&net.Dialer{Timeout: config.ConnectTimeout, KeepAliveConfig: keepAlive}).DialContext
	return sql.OpenDB(Connector(stdlib.GetConnector(*config))), nil
}

// Connector does for sql.OpenDB what Open does, where the connector of pgx (stdlib.GetConnector, GetPoolConnector) needs
// settings of its own. What Conn.Raw hands out then is no *stdlib.Conn but has its method Conn.
func Connector(of driver.Connector) driver.Connector { return connector{of} }

type connector struct{ driver.Connector }

// Close is called by DB.Close.
func (c connector) Close() error {
	if of, can := c.Connector.(io.Closer); can {
		return of.Close()
	}
	return nil
}

func (c connector) Driver() driver.Driver { return beginner{c.Connector.Driver()} }

func (c connector) Connect(ctx context.Context) (driver.Conn, error) {
	of, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	held, ok := of.(*stdlib.Conn)
	if !ok {
		return nil, errors.Join(notPgx(of), of.Close())
	}
	return &conn{ofPgx: held}, nil
}

// beginner is the driver that a consumer looks for.
type beginner struct{ driver.Driver }

// opening is the first statement of a transaction, on its way to the connection.
type opening struct {
	consumer.Statement
	result sql.Result
}

type openingKey struct{}

// BeginExec begins a transaction with a statement, and returns what that did.
func (beginner) BeginExec(ctx context.Context, db *sql.DB, query string, args []any) (*sql.Tx, sql.Result, error) {
	o := &opening{Statement: consumer.Statement{Query: query, Args: args}}
	tx, err := db.BeginTx(context.WithValue(ctx, openingKey{}, o), nil)
	if err == nil && o.result == nil { // the connection is not one of Connector's
		o.result, err = tx.ExecContext(ctx, query, args...)
	}
	return tx, o.result, err
}

// ofPgx leaves the name Conn to the connection's method.
type ofPgx = stdlib.Conn

type conn struct {
	*ofPgx
	transaction context.Context // of the latest one
}

func (c *conn) BeginTx(ctx context.Context, options driver.TxOptions) (driver.Tx, error) {
	c.transaction = ctx
	first, _ := ctx.Value(openingKey{}).(*opening)
	if first == nil || c.Conn().IsClosed() {
		return c.ofPgx.BeginTx(ctx, options)
	}
	batch := &pgx.Batch{}
	batch.Queue("BEGIN")
	batch.Queue(first.Query, first.Args...).Exec(func(tag pgconn.CommandTag) error {
		first.result = driver.RowsAffected(tag.RowsAffected())
		return nil
	})
	err := c.Conn().SendBatch(ctx, batch).Close()
	switch {
	case err == nil:
		return tx{ctx, c.Conn()}, nil
	case pgconn.SafeToRetry(err):
		return nil, driver.ErrBadConn
	case c.Conn().PgConn().TxStatus() != 'I':
		err = errors.Join(err, end(ctx, c.Conn(), false))
	}
	return nil, err
}

// tx is a transaction that has begun. Its context is that of its beginning, as with pgx's own.
type tx struct {
	ctx  context.Context
	conn *pgx.Conn
}

func (t tx) Commit() error   { return end(t.ctx, t.conn, true) }
func (t tx) Rollback() error { return end(t.ctx, t.conn, false) }
