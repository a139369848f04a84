package consumerpgx

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"

	"github.com/jackc/pgx/v5"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/internal/backlog/failure"
	"github.com/postrider/postrider/internal/base/followup"
	"github.com/postrider/postrider/internal/inbox/consumerlink"
	"github.com/postrider/postrider/outbox"
)

// Handle is [consumer.Handle] for a handler that works with pgx; see [Handler].
func Handle[T outbox.Typed](handle func(ctx context.Context, tx pgx.Tx, e consumer.Event, body T) error) consumer.Registration {
	return consumer.Handle(func(ctx context.Context, tx *sql.Tx, e consumer.Event, body T) error {
		return within(ctx, tx, func(tx pgx.Tx) error { return handle(ctx, tx, e, body) })
	})
}

// Handler returns a handler that gets the consumer's transaction as a pgx.Tx. The consumer must come from [New], or its DB
// from [Open] or [Connector]. The function must not commit or roll back tx, or use it after returning; tx.Begin gives it a
// savepoint.
func Handler(handle func(ctx context.Context, tx pgx.Tx, e consumer.Event) error) consumer.Handler {
	return func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
		return within(ctx, tx, func(tx pgx.Tx) error { return handle(ctx, tx, e) })
	}
}

// callQuery makes a connection of this package run the call in the context. Other drivers execute it, which does nothing.
const callQuery = "SELECT 'postrider: call a pgx handler'"

type callKey struct{}

type call struct {
	run func(pgx.Tx) error
	ran bool
	err error // database/sql must not see it, since it may be about another connection.
}

// within runs a function as if it were one statement of tx. Only then does database/sql keep away from the connection. At other
// times it rolls back and reuses the connection as soon as the context ends.
func within(ctx context.Context, tx *sql.Tx, run func(pgx.Tx) error) error {
	c := &call{run: run}
	if cause, _ := followup.Of(tx); cause != nil {
		c.run = func(tx pgx.Tx) error {
			defer followup.Bind(tx.Conn(), cause)()
			return run(tx)
		}
	}
	if _, err := tx.ExecContext(context.WithValue(ctx, callKey{}, c), callQuery); err != nil {
		return err
	}
	if !c.ran {
		return &failure.SetupError{Reason: "a pgx handler needs a consumer from consumerpgx.New, or a DB from consumerpgx.Open"}
	}
	return c.err
}

func (c *conn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	if query == consumerlink.Probe && c.Conn().PgConn().TxStatus() == 'T' {
		return driver.ResultNoRows, nil
	}
	if query == callQuery {
		if call, ok := ctx.Value(callKey{}).(*call); ok {
			call.ran, call.err = true, c.lend(ctx, call.run)
			return driver.ResultNoRows, nil
		}
	}
	return c.ofPgx.ExecContext(ctx, query, args)
}

var (
	errEnded = failure.Public(errors.New("the handler ended the transaction; leave commit and rollback to the consumer"))
	errBusy  = failure.Public(errors.New("the handler left a result open; close its rows and batch results"))
)

func (c *conn) lend(ctx context.Context, run func(pgx.Tx) error) error {
	views, err := viewsOf(ctx, c.Conn())
	if err != nil {
		return err
	}
	// A handler that ignores its context must not keep the transaction's locks from the partition's next owner.
	pg := c.Conn().PgConn()
	socket := pg.Conn()
	defer context.AfterFunc(c.transaction, func() { _ = socket.Close() })()
	tx := &handlerTx{Tx: views.open}
	defer func() { tx.Tx = views.closed }()
	switch err := run(tx); {
	case pg.IsBusy() && !consumer.IsPermanent(err) && !errors.As(err, new(*failure.RetryAfter)):
		// The rollback will fail too, which must not be taken for a lost connection.
		return &failure.Classified{Class: string(consumer.ClassRetriable), Err: cmp.Or(err, errBusy)}
	case err != nil:
		return err
	case tx.ended || pg.TxStatus() == 'I':
		return errEnded
	}
	return nil
}

// handlerTx is the transaction as a handler sees it.
type handlerTx struct {
	pgx.Tx
	ended bool // The handler has tried to end it.
}

func (t *handlerTx) Commit(context.Context) error   { t.ended = true; return errEnded }
func (t *handlerTx) Rollback(context.Context) error { t.ended = true; return errEnded }

// txViews are two values of pgx's own transaction type: one passes everything to the connection, and the other refuses
// everything. pgx makes such a value only with a round trip, so each connection keeps its pair.
type txViews struct{ open, closed pgx.Tx }

func viewsOf(ctx context.Context, conn *pgx.Conn) (views txViews, err error) {
	const key = "github.com/postrider/postrider/inbox/consumer/consumerpgx"
	data := conn.PgConn().CustomData()
	if views, known := data[key].(txViews); known {
		return views, nil
	}
	nothing := pgx.TxOptions{BeginQuery: ";", CommitQuery: ";"}
	if views.open, err = conn.BeginTx(ctx, nothing); err != nil {
		return views, err
	}
	if views.closed, err = conn.BeginTx(ctx, nothing); err != nil {
		return views, err
	}
	if err = views.closed.Commit(ctx); err == nil {
		data[key] = views
	}
	return views, err
}
