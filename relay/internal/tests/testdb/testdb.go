// Package testdb gives a test a database or schema of its own on one of the servers that dev/servers starts.
package testdb

import (
	"context"
	"database/sql"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib" // This registers the driver pgx.
	"github.com/stretchr/testify/require"
)

// Address returns the server in a variable such as POSTRIDER_TEST_MYSQL, or skips the test.
func Address(t testing.TB, variable string) string {
	t.Helper()
	if os.Getenv(variable) == "" {
		t.Skipf("set %s (dev/servers up; eval \"$(dev/servers env)\")", variable)
	}
	return os.Getenv(variable)
}

// Required is Address, but with CI=true a missing server fails the test.
func Required(t testing.TB, variable string) string {
	t.Helper()
	if os.Getenv(variable) == "" && os.Getenv("CI") == "true" {
		t.Fatalf("%s is not set, and CI must not skip", variable)
	}
	return Address(t, variable)
}

// Create makes an empty database on a server, and returns its URL. options follow the name in CREATE DATABASE.
func Create(t testing.TB, server, name string, options ...string) *url.URL {
	t.Helper()
	return createDatabase(t, server, name, strings.Join(options, " "), t.Errorf)
}

// CreateDisposable is Create for a test that may drop the database or break its server. A failed drop is only logged.
func CreateDisposable(t testing.TB, server, name string) *url.URL {
	t.Helper()
	return createDatabase(t, server, name, "", t.Logf)
}

func createDatabase(t testing.TB, server, name, options string, report func(string, ...any)) *url.URL {
	t.Helper()
	u, drop := parse(t, server), "DROP DATABASE "+name
	if isPostgres(u) {
		drop += " WITH (FORCE)"
	}
	create(t, server, "CREATE DATABASE "+name+" "+options, drop, report)
	u.Path = "/" + name
	return u
}

// CreateSchema is Create, but on PostgreSQL it makes a schema, which is quicker. The URL has it as its search_path.
func CreateSchema(t testing.TB, server, name string) *url.URL {
	t.Helper()
	u := parse(t, server)
	if !isPostgres(u) {
		return Create(t, server, name)
	}
	create(t, server, "CREATE SCHEMA "+name, "DROP SCHEMA "+name+" CASCADE", t.Errorf)
	query := u.Query()
	query.Set("search_path", name)
	u.RawQuery = query.Encode()
	return u
}

// create connects for each statement, because the test may restart the server or end its sessions in between.
func create(t testing.TB, server, statement, undo string, report func(string, ...any)) {
	t.Helper()
	run := func(statement string) error {
		db, err := sql.Open(DataSource(t, server))
		if err != nil {
			return err
		}
		defer db.Close()
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		_, err = db.ExecContext(ctx, statement)
		return err
	}
	require.NoError(t, run(statement))
	t.Cleanup(func() {
		if err := run(undo); err != nil {
			report("%s: %v", undo, err)
		}
	})
}

// Open connects to a database.url as an application would, without the relay's session settings, until the test ends.
// For SQLite, the test must import the driver.
func Open(t testing.TB, raw string) *sql.DB {
	t.Helper()
	db, err := sql.Open(DataSource(t, raw))
	require.NoError(t, err)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

// DataSource translates a database.url for sql.Open.
func DataSource(t testing.TB, raw string) (driver, dsn string) {
	t.Helper()
	switch u := parse(t, raw); {
	case isPostgres(u):
		return "pgx", raw
	case u.Scheme == "sqlite":
		return "sqlite", "file:" + u.Opaque + u.Path + "?_pragma=busy_timeout(60000)&_txlock=immediate"
	default:
		c := MySQL(u)
		c.MultiStatements = true
		return "mysql", c.FormatDSN()
	}
}

// MySQL returns the driver's defaults with the account, the address and the database of a URL.
func MySQL(u *url.URL) *mysql.Config {
	c := mysql.NewConfig()
	c.User, c.Net, c.Addr, c.DBName = u.User.Username(), "tcp", u.Host, strings.TrimPrefix(u.Path, "/")
	c.Passwd, _ = u.User.Password()
	return c
}

func parse(t testing.TB, raw string) *url.URL {
	t.Helper()
	u, err := url.Parse(raw)
	require.NoError(t, err)
	return u
}

// Processlist names the table of sessions on MySQL and on MariaDB, each of which reads only its own comment. On MySQL,
// information_schema's table fails while any session runs a statement with an emoji or binary data.
const Processlist = "/*!80022 performance_schema.processlist */ /*M! information_schema.processlist */"

func isPostgres(u *url.URL) bool { return strings.HasPrefix(u.Scheme, "postgres") }
