package table

import (
	"context"
	"crypto/rand"
	"database/sql"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/tests/testdb"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

var servers = []string{"postgres", "mysql", "mariadb", "sqlite"}

// database is one test's own schema, database or file. Its outbox table is called box.
type database struct {
	dialect
	t         *testing.T
	name, url string
	db        *sql.DB
}

// pick returns the SQL for this database.
func (d *database) pick(postgres, mysql, sqlite string) string {
	return map[outbox.Dialect]string{outbox.Postgres: postgres, outbox.MySQL: mysql, outbox.SQLite: sqlite}[d.Engine]
}

// eachServer runs f on the given servers, and on the others in the full tier.
func eachServer(t *testing.T, always []string, f func(*testing.T, *database)) {
	t.Parallel()
	for _, server := range servers {
		t.Run(server, func(t *testing.T) {
			if !slices.Contains(always, server) {
				tier.Full(t)
			}
			t.Parallel()
			f(t, newDatabase(t, server))
		})
	}
}

func newDatabase(t *testing.T, server string) *database {
	d := &database{t: t, name: "mapped_" + strings.ToLower(rand.Text()[:12])}
	keep := func(db *sql.DB, err error) *sql.DB {
		require.NoError(t, err)
		db.SetMaxOpenConns(0)
		t.Cleanup(func() { _ = db.Close() })
		return db
	}
	if server == "sqlite" {
		path := filepath.Join(t.TempDir(), "outbox.db")
		d.Engine, d.url = outbox.SQLite, "sqlite:"+path
		d.db = keep(sql.Open("sqlite", "file:"+path+"?_pragma=busy_timeout(60000)&_pragma=synchronous(off)&_pragma=journal_mode(wal)&_txlock=immediate"))
		return d
	}
	d.url = testdb.CreateSchema(t, testdb.Address(t, "POSTRIDER_TEST_"+strings.ToUpper(server)), d.name).String()
	connect := Drivers.MySQL
	if d.Engine = outbox.MySQL; server == "postgres" {
		d.Engine, connect = outbox.Postgres, Drivers.Postgres
	}
	d.db = keep(connect(t.Context(), d.url))
	return d
}

// exec runs statements, replacing the names in braces by this database's types.
func (d *database) exec(statements ...string) {
	d.t.Helper()
	types := strings.NewReplacer(
		"{serial}", d.pick("BIGSERIAL PRIMARY KEY", "BIGINT AUTO_INCREMENT PRIMARY KEY", "INTEGER PRIMARY KEY AUTOINCREMENT"),
		"{time}", d.pick("TIMESTAMPTZ", "DATETIME(6)", "TEXT"), "{bytes}", d.pick("BYTEA", "LONGBLOB", "BLOB"),
		"{now}", d.pick("clock_timestamp()", "NOW(6)", "(datetime('now', 'subsec'))"))
	for _, statement := range statements {
		_, err := d.db.Exec(types.Replace(statement))
		require.NoError(d.t, err, "%.300s", statement)
	}
}

func (d *database) count(from string) (n int) {
	d.t.Helper()
	require.NoError(d.t, d.db.QueryRow("SELECT count(*) FROM "+from).Scan(&n))
	return n
}

func (d *database) options(table event.Table) event.StoreOptions {
	table.Name = "box"
	return event.StoreOptions{URL: d.url, Name: "test", Table: table}
}

// Drivers is set by the external test package, because the drivers import this one.
var Drivers struct {
	Connect         Connect
	Postgres, MySQL func(context.Context, string) (*sql.DB, error)
}

func (d *database) tryOpen(o event.StoreOptions) (*Store, error) {
	s, err := OpenMapped(d.t.Context(), Drivers.Connect, o)
	if err == nil {
		s.layout.(*mapped).maxPause = 0 // it would make Fetched.More depend on the speed of the machine
		d.t.Cleanup(func() { _ = s.Close() })
	}
	return s, err
}

func (d *database) open(table event.Table) *Store {
	d.t.Helper()
	s, err := d.tryOpen(d.options(table))
	require.NoError(d.t, err)
	return s
}
