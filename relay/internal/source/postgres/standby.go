package postgres

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/postrider/postrider/relay/internal/source/postgres/pgconnect"
)

// serverQuery ends each read, so that a relay without a standby needs no round trip to find that out.
const serverQuery = "SELECT pg_postmaster_start_time(), " + pgconnect.HasStandby

// readServer is a stmt.read for serverQuery. It returns the server's start in microseconds.
func (d *db) readServer(rows pgx.Rows) (started int64, err error) {
	var at time.Time
	var standby bool
	_, err = pgx.ForEachRow(rows, []any{&at, &standby}, func() error {
		if started = at.UnixMicro(); standby {
			d.unconfirmed.CompareAndSwap(0, started)
		}
		return nil
	})
	return started, err
}

// StandbyWait implements db.Backend.
func (s *tableDriver) StandbyWait() func(context.Context) error {
	started := s.db.unconfirmed.Swap(0)
	if started == 0 {
		return nil
	}
	return func(ctx context.Context) error {
		return s.awaitStandby(ctx, fmt.Sprintf("pg_postmaster_start_time() = '%s'", time.UnixMicro(started).UTC().Format(time.RFC3339Nano)))
	}
}

// AwaitStandby implements db.Backend.
func (s *tableDriver) AwaitStandby(ctx context.Context) error { return s.awaitStandby(ctx, "true") }

func (s *tableDriver) awaitStandby(ctx context.Context, sameServer string) error {
	var timedOut bool
	err := s.db.withConn(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		defer func() { timedOut = ctx.Err() == context.DeadlineExceeded }()
		return pgconnect.AwaitStandby(ctx, conn.PgConn(), sameServer)
	})
	if timedOut { // The server may be gone, and the idle sessions with it.
		s.db.pool.Reset()
	}
	return err
}
