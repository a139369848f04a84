package pgconnect

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5/pgconn"
)

// These are expressions for Evaluate.
const (
	// SystemID stays with a database cluster through restarts and failovers to its replicas.
	SystemID = "SELECT system_identifier FROM pg_control_system()"
	// Timeline calls no WAL function, which Aurora refuses by default. A promotion first shows in the recovery point,
	// and moves to the checkpoint later, so they are read in that order.
	Timeline = "greatest((SELECT min_recovery_end_timeline FROM pg_control_recovery()), (SELECT timeline_id FROM pg_control_checkpoint()))"
)

// Incarnation is an expression that changes whenever a server's system identifier or writable timeline can.
const Incarnation = "concat(extract(epoch FROM pg_postmaster_start_time()), '/', pg_is_in_recovery())"

var functionCall = regexp.MustCompile(`(pg_\w+)\(`)

// refused holds the expressions that a server has failed, by incarnation and database.
var refused sync.Map

// Evaluate returns the value of each expression, or "" if a built-in function in it is missing, revoked or disabled.
// Only a call shows that a function is disabled, so each server is asked that once.
func Evaluate(ctx context.Context, conn *pgconn.PgConn, expressions ...string) ([]string, error) {
	query := "SELECT " + Incarnation + " || current_database()"
	for _, e := range expressions {
		query += ", true"
		for _, m := range functionCall.FindAllStringSubmatch(e, -1) {
			query += " AND has_function_privilege(to_regproc('pg_catalog." + m[1] + "')::oid, 'execute')"
		}
	}
	allowed, err := firstRow(ctx, conn, query)
	if err != nil {
		return nil, err
	}
	values := make([]string, len(expressions))
	for i, e := range expressions {
		key := [2]string{allowed[0], e}
		if _, known := refused.Load(key); known || allowed[i+1] != "t" {
			continue
		}
		switch row, err := firstRow(ctx, conn, "SELECT ("+e+")"); {
		case err == nil:
			values[i] = row[0]
		case isLasting(err):
			refused.Store(key, true)
		default:
			return nil, err
		}
	}
	return values, nil
}

// isLasting reports whether the server would fail the statement again. Older servers report a bad CRC if they read
// the control file while it is being written.
func isLasting(err error) bool {
	passing := []string{"08", "25", "40", "53", "57"} // connection, transaction state, rollback, resources, intervention
	pg, ok := errors.AsType[*pgconn.PgError](err)
	return ok && !slices.Contains(passing, pg.Code[:min(2, len(pg.Code))]) && !strings.Contains(pg.Message, "CRC")
}

// firstRow is for a query that always returns a row. It gives NULL as "", and prepares nothing.
func firstRow(ctx context.Context, conn *pgconn.PgConn, query string) (row []string, err error) {
	results, err := conn.Exec(ctx, query).ReadAll()
	if err != nil {
		return nil, err
	}
	for _, value := range results[0].Rows[0] {
		row = append(row, string(value))
	}
	return row, nil
}
