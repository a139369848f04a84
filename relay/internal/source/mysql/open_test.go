package mysql

import (
	"context"
	"crypto/rand"
	"net/url"
	"strings"
	"testing"
	"time"

	driver "github.com/go-sql-driver/mysql"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
)

// refused opens and expects a set-up error that names a next step.
func refused(t *testing.T, dsn string, table event.Table, kind diagnosis.Kind, says ...string) *diagnosis.Diagnosis {
	t.Helper()
	o := event.StoreOptions{URL: dsn, Table: table, Claim: event.ClaimRows}
	if table.Columns.Status == "" {
		o.Claim = event.ClaimSingle
	}
	s, err := openWithDriver(t.Context(), o)
	if err == nil {
		_ = s.Close()
	}
	e := diagnosis.As(err)
	require.NotNil(t, e, "%v", err)
	require.Equal(t, kind, e.Kind, "%v", err)
	require.NotEmpty(t, e.Fix.String())
	for _, text := range says {
		require.ErrorContains(t, err, text)
	}
	require.NotContains(t, err.Error(), "\n")
	return e
}

func TestOpen_server_faults(t *testing.T) {
	onBoth(t, func(t *testing.T, v flavour) {
		dsn, _ := v.newDatabase(t, "")
		with := func(change func(*url.URL)) string {
			u, err := url.Parse(dsn)
			require.NoError(t, err)
			change(u)
			return u.String()
		}
		e := refused(t, with(func(u *url.URL) { u.Host = "127.0.0.1:1" }), ownTable(), diagnosis.Unreachable,
			"127.0.0.1:1", "is unreachable")
		require.Error(t, e.Unwrap())
		refused(t, with(func(u *url.URL) { u.Path = "/no_such_database" }), ownTable(), diagnosis.NotFound,
			`"no_such_database"`)
		e = refused(t, with(func(u *url.URL) { u.User = url.UserPassword("root", secret) }), ownTable(),
			diagnosis.Permission, `user "root"`)
		require.NotContains(t, e.Unwrap().Error(), secret)
		refused(t, with(func(u *url.URL) { u.User = url.UserPassword("nobody_here", secret) }), ownTable(),
			diagnosis.Permission, "nobody_here")
		// MySQL makes itself a certificate that nobody signed; MariaDB 10.11 speaks no TLS unless told to.
		want := "certificate verification failed"
		if v == mariadbServer {
			want = "does not support TLS"
		}
		refused(t, with(func(u *url.URL) { u.RawQuery = "tls=true" }), ownTable(), diagnosis.Usage, want)
		for _, ok := range []string{"tls=preferred", "tls=false", ""} {
			s, err := openWithDriver(t.Context(), event.StoreOptions{URL: with(func(u *url.URL) { u.RawQuery = ok }),
				Table: ownTable()})
			require.NoError(t, err, ok)
			require.NoError(t, s.Close())
		}
	})
}

func TestOpen_table_faults(t *testing.T) {
	const columns = "id BIGINT AUTO_INCREMENT PRIMARY KEY, event_id VARCHAR(64) UNIQUE, aggregate_id VARCHAR(64), payload JSON"
	onBoth(t, func(t *testing.T, v flavour) {
		dsn, db := v.newDatabase(t, "")
		for _, c := range []struct {
			name, ddl string
			table     func(*event.Table)
			kind      diagnosis.Kind
			says      string
		}{
			{"missing table", "", func(t *event.Table) { t.Name = "outbox" }, diagnosis.NotFound,
				"does not exist (the database has outbox_events"},
			{"bad name", "", func(t *event.Table) { t.Name = "a.b.c" }, diagnosis.Usage, "outbox.table"},
			{"missing column", "", func(t *event.Table) { t.Columns.Payload = "body|data" }, diagnosis.Usage,
				`no column "body" or "data" for payload`},
			{"missing columns", "", func(t *event.Table) { t.Columns.Topic, t.Columns.MessageKey = "dest", "k" }, diagnosis.Usage,
				`no column "dest" for topic, "k" for message_key (it has`},
			{"no payload", "", func(t *event.Table) { t.Columns.Payload = "" }, diagnosis.Usage, "id and payload"},
			{"uuid as id", "", func(t *event.Table) { t.Columns.ID = "event_id" }, diagnosis.Usage,
				"does not reflect insertion order"},
			{"id without an index", "CREATE TABLE x_noindex (id BIGINT, n BIGINT AUTO_INCREMENT PRIMARY KEY, payload TEXT)",
				bare("x_noindex"), diagnosis.Usage, "no single-column unique index"},
			{"time is text", "CREATE TABLE x_time (" + columns + ", status VARCHAR(9), retry_count INT, next_retry_at VARCHAR(30))",
				small("x_time"), diagnosis.Usage, "cannot be used with relay.claim: rows"},
			{"no time", "CREATE TABLE x_notime (" + columns + ", status VARCHAR(9), retry_count INT)",
				func(t *event.Table) { small("x_notime")(t); t.Columns.NextRetryAt = "" }, diagnosis.Usage, "cannot be used with relay.claim: rows"},
			{"enum", "CREATE TABLE x_enum (" + columns + ", status ENUM('NEW','SENT','FAILED','DEAD'), retry_count INT, next_retry_at DATETIME(6), updated_at DATETIME(6))",
				small("x_enum"), diagnosis.Usage, `does not allow "SENDING"`},
			{"check", "CREATE TABLE x_check (" + columns + ", status VARCHAR(9) CHECK (status IN ('NEW','SENDING','SENT','FAILED')), retry_count INT, next_retry_at DATETIME(6), updated_at DATETIME(6))",
				small("x_check"), diagnosis.Usage, `does not allow "DEAD"`},
			{"too narrow", "CREATE TABLE x_narrow (" + columns + ", status VARCHAR(4), retry_count INT, next_retry_at DATETIME(6), updated_at DATETIME(6))",
				small("x_narrow"), diagnosis.Usage, "varchar(4)"},
			{"view", "CREATE VIEW x_view AS SELECT * FROM outbox_events", func(t *event.Table) { t.Name = "x_view" },
				diagnosis.Usage, "is a view"},
			{"no transactions", "CREATE TABLE x_isam (" + columns + ") ENGINE = MyISAM", bare("x_isam"),
				diagnosis.Usage, "non-transactional engine"},
			{"no such zone", "", func(t *event.Table) { t.Own, t.TimeZone = false, "Mars/Olympus" }, diagnosis.Usage,
				"unknown time zone"},
		} {
			if c.ddl != "" {
				_, err := db.ExecContext(t.Context(), c.ddl)
				require.NoError(t, err)
			}
			t.Run(c.name, func(t *testing.T) {
				table := ownTable()
				c.table(&table)
				refused(t, dsn, table, c.kind, c.says)
			})
		}
	})
}

// bare maps a table of an id and a payload; small one with states too.
func bare(name string) func(*event.Table) {
	return func(t *event.Table) {
		*t = event.Table{Name: name, AfterSend: "delete", Columns: event.Columns{ID: "id", Payload: "payload"}}
	}
}

func small(name string) func(*event.Table) {
	return func(t *event.Table) {
		*t = event.Table{Name: name, States: ownTable().States,
			Columns: event.Columns{ID: "id", EventID: "event_id", AggregateID: "aggregate_id",
				Payload: "payload", Status: "status", RetryCount: "retry_count", NextRetryAt: "next_retry_at", UpdatedAt: "updated_at?"}}
	}
}

// An ALTER TABLE under way is no reason to look for a server that is down.
func TestOpen_locked_table(t *testing.T) {
	onBoth(t, func(t *testing.T, v flavour) {
		dsn, db := v.newDatabase(t, "")
		busy, err := db.Conn(t.Context())
		require.NoError(t, err)
		defer busy.Close()
		_, err = busy.ExecContext(t.Context(), "LOCK TABLES outbox_events WRITE")
		require.NoError(t, err)
		_, err = openWithDriver(t.Context(), event.StoreOptions{URL: dsn, Table: ownTable(), StatementTimeout: 3 * time.Second})
		require.NotNil(t, diagnosis.As(err), "%v", err)
		require.Equal(t, diagnosis.Unreachable, diagnosis.As(err).Kind)
		require.ErrorContains(t, err, `table "outbox_events": query timed out after 3s, although the server is reachable; wait for the blocking ALTER TABLE or LOCK TABLES to finish`)
	})
}

// The server's limit equals the client's, so on a busy machine either may end the statement.
func TestOpen_recognizes_the_servers_own_time_limit(t *testing.T) {
	onBoth(t, func(t *testing.T, v flavour) {
		dsn, _ := v.newDatabase(t, "")
		s := openStore(t, dsn, ownTable())
		err := s.explainOpen(readable(t.Context(), s.db, "/*M! SET STATEMENT max_statement_time = 0.01 FOR */ SELECT /*+ MAX_EXECUTION_TIME(10) */ 1 FROM postrider_schema WHERE SLEEP(1) = 0"))
		require.NotNil(t, diagnosis.As(err), "%v", err)
		require.ErrorContains(t, err, "although the server is reachable")
	})
}

// Each missing right is named with the statement that gives it, and that statement is enough.
func TestOpen_rights(t *testing.T) {
	onBoth(t, func(t *testing.T, v flavour) {
		dsn, db := v.newDatabase(t, "")
		u, err := url.Parse(dsn)
		require.NoError(t, err)
		name := "pr_" + strings.ToLower(rand.Text())[:20]
		_, err = db.ExecContext(t.Context(), "CREATE USER "+name+"@'%' IDENTIFIED BY "+quote(secret))
		require.NoError(t, err)
		t.Cleanup(func() { _, _ = db.ExecContext(context.Background(), "DROP USER "+name+"@'%'") })
		u.User = url.UserPassword(name, secret)

		e := refused(t, u.String(), ownTable(), diagnosis.Permission, "was denied access to database")
		require.NotContains(t, e.Unwrap().Error(), secret)
		_, err = db.ExecContext(t.Context(), "GRANT SELECT (id) ON outbox_events TO "+name+"@'%'") // lets it into the database
		require.NoError(t, err)
		table := ownTable()
		table.AfterSend = "delete"
		for range 5 {
			s, err := openWithDriver(t.Context(), event.StoreOptions{URL: u.String(), Table: table})
			if err == nil {
				require.NoError(t, s.Close())
				return
			}
			e := diagnosis.As(err)
			require.NotNil(t, e, "%v", err)
			require.Equal(t, diagnosis.Permission, e.Kind, "%v", err)
			require.True(t, strings.HasPrefix(e.Fix.String(), "GRANT "), e.Fix.String())
			_, err = db.ExecContext(t.Context(), strings.ReplaceAll(e.Fix.String(), "\n", ";"))
			require.NoError(t, err, e.Fix.String())
		}
		require.Fail(t, "the statements given were not enough")
	})
}

// A session that may only read is found at start. (A server in read_only mode answers with another
// number, which is told the same way.)
func TestOpen_read_only(t *testing.T) {
	onBoth(t, func(t *testing.T, v flavour) {
		dsn, _ := v.newDatabase(t, "")
		s := openStore(t, dsn, ownTable())
		c := s.config.Clone()
		c.RejectReadOnly = false
		c.Params[strings.Replace(s.server.isolationVariable(), "isolation", "read_only", 1)] = "1"
		db, err := open(c)
		require.NoError(t, err)
		defer db.Close()
		err = (&tableDriver{db: db, options: s.options}).CheckServer(t.Context())
		e := diagnosis.As(err)
		require.NotNil(t, e, "%v", err)
		require.ErrorContains(t, err, "read-only")
		require.Contains(t, e.Fix.String(), "primary")
	})
	e := diagnosis.As(setup(&driver.MySQLError{Number: errReadOnlyServer,
		Message: "running with the --read-only option"}, driver.NewConfig()))
	require.ErrorContains(t, e, "read-only")
}

// The relay's sessions are strict and READ COMMITTED whatever the server's defaults are.
func TestOpen_sessions(t *testing.T) {
	onBoth(t, func(t *testing.T, v flavour) {
		dsn, _ := v.newDatabase(t, "")
		s := openStore(t, dsn, ownTable())
		var mode, isolation, zone string
		var wait, table, silent int
		require.NoError(t, s.db.QueryRowContext(t.Context(), "SELECT @@sql_mode, @@"+s.server.isolationVariable()+", @@time_zone, @@innodb_lock_wait_timeout, @@lock_wait_timeout, @@wait_timeout").
			Scan(&mode, &isolation, &zone, &wait, &table, &silent))
		require.Contains(t, mode, "STRICT_ALL_TABLES")
		require.Equal(t, "READ-COMMITTED", isolation)
		require.Equal(t, "+00:00", zone)
		changed := ownTable()
		changed.Own, changed.Columns.LastError = false, ""
		require.NoError(t, openStore(t, dsn, changed).db.QueryRowContext(t.Context(), "SELECT @@time_zone").Scan(&zone))
		require.Equal(t, "+00:00", zone, "created_at is filled in UTC still")
		require.Equal(t, 5, wait)
		require.Equal(t, 30, table, "a mark that waits for an ALTER ends in the server when the relay gives it up")
		require.Equal(t, 5, silent, "a session that stands still lets go of its rows before another relay has its lanes")
	})
}

func TestLockRefused(t *testing.T) {
	t.Parallel()
	e := diagnosis.As(lockRefused(&driver.MySQLError{Number: 1105, Message: "Percona-XtraDB-Cluster prohibits use of GET_LOCK with pxc_strict_mode = ENFORCING"}))
	require.NotNil(t, e)
	require.Contains(t, e.Fix.String(), "pxc_strict_mode = MASTER")
	other := &driver.MySQLError{Number: errAccessDenied}
	require.Equal(t, other, lockRefused(other))
}

func TestServer_notes(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		mode, isolation string
		notes           int
	}{
		{"STRICT_TRANS_TABLES,NO_ZERO_DATE", "REPEATABLE-READ", 0},
		{"STRICT_ALL_TABLES", "READ-COMMITTED", 0},
		{"NO_ENGINE_SUBSTITUTION", "REPEATABLE-READ", 1},
		{"", "SERIALIZABLE", 2},
	} {
		s := server{}
		s.note(c.mode, c.isolation)
		require.Len(t, s.notices, c.notes, "%+v", c)
	}
}

func TestOpen_notices(t *testing.T) {
	onBoth(t, func(t *testing.T, v flavour) {
		dsn, db := v.newDatabase(t, "")
		own := ownTable()
		own.TimeZone = "Asia/Shanghai"
		require.Contains(t, strings.Join(diagnosis.Strings(openStore(t, dsn, own).Diagnoses().Notices()), "\n"), "time_zone has no effect")
		_, err := db.ExecContext(t.Context(), `CREATE TABLE plain (id BIGINT AUTO_INCREMENT PRIMARY KEY, payload JSON, status VARCHAR(9),
retry_count INT, next_retry_at DATETIME(6), aggregate_id VARCHAR(9), KEY by_time (next_retry_at), KEY newest (status, aggregate_id DESC), KEY prefix (status, aggregate_id(3)),
KEY due (status, next_retry_at, aggregate_id DESC))`)
		require.NoError(t, err)
		table := event.Table{Name: "plain", States: ownTable().States,
			Columns: event.Columns{ID: "id", AggregateID: "aggregate_id", Payload: "payload",
				Status: "status", RetryCount: "retry_count", NextRetryAt: "next_retry_at", UpdatedAt: "updated_at?", SentAt: "sent_at?"}}
		notices := strings.Join(diagnosis.Strings(openStore(t, dsn, table).Diagnoses().Notices()), "\n")
		require.Contains(t, notices, "no columns for updated_at, sent_at")
		require.Contains(t, notices, "no index returns new rows in order")
		require.Contains(t, notices, "using the row id as the event id")
		require.Equal(t, v == mysqlServer, strings.Contains(notices, `column "payload" is JSON`), notices)
	})
}

// A mark also empties the padding column, which is in no mapping. Deleting the row does not.
func TestOpen_SuggestedGrantLetsTheRelayMarkRows(t *testing.T) {
	onBoth(t, func(t *testing.T, v flavour) {
		for _, c := range []struct {
			afterSend, alter string
			needsPadding     bool
			withheld         bool // The user has the grant that 0.4.0 suggested.
		}{
			{afterSend: "mark", needsPadding: true},
			{afterSend: "mark", needsPadding: true, withheld: true},
			{afterSend: "mark", alter: "DROP COLUMN padding"},
			{afterSend: "delete"},
		} {
			dsn, db := v.newDatabase(t, "")
			name := "pr_" + strings.ToLower(rand.Text())[:20]
			t.Cleanup(func() { _, _ = db.ExecContext(context.Background(), "DROP USER "+name) })
			for _, statement := range []string{"CREATE USER " + name, "GRANT SELECT, DELETE ON outbox_events TO " + name, "ALTER TABLE outbox_events " + c.alter} {
				_, err := db.ExecContext(t.Context(), statement)
				require.NoError(t, err)
			}
			u, err := url.Parse(dsn)
			require.NoError(t, err)
			u.User = url.User(name)
			table := ownTable()
			table.AfterSend = c.afterSend

			grant := refused(t, u.String(), table, diagnosis.Permission, "UPDATE").Fix.String()
			require.Equal(t, c.needsPadding, strings.Contains(grant, "padding"), grant)
			if c.withheld {
				grant = strings.Replace(grant, ", `padding`", "", 1)
			}
			_, err = db.ExecContext(t.Context(), grant)
			require.NoError(t, err)
			write(t, db, "a-1")
			s := openStore(t, u.String(), table)
			e := fetch(t, s, event.Fetch{})[0]
			lost, err := s.Settle(t.Context(), []event.Outcome{{Row: e.Row, EventID: e.ID, From: event.StateNew, State: event.StateSent}})
			require.NoError(t, err, "%+v", c)
			require.Empty(t, lost)
			require.Equal(t, c.withheld, strings.Contains(strings.Join(diagnosis.Strings(s.Diagnoses().Notices()), "\n"), "GRANT UPDATE (`padding`)"))
			if c.needsPadding {
				var padded bool
				require.NoError(t, db.QueryRowContext(t.Context(), "SELECT padding <> '' FROM outbox_events WHERE status = 'SENT'").Scan(&padded))
				require.Equal(t, c.withheld, padded)
			}
		}
	})
}
