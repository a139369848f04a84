package postgres

import (
	"fmt"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/postrider/postrider/relay"
)

// checkVersion refuses servers without xid8 and pg_current_snapshot.
func checkVersion(conn *pgconn.PgConn) error {
	if !olderThan(conn, 13) {
		return nil
	}
	return &relay.SetupError{Kind: relay.SetupUsage, Thing: "server",
		Reason: "PostgreSQL " + conn.ParameterStatus("server_version") + " is too old", Fix: "use PostgreSQL 13 or later"}
}

func hasIdleSessionTimeout(conn *pgconn.PgConn) bool { return !olderThan(conn, 14) }

// olderThan is false if the server reports no version.
func olderThan(conn *pgconn.PgConn, major int) bool {
	var reported int
	_, err := fmt.Sscanf(conn.ParameterStatus("server_version"), "%d", &reported)
	return err == nil && reported < major
}
