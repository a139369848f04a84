package doctor

import (
	"context"
	"errors"
	"fmt"

	"github.com/go-sql-driver/mysql"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/table/sqlstore"
)

const (
	maxLogBytes       = 1 << 30
	mysqlAccessDenied = 1227
	idTransaction     = "database.long-transaction"
)

func (d *doctor) query(ctx context.Context, query string, args ...any) ([]sqlstore.Row, error) {
	return sqlstore.Querier(d.db, context.WithCancel)(ctx, query, args...)
}

// These queries leave out statement texts, which can hold payloads. By the time a fix is run, a pooled session may be in
// another transaction. A prepared transaction gets no statement: only its coordinator knows whether it has committed elsewhere.
const (
	postgresTransactions = `SELECT format('session %s of user %I (%s)', pid, usename, state) AS who,
			extract(epoch FROM now() - xact_start)::int8 AS age,
			format(E'have its owner end it\nor, if its work may be lost, roll it back: '
				'SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid = %s AND xact_start = %L',
				pid, to_char(xact_start AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI:SS.US"Z"')) AS fix
		FROM pg_stat_activity WHERE datname = current_database() AND backend_type = 'client backend' AND pid <> pg_backend_pid()
			AND (backend_xid IS NOT NULL OR backend_xmin IS NOT NULL)
		UNION ALL SELECT format('prepared transaction %L', gid), extract(epoch FROM now() - prepared)::int8,
			'have its transaction manager resolve it; ending it by hand can contradict the outcome in other databases'
		FROM pg_prepared_xacts WHERE database = current_database()`
	// trx_started is in the server's system time zone, whatever the session's is.
	mysqlTransactions = `SELECT CONCAT('session ', p.id, ' of user ', p.user) AS who,
			TIMESTAMPDIFF(SECOND, trx_started, CONVERT_TZ(UTC_TIMESTAMP(), '+00:00', 'SYSTEM')) AS age,
			CONCAT('have its owner end it', CHAR(10 USING utf8mb4), 'or, if it is still open and its work may be lost, roll it back: KILL ', p.id) AS fix
		FROM information_schema.innodb_trx JOIN information_schema.processlist p ON p.id = trx_mysql_thread_id WHERE p.db = DATABASE()`
)

func (d *doctor) transactions(ctx context.Context) error {
	query := mysqlTransactions
	switch d.dialect {
	case outbox.SQLite:
		d.Skip("SQLite does not list open transactions", idTransaction)
		return nil
	case outbox.Postgres:
		query = postgresTransactions
		var all bool
		if err := d.db.QueryRowContext(ctx, "SELECT pg_has_role('pg_read_all_stats', 'usage')").Scan(&all); err != nil {
			return err
		} else if !all {
			d.Skip("seeing other users' transactions needs the role pg_read_all_stats", idTransaction)
		}
	}
	rows, err := d.query(ctx, fmt.Sprintf("SELECT who, age, fix FROM (%s) t WHERE age >= %.0f ORDER BY age DESC LIMIT 10", query, d.MaxAge.Seconds()))
	if errors.Is(err, &mysql.MySQLError{Number: mysqlAccessDenied}) {
		d.Skip("needs the PROCESS privilege", idTransaction)
		return nil
	}
	for _, r := range rows {
		d.Add(idTransaction, fmt.Sprintf("%s: open for %ss", r[0].String, r[1].String), r[2].String)
	}
	return err
}

// slots reports any slot that is filling the disk, and a small one if log-only mode seems to have left it behind.
func (d *doctor) slots(ctx context.Context) error {
	rows, err := d.query(ctx, fmt.Sprintf(`SELECT slot_name::text, pg_size_pretty(bytes) FROM pg_replication_slots,
			pg_wal_lsn_diff(CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END, restart_lsn) bytes
		WHERE NOT active AND NOT temporary AND (bytes > %d OR bytes >= 0 AND %t AND database = current_database() AND starts_with(slot_name, 'postrider_'))
		ORDER BY 1`, maxLogBytes, !d.Config.LogOnly()))
	for _, r := range rows {
		d.Add("log.slot", fmt.Sprintf("slot %s has no reader and retains %s", r[0].String, r[1].String),
			"start the relay or replica that uses it\nor, if that reader is gone for good, since it could never catch up: SELECT pg_drop_replication_slot('"+r[0].String+"')")
	}
	return err
}

// idRange also looks at the sequence, which stays 32-bit when a serial column is changed to bigint.
func (d *doctor) idRange(ctx context.Context) error {
	a := d.store.SQL()
	if d.dialect != outbox.Postgres || !a.IntegerIDs() {
		return nil
	}
	rows, err := a.Query(ctx, fmt.Sprintf(`SELECT seqrelid::regclass::text, used::text, most::text
		FROM pg_sequence, pg_attribute, (SELECT max(%s) AS used FROM %s) u,
			least(seqmax, CASE attlen WHEN 2 THEN 32767 WHEN 4 THEN 2147483647 END) most
		WHERE seqrelid = pg_get_serial_sequence($1::text, $2::text)::regclass AND attrelid = $1::text::regclass AND attname = $2::text AND used > most * 0.75`,
		a.Quote(a.Columns.ID), a.Name), a.Name, a.Columns.ID)
	for _, r := range rows {
		d.Add("table.id-range", fmt.Sprintf("the newest id is %s and the limit is %s", r[1].String, r[2].String),
			fmt.Sprintf("in a maintenance window, since it may rewrite the table: ALTER TABLE %s ALTER %s TYPE bigint\nALTER SEQUENCE %s AS bigint NO MAXVALUE", a.Name, a.Quote(a.Columns.ID), r[0].String))
	}
	return err
}
