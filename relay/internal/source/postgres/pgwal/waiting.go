package pgwal

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/postrider/postrider/relay/internal/source/cdc"
)

// waitQuery reads only what every role may see, except for the start of the wait. It leaves out statement texts, which
// can hold payloads. A prepared transaction gets no statement: only its coordinator knows its outcome.
const waitQuery = `SELECT coalesce(extract(epoch FROM now() - w.backend_start), 0)::float8, CASE
	WHEN p.gid IS NOT NULL THEN format(E'it waits for prepared transaction %L in database %I\nhave its transaction manager resolve it', p.gid, p.database)
	WHEN a.pid IS NULL THEN format('it waits for transaction %s', k.transactionid)
	ELSE format(E'it waits for transaction %1$s of session %2$s (user %3$s, database %4$s)\nhave its owner end it\n'
		'or, if its work may be lost, roll it back: SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid = %2$s AND backend_xid = %1$L',
		k.transactionid, a.pid, a.usename, a.datname) END
FROM pg_replication_slots s
JOIN pg_locks k ON k.pid = s.active_pid AND k.locktype = 'transactionid' AND NOT k.granted
LEFT JOIN pg_stat_activity w ON w.pid = s.active_pid
LEFT JOIN pg_stat_activity a ON a.backend_xid = k.transactionid AND a.leader_pid IS NULL
LEFT JOIN pg_prepared_xacts p ON p.transaction = k.transactionid
WHERE s.slot_name = $1::text AND s.confirmed_flush_lsn IS NULL`

// Waiting implements cdc.Log. Creating a slot waits for every open write transaction of the server.
func (l *walLog) Waiting(ctx context.Context) (*cdc.Wait, error) { return l.slotWait(ctx, l.name) }

func (l *walLog) slotWait(ctx context.Context, slot string) (*cdc.Wait, error) {
	w, seconds := &cdc.Wait{What: "the creation of replication slot " + slot}, 0.0
	switch err := l.query(ctx, waitQuery, []any{slot}, &seconds, &w.Obstacle); {
	case errors.Is(err, pgx.ErrNoRows):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("inspect replication slot %s: %w", slot, err)
	}
	w.Age = time.Duration(seconds * float64(time.Second))
	return w, nil
}
