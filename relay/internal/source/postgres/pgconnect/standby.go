package pgconnect

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/postrider/postrider/relay/internal/source/db"
)

// HasStandby is the condition that commits wait for a synchronous standby.
const HasStandby = "current_setting('synchronous_standby_names') <> ''"

// Only a transaction that has written WAL waits, and an empty message is the least that it can write. The server ends a
// canceled wait with nothing but a warning, so the session must get those.
const awaitStandby = `SELECT set_config('synchronous_commit', 'on', true), set_config('client_min_messages', 'warning', true),
	pg_logical_emit_message(true, 'postrider', '') WHERE ` + HasStandby

// waitCanceled is a key in a connection's custom data.
const waitCanceled = "wait canceled"

// noteCanceledWait goes by the server's function, because the warning has no code of its own, and its text is translated.
func noteCanceledWait(conn *pgconn.PgConn, n *pgconn.Notice) {
	if n.Routine == "SyncRepWaitForLSN" {
		conn.CustomData()[waitCanceled] = true
	}
}

// AwaitStandby returns once a synchronous standby, if there is one, has every commit so far. A new primary would confirm
// commits that it never had, so it fails unless the condition sameServer holds.
func AwaitStandby(ctx context.Context, conn *pgconn.PgConn, sameServer string) error {
	delete(conn.CustomData(), waitCanceled)
	results, err := conn.Exec(ctx, "SELECT "+sameServer+"; "+awaitStandby).ReadAll()
	switch code := db.SQLState(err); {
	case code == "42501" || code == "42883": // The function is revoked or missing, which doctor reports.
		return nil
	case err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded):
		err = errors.New("it has not confirmed the latest commits; start it, or remove it from synchronous_standby_names")
	case err != nil:
	case conn.CustomData()[waitCanceled] != nil:
		err = errors.New("the wait was canceled")
	case string(results[0].Rows[0][0]) != "t":
		err = errors.New("the server has changed since the events were read")
	default:
		return nil
	}
	return fmt.Errorf("wait for the synchronous standby: %w", err)
}
