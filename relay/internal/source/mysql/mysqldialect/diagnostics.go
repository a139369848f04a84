package mysqldialect

import (
	"context"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/source/db"
)

// In mysqlTransactions, trx_started is in the server's system time zone, whatever the session's is.
const mysqlTransactions = `SELECT CONCAT('session ', p.id, ' of user ', p.user) AS who,
		TIMESTAMPDIFF(SECOND, trx_started, CONVERT_TZ(UTC_TIMESTAMP(), '+00:00', 'SYSTEM')) AS age,
		CONCAT('have its owner end it', CHAR(10 USING utf8mb4), 'or, if it is still open and its work may be lost, roll it back: ') AS fix,
		CONCAT('KILL ', p.id) AS stmt
	FROM information_schema.innodb_trx JOIN information_schema.processlist p ON p.id = trx_mysql_thread_id WHERE p.db = DATABASE()`

func (mysql) OpenTransactions(ctx context.Context, query db.Query, age time.Duration) (diagnosis.List, string, error) {
	const accessDenied, cannotConvertString = 1227, 3854
	found, err := db.OldestTransactions(ctx, query, mysqlTransactions, age)
	switch {
	case db.IsMySQLError(err, accessDenied):
		return nil, "needs the PROCESS privilege", nil
	case db.IsMySQLError(err, cannotConvertString): // The error quotes another session's statement, which may hold a payload.
		return nil, "MySQL cannot list sessions while one runs a statement with an emoji or binary data; run doctor again", nil
	}
	return found, "", err
}

func (m mysql) HiddenCascades(ctx context.Context, query db.Query, table, user string) diagnosis.Text {
	parts, err := outbox.SplitTable(table)
	if err != nil {
		return nil
	}
	// Only a user with a privilege on all the tables that it could be is told that a table does not exist.
	sees := func(database string) bool {
		_, err := query(ctx, "SHOW CREATE TABLE "+database+".`postrider probe`")
		return !db.Denied(err)
	}
	switch database := m.Quote(parts[0]); {
	case !sees(database):
		return diagnosis.Say("cannot see whether deleting rows of " + table + " cascades to other tables: ").SQL("GRANT REFERENCES ON " + database + ".* TO " + user)
	case !sees("`postrider probe`"):
		return diagnosis.Say("cannot see whether deleting rows of " + table + " cascades to other databases or, without the TRIGGER privilege, through a trigger; " +
			"run ").Run("postrider doctor").Say(" once as an administrator, and set outbox.cascade: allow if you do not want this check")
	}
	return nil
}

func (mysql) Explain() string { return "EXPLAIN FORMAT=JSON" }

func (mysql) Inbox() db.InboxQueries {
	return db.InboxQueries{
		Tables: "SELECT count(*) FROM information_schema.tables WHERE table_schema = DATABASE() AND table_name IN ('inbox_events', 'inbox_horizon')",
		UniqueKeys: `SELECT count(*) FROM information_schema.statistics
			WHERE table_schema = DATABASE() AND table_name = 'inbox_events' AND non_unique = 0 AND column_name = 'event_id'`,
		OldestFirst: "ORDER BY processed_at",
	}
}
