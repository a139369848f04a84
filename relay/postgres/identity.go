package postgres

import (
	"context"
	"fmt"
	"time"

	"github.com/postrider/postrider/relay/internal/db/position"
)

// Identity names the table wherever it is reached from: relays that share an outbox by lanes must be on the same.
// The system identifier stays with a database cluster through restarts and fail-overs to its replicas.
func (s *tableDriver) Identity(ctx context.Context) (string, error) {
	var system, database, table string
	err := s.query(ctx, `SELECT (SELECT system_identifier::text FROM pg_control_system()), current_database(),
		(SELECT quote_ident(n.nspname) || '.' || quote_ident(c.relname) FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.oid = $1)`,
		[]any{s.layout.catalog.oid}, &system, &database, &table)
	if err != nil {
		return "", fmt.Errorf("identify the table: %w", err)
	}
	return fmt.Sprintf("PostgreSQL %s, database %s, table %s", system, database, table), nil
}

// Server returns the value for kafka.GroupOptions.Server.
func (s *tableDriver) Server() position.Server { return originServer{s} }

type originServer struct{ s *tableDriver }

// Origin identifies a server by the time of its start. A copy of the data directory has every other value in common.
func (o originServer) Origin(ctx context.Context) (origin position.Origin, err error) {
	var started time.Time
	err = o.s.query(ctx, "SELECT pg_postmaster_start_time(), pg_is_in_recovery() OR current_setting('default_transaction_read_only') = 'on'",
		nil, &started, &origin.Down)
	origin.Server = position.Digest(started.UnixMicro(), o.s.layout.catalog.database, o.s.layout.catalog.quoted())
	return origin, err
}

// Contradicts is never true, because the system identifier already tells unrelated servers apart.
func (originServer) Contradicts(context.Context, position.Origin) (bool, error) { return false, nil }

func (o originServer) Shared(ctx context.Context) (bool, error) {
	if o.s.db.pooled { // Relays hold no lock through a pooler.
		return true, nil
	}
	lock, others := o.s.tableLock(), 0
	err := o.s.query(ctx, `SELECT count(DISTINCT pid) FROM pg_locks
		WHERE locktype = 'advisory' AND objsubid = 2 AND granted AND database = $1 AND classid = $2 AND objid <> 0`,
		[]any{lock.database, lock.table}, &others)
	if o.s.owner.Held() {
		others--
	}
	return others > 0, err
}
