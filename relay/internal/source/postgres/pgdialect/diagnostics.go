package pgdialect

import (
	"context"
	"fmt"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/source/db"
)

// postgresTransactions leaves out statement texts, which can hold payloads. By the time a fix is run, a pooled session may
// be in another transaction. A prepared transaction gets no statement: only its coordinator knows whether it has committed elsewhere.
const postgresTransactions = `SELECT format('session %s of user %I (%s)', pid, usename, state) AS who,
		extract(epoch FROM now() - xact_start)::int8 AS age,
		E'have its owner end it\nor, if its work may be lost, roll it back: ' AS fix,
		format('SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid = %s AND xact_start = %L',
			pid, to_char(xact_start AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI:SS.US"Z"')) AS stmt
	FROM pg_stat_activity WHERE datname = current_database() AND backend_type = 'client backend' AND pid <> pg_backend_pid()
		AND (backend_xid IS NOT NULL OR backend_xmin IS NOT NULL)
	UNION ALL SELECT format('prepared transaction %L', gid), extract(epoch FROM now() - prepared)::int8,
		'have its transaction manager resolve it; ending it by hand can contradict the outcome in other databases', ''
	FROM pg_prepared_xacts WHERE database = current_database()`

func (postgres) OpenTransactions(ctx context.Context, query db.Query, age time.Duration) (found diagnosis.List, hidden string, err error) {
	restricted, err := query(ctx, "SELECT 1 WHERE NOT pg_has_role('pg_read_all_stats', 'usage')")
	if err != nil {
		return nil, "", err
	} else if len(restricted) > 0 {
		hidden = "seeing other users' transactions needs the role pg_read_all_stats"
	}
	found, err = db.OldestTransactions(ctx, query, postgresTransactions, age)
	return found, hidden, err
}

func (postgres) UnreadSlots(ctx context.Context, query db.Query, maxBytes int64, ours bool) (found diagnosis.List, err error) {
	// The WAL functions may be unavailable on a server that has no use for slots.
	if idle, err := query(ctx, "SELECT 1 FROM pg_replication_slots WHERE NOT active AND NOT temporary"); len(idle) == 0 {
		return nil, err
	}
	rows, err := query(ctx, fmt.Sprintf(`SELECT slot_name::text, pg_size_pretty(bytes) FROM pg_replication_slots, `+retainedBytes+` bytes
		WHERE NOT active AND NOT temporary AND (bytes > %d OR bytes >= 0 AND %t AND database = current_database() AND starts_with(slot_name, 'postrider_'))
		ORDER BY 1`, maxBytes, ours))
	for _, r := range rows {
		found = append(found, &diagnosis.Diagnosis{Reason: fmt.Sprintf("slot %s has no reader and retains %s", r[0].String, r[1].String),
			Fix: diagnosis.Say("start the relay or replica that uses it\nor, if that reader is gone for good, since it could never catch up: ").
				SQL("SELECT pg_drop_replication_slot('" + r[0].String + "')")})
	}
	return found, err
}

// IDRange also looks at the sequence, which stays 32-bit when a serial column is changed to bigint.
func (p postgres) IDRange(ctx context.Context, query db.Query, table, column string) (found diagnosis.List, err error) {
	rows, err := query(ctx, fmt.Sprintf(`SELECT seqrelid::regclass::text, used::text, most::text
		FROM pg_sequence, pg_attribute, (SELECT max(%s) AS used FROM %s) u,
			least(seqmax, CASE attlen WHEN 2 THEN 32767 WHEN 4 THEN 2147483647 END) most
		WHERE seqrelid = pg_get_serial_sequence($1::text, $2::text)::regclass AND attrelid = $1::text::regclass AND attname = $2::text AND used > most * 0.75`,
		p.Quote(column), table), table, column)
	for _, r := range rows {
		found = append(found, &diagnosis.Diagnosis{Reason: fmt.Sprintf("the newest id is %s and the limit is %s", r[1].String, r[2].String),
			Fix: diagnosis.Say("in a maintenance window, since it may rewrite the table: ").SQL("ALTER TABLE " + table + " ALTER " + p.Quote(column) + " TYPE bigint").
				Say("\n").SQL("ALTER SEQUENCE " + r[0].String + " AS bigint NO MAXVALUE")})
	}
	return found, err
}

func (postgres) Explain() string { return "EXPLAIN (FORMAT JSON)" }

// Inbox has no order: BRIN cannot sort, and an unpruned table starts with its oldest rows.
func (postgres) Inbox() db.InboxQueries {
	return db.InboxQueries{
		Tables: "SELECT count(*) FROM unnest(ARRAY['inbox_events', 'inbox_horizon']) t WHERE has_table_privilege(to_regclass(t), 'SELECT')",
		UniqueKeys: `SELECT count(*) FROM pg_index JOIN pg_attribute ON attrelid = indrelid AND attnum = ANY (indkey)
			WHERE indrelid = 'inbox_events'::regclass AND indisunique AND indisvalid AND attname = 'event_id'`,
	}
}
