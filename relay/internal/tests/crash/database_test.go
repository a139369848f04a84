//go:build unix

package crash

import (
	"context"
	"database/sql"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/tests/crashtest"
	"github.com/postrider/postrider/relay/internal/tests/testdb"
	"github.com/postrider/postrider/schema"
)

// database is a database of the test's own, reached without a proxy.
type database struct {
	*sql.DB
	dialect outbox.Dialect
	server  string // the server's URL
	name    string
	schema  string // PostgreSQL only; "": the default one
	pruned  bool   // see recordDeletes
}

// newDatabase makes a database with the product's tables and those of the business: orders, the
// ledger, and a counter a key, whose row lock puts the transactions of a key in order.
func newDatabase(t testing.TB, dialect outbox.Dialect, server string) *database {
	t.Helper()
	d := createDatabase(t, dialect, server, uniqueName())
	d.createTables(t)
	return d
}

func uniqueName() string { return "crash_" + strings.ReplaceAll(outbox.NewID(), "-", "")[8:] }

// createDatabase creates an empty database that is dropped when the test ends.
func createDatabase(t testing.TB, dialect outbox.Dialect, server, name string) *database {
	t.Helper()
	d := &database{dialect: dialect, server: server, name: name}
	testdb.CreateDisposable(t, server, name)
	d.DB = open(t, dialect, d.url(t, ""), "")
	t.Cleanup(func() { _ = d.Close() })
	return d
}

// createSchema returns an empty schema of a PostgreSQL database, with a pool of its own.
func (d *database) createSchema(t testing.TB, name string) *database {
	t.Helper()
	_, err := d.Exec("CREATE SCHEMA " + name)
	require.NoError(t, err)
	s := &database{dialect: d.dialect, server: d.server, name: d.name, schema: name}
	s.DB = open(t, s.dialect, s.url(t, ""), "")
	t.Cleanup(func() { _ = s.Close() })
	return s
}

func (d *database) createTables(t testing.TB) {
	t.Helper()
	_, err := schema.Layout{Payload: outbox.Bytes}.Apply(t.Context(), d.DB, d.dialect)
	require.NoError(t, err)
	for _, statement := range []string{
		"CREATE TABLE counters (k VARCHAR(64) PRIMARY KEY, n BIGINT NOT NULL)",
		"CREATE TABLE orders (k VARCHAR(64) NOT NULL, n BIGINT NOT NULL, PRIMARY KEY (k, n))",
		"CREATE TABLE ledger (event_id VARCHAR(64) PRIMARY KEY, k VARCHAR(64) NOT NULL, n BIGINT NOT NULL, hash VARCHAR(64) NOT NULL)",
	} {
		_, err := d.Exec(statement)
		require.NoError(t, err, statement)
	}
}

// url is the database's URL, through a proxy when its address is given. Proxies look at what passes, so
// nothing is encrypted; a MySQL server offers to.
func (d *database) url(t testing.TB, proxy string) string {
	u := databaseURL(t, d.server, d.name, proxy)
	if d.dialect == outbox.MySQL {
		u += "?tls=false"
	}
	if d.schema != "" {
		separator := "?"
		if strings.Contains(u, "?") {
			separator = "&"
		}
		u += separator + "search_path=" + d.schema
	}
	return u
}

// open makes a pool for a URL in the product's form.
func open(t testing.TB, dialect outbox.Dialect, raw, addr string) *sql.DB {
	t.Helper()
	db, err := connect(dialect, raw, addr)
	require.NoError(t, err)
	return db
}

func connect(dialect outbox.Dialect, raw, addr string) (*sql.DB, error) {
	u, err := url.Parse(raw)
	if err != nil {
		return nil, err
	}
	if addr != "" {
		u.Host = addr
	}
	if dialect == outbox.Postgres {
		return sql.Open("pgx", u.String())
	}
	c := testdb.MySQL(u)
	c.Logger = &mysql.NopLogger{} // cut connections are the test's own doing
	connector, err := mysql.NewConnector(c)
	if err != nil {
		return nil, err
	}
	return sql.OpenDB(connector), nil
}

// sql puts parameters into the dialect's form; statements are written with "?".
func (d *database) sql(statement string) string {
	if d.dialect != outbox.Postgres {
		return statement
	}
	var b strings.Builder
	n := 0
	for _, c := range statement {
		if c == '?' {
			n++
			fmt.Fprintf(&b, "$%d", n)
			continue
		}
		b.WriteRune(c)
	}
	return b.String()
}

// record does in a transaction what a service does, for each event: it counts the key on, which locks
// the key until the transaction ends, writes the business row, the event and the ledger.
func (d *database) record(ctx context.Context, tx *sql.Tx, ids, keys []string, event func(id, key string, n int64) outbox.Event) error {
	events := make([]outbox.Event, len(ids))
	counters := make([]int64, len(ids))
	for i, key := range keys {
		n, err := d.next(ctx, tx, key)
		if err != nil {
			return err
		}
		events[i], counters[i] = event(ids[i], key, n), n
	}
	if err := outbox.New(d.dialect, outbox.Options{}).Write(ctx, tx, events...); err != nil {
		return err
	}
	for i, e := range events {
		_, err := tx.ExecContext(ctx, d.sql("INSERT INTO ledger (event_id, k, n, hash) VALUES (?, ?, ?, ?)"),
			e.ID, keys[i], counters[i], hashOf(e.Payload))
		if err != nil {
			return err
		}
	}
	return nil
}

func (d *database) next(ctx context.Context, tx *sql.Tx, key string) (n int64, err error) {
	counted, err := tx.ExecContext(ctx, d.sql("UPDATE counters SET n = n + 1 WHERE k = ?"), key)
	if err != nil {
		return 0, err
	}
	if known, err := counted.RowsAffected(); err != nil {
		return 0, err
	} else if known == 0 {
		if _, err := tx.ExecContext(ctx, d.sql("INSERT INTO counters (k, n) VALUES (?, 1)"), key); err != nil {
			return 0, err
		}
	}
	if err := tx.QueryRowContext(ctx, d.sql("SELECT n FROM counters WHERE k = ?"), key).Scan(&n); err != nil {
		return 0, err
	}
	_, err = tx.ExecContext(ctx, d.sql("INSERT INTO orders (k, n) VALUES (?, ?)"), key, n)
	return n, err
}

// count is the number of rows in any of the states; of all rows when none is given.
func (d *database) count(ctx context.Context, states ...string) (n int, err error) {
	query, args := "SELECT count(*) FROM "+d.events(), []any{}
	if len(states) > 0 {
		query += " WHERE status IN (?" + strings.Repeat(", ?", len(states)-1) + ")"
	}
	for _, s := range states {
		args = append(args, s)
	}
	err = d.QueryRowContext(ctx, d.sql(query), args...).Scan(&n)
	return n, err
}

// unsent describes what is not sent, for a test that waited for it in vain.
func (d *database) unsent(t testing.TB) string {
	t.Helper()
	rows, err := d.QueryContext(context.WithoutCancel(t.Context()), `SELECT status, COALESCE(last_error, ''), COUNT(*), MIN(id), MAX(id),
		CAST(MIN(updated_at) AS CHAR(30)), CAST(MAX(updated_at) AS CHAR(30)), COALESCE(CAST(MIN(next_retry_at) AS CHAR(30)), 'never')
		FROM outbox_events WHERE status <> 'SENT' GROUP BY status, COALESCE(last_error, '') ORDER BY 4`)
	if err != nil {
		return err.Error()
	}
	defer rows.Close()
	var said []string
	for rows.Next() {
		var status, why, since, until, due string
		var n, first, last int64
		if err := rows.Scan(&status, &why, &n, &first, &last, &since, &until, &due); err != nil {
			return err.Error()
		}
		said = append(said, fmt.Sprintf("%d %s, rows %d to %d, changed %s to %s, due %s, error %q", n, status, first, last, since, until, due, why))
	}
	if err := rows.Err(); err != nil {
		return err.Error()
	}
	return strings.Join(said, "; ")
}

// has waits until so many rows are in a state.
func (d *database) has(t testing.TB, want int, state string) {
	t.Helper()
	var n int
	var err error
	eventually(t, 30*time.Second, func() bool {
		n, err = d.count(t.Context(), state)
		return err == nil && n == want
	}, func() string { return fmt.Sprintf("%d rows are %s, want %d (%v)", n, state, want, err) })
}

// eventually asks until ok says yes, and fails with what why says when that takes too long.
func eventually(t testing.TB, limit time.Duration, ok func() bool, why func() string) {
	t.Helper()
	switch {
	case within(t, limit, ok):
	case t.Context().Err() != nil:
		t.Fatal("the test ends: " + why())
	default:
		t.Fatalf("after %s: %s", limit, why())
	}
}

// within says whether ok comes true before the limit and the test's end.
func within(t testing.TB, limit time.Duration, ok func() bool) bool {
	deadline := time.Now().Add(limit)
	for !ok() {
		if time.Now().After(deadline) {
			return false
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-t.Context().Done():
			return false
		}
	}
	return true
}

// read returns the ledger and the table.
func (d *database) read(t testing.TB) (ledger []crashtest.Entry, rows []crashtest.Row) {
	t.Helper()
	got, err := d.Query("SELECT event_id, k, n, hash FROM ledger")
	require.NoError(t, err)
	defer got.Close()
	for got.Next() {
		var e crashtest.Entry
		require.NoError(t, got.Scan(&e.EventID, &e.Key, &e.Counter, &e.Hash))
		ledger = append(ledger, e)
	}
	require.NoError(t, got.Err())
	table, err := d.Query(`SELECT event_id, COALESCE(message_key, aggregate_id), status, retry_count,
		COALESCE(last_error, ''), kafka_topic, kafka_partition, kafka_offset FROM ` + d.events() + " ORDER BY id")
	require.NoError(t, err)
	defer table.Close()
	for table.Next() {
		var r crashtest.Row
		var topic sql.NullString
		var partition sql.NullInt32
		var offset sql.NullInt64
		require.NoError(t, table.Scan(&r.EventID, &r.Key, &r.Status, &r.RetryCount, &r.LastError, &topic, &partition, &offset))
		if topic.Valid || partition.Valid || offset.Valid {
			r.Receipt = &crashtest.Place{Topic: topic.String, Partition: partition.Int32, Offset: offset.Int64}
		}
		rows = append(rows, r)
	}
	require.NoError(t, table.Err())
	return ledger, rows
}
