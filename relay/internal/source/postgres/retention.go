package postgres

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	backend "github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgconnect"
)

// TableBytes returns the size of the table with its indexes and partitions.
func (s *tableDriver) TableBytes(ctx context.Context) (n int64, err error) {
	err = s.query(ctx, `SELECT coalesce(sum(pg_total_relation_size(r)), 0)::int8
		FROM (SELECT relid FROM pg_partition_tree($1::oid::regclass) UNION SELECT $1::oid::regclass) x(r)`, []any{s.layout.catalog.oid}, &n)
	return n, err
}

// LockRetention takes the table's retention lock, or returns nil if it is held.
func (s *tableDriver) LockRetention(ctx context.Context) (*backend.Lock, error) {
	ctx, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()
	conn, err := pgx.ConnectConfig(ctx, s.config)
	if err != nil {
		return nil, pgconnect.ExplainContext(ctx, s.options.URL, s.config, err)
	}
	take, release := "SET idle_session_timeout = '20s'; SELECT pg_try_advisory_lock", "SELECT pg_advisory_unlock_all()"
	if s.db.pooled || !pgconnect.HasIdleSessionTimeout(conn.PgConn()) {
		// Only a transaction keeps a pooler's server connection, or times out on PostgreSQL 13.
		// This one holds no snapshot, so it does not delay vacuum.
		take = "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL idle_in_transaction_session_timeout = '20s'; SELECT pg_try_advisory_xact_lock"
		release = "ROLLBACK"
	}
	lock := &backend.Lock{Ping: conn.Ping, Release: func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 500*time.Millisecond)
		defer cancel()
		_, _ = conn.Exec(ctx, release) // closing releases it too, but later
		_ = conn.Close(ctx)
	}}
	results, err := conn.PgConn().Exec(ctx, fmt.Sprintf("%s(%d, %d)", take, int32(hash32("postrider retention")), int32(s.layout.catalog.oid))).ReadAll()
	if err == nil && string(results[len(results)-1].Rows[0][0]) == "t" {
		if err = s.checkSpareConnection(ctx); err == nil {
			return lock, nil
		}
	}
	lock.Release()
	return nil, err
}

// checkSpareConnection keeps the lock from starving the relay of a pooler's only server connection.
func (s *tableDriver) checkSpareConnection(ctx context.Context) error {
	if !s.db.pooled {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	if err := s.query(ctx, "SELECT 1", nil, new(int)); err != nil {
		return fmt.Errorf("the pooler provided no second server connection; raise its pool size: %w", err)
	}
	return nil
}
