package postgres

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/postrider/postrider/relay/internal/source/db/position"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgconnect"
)

// Identity names the table wherever it is reached from: relays that share an outbox by lanes must be on the same.
// The system identifier stays with a database cluster through restarts and fail-overs to its replicas.
func (s *tableDriver) Identity(ctx context.Context) (string, error) {
	var system []string
	err := s.db.withConn(ctx, func(ctx context.Context, conn *pgx.Conn) (err error) {
		system, err = pgconnect.Evaluate(ctx, conn.PgConn(), pgconnect.SystemID)
		return err
	})
	if err != nil {
		return "", fmt.Errorf("identify the table: %w", err)
	}
	var database, table string
	err = s.query(ctx, `SELECT current_database(),
		(SELECT quote_ident(n.nspname) || '.' || quote_ident(c.relname) FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.oid = $1)`,
		[]any{s.layout.catalog.oid}, &database, &table)
	if err != nil {
		return "", fmt.Errorf("identify the table: %w", err)
	}
	return fmt.Sprintf("PostgreSQL %s, database %s, table %s", cmp.Or(system[0], position.UnknownSystem), database, table), nil
}

// functionWarnings says what the relay cannot do for lack of a built-in function.
func functionWarnings(ctx context.Context, conn *pgx.Conn) (warnings []string, err error) {
	values, err := pgconnect.Evaluate(ctx, conn.PgConn(), pgconnect.SystemID, pgconnect.Timeline)
	if err != nil {
		return nil, fmt.Errorf("identify the database server: %w", err)
	}
	if values[0] == "" {
		warnings = append(warnings, "pg_control_system() is unavailable, so another database at the same address can pass for this one, "+
			"and a restart counts as a failover; if possible, let this user execute it")
	}
	if values[1] == "" {
		warnings = append(warnings, "pg_control_checkpoint() or pg_control_recovery() is unavailable, so a restart counts as a failover, "+
			"and the relay cannot choose between two writable hosts; if possible, let this user execute them")
	}
	return warnings, nil
}

// Server implements db.Backend.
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

// Contradicts is never true, because the system identifier tells unrelated servers apart. Package lineage covers its absence.
func (originServer) Contradicts(context.Context, position.Origin) (bool, error) { return false, nil }
