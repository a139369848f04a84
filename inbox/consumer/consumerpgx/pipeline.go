// Package consumerpgx runs a consumer on PostgreSQL with pgx. [New] and [Handle] give handlers a pgx.Tx from the service's
// own pool. [Open] and [Pipeline] save round trips for handlers that use database/sql.
package consumerpgx

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/postrider/postrider/inbox/consumer"
)

var _ consumer.Pipeline = Pipeline

// Pipeline is what consumer.Options.Pipeline takes where Options.DB was opened by Open, or with the driver "pgx", or by
// stdlib.OpenDBFromPool. It works in every query mode of pgx.
//
// Where a statement must change a row the answers are looked at before the commit, which is a second round trip, and such a
// transaction goes by itself.
func Pipeline(ctx context.Context, conn *sql.Conn, transactions [][]consumer.Statement) (committed int, err error) {
	err = conn.Raw(func(of any) error {
		held, ok := of.(interface{ Conn() *pgx.Conn })
		if !ok {
			return notPgx(of)
		}
		for committed < len(transactions) {
			next, execute := transactions[committed:], blind
			if n := slices.IndexFunc(next, looks); n == 0 {
				next, execute = next[:1], seeing
			} else if n > 0 {
				next = next[:n]
			}
			n, err := execute(ctx, held.Conn(), next)
			committed += n
			if err != nil {
				return err
			}
		}
		return nil
	})
	return committed, err
}

func notPgx(conn any) error { return fmt.Errorf("expected a pgx connection, got %T", conn) }

func looks(transaction []consumer.Statement) bool {
	return slices.ContainsFunc(transaction, func(s consumer.Statement) bool { return s.MustChange })
}

// blind sends transactions together whose answers matter to nobody. PostgreSQL makes a transaction of what is sent
// together, so that one alone needs no BEGIN and no COMMIT.
func blind(ctx context.Context, conn *pgx.Conn, transactions [][]consumer.Statement) (committed int, err error) {
	batch := &pgx.Batch{}
	if len(transactions) == 1 {
		queue(batch, transactions[0])
		if batch.Len() > 0 {
			err = conn.SendBatch(ctx, batch).Close()
		}
		if err != nil {
			return 0, err
		}
		return 1, nil
	}
	batch.Queue("BEGIN")
	for i, t := range transactions {
		queue(batch, t)
		way := "COMMIT AND CHAIN" // which begins the next
		if i == len(transactions)-1 {
			way = "COMMIT"
		}
		batch.Queue(way).Exec(func(pgconn.CommandTag) error { committed++; return nil })
	}
	if err = conn.SendBatch(ctx, batch).Close(); err != nil && conn.PgConn().TxStatus() != 'I' {
		err = errors.Join(err, end(ctx, conn, false))
	}
	return committed, err
}

// seeing commits a transaction once every statement has done what it must.
func seeing(ctx context.Context, conn *pgx.Conn, transactions [][]consumer.Statement) (committed int, err error) {
	batch := &pgx.Batch{}
	batch.Queue("BEGIN")
	queue(batch, transactions[0])
	err = conn.SendBatch(ctx, batch).Close()
	if err = errors.Join(err, end(ctx, conn, err == nil)); err != nil {
		return 0, err
	}
	return 1, nil
}

func queue(batch *pgx.Batch, statements []consumer.Statement) {
	for i, s := range statements {
		queued := batch.Queue(s.Query, s.Args...)
		if !s.MustChange {
			continue
		}
		queued.Exec(func(tag pgconn.CommandTag) error {
			if tag.RowsAffected() == 0 {
				return fmt.Errorf("statement %d of %d changed no rows, expected at least one", i+1, len(statements))
			}
			return nil
		})
	}
}

// end ends the transaction that is open. A connection on which it stays open is not used again.
func end(ctx context.Context, conn *pgx.Conn, commit bool) error {
	way := "ROLLBACK"
	if commit {
		way = "COMMIT"
	}
	tag, err := conn.Exec(ctx, way)
	if conn.PgConn().TxStatus() != 'I' {
		err = errors.Join(err, driver.ErrBadConn)
	}
	if err == nil && tag.String() != way {
		err = errors.New("the transaction was rolled back")
	}
	return err
}
