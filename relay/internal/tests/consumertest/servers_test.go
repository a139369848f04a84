package consumertest

import (
	"context"
	"database/sql"
	"fmt"
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox/consumer/consumerpgx"
	"github.com/postrider/postrider/outbox"
)

// init keeps the driver's own log of broken connections out of the tests'.
func init() { _ = mysql.SetLogger(&mysql.NopLogger{}) }

// server is a real database that tests run on.
type server struct {
	name     string
	dialect  outbox.Dialect
	variable string // where its URL is
}

var servers = []server{
	{"postgres", outbox.Postgres, "POSTRIDER_TEST_POSTGRES"},
	{"mysql", outbox.MySQL, "POSTRIDER_TEST_MYSQL"},
}

// onEach runs a test on each server, side by side.
func onEach(t *testing.T, test func(t *testing.T, s server)) {
	t.Helper()
	for _, s := range servers {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			test(t, s)
		})
	}
}

// host is where the server listens.
func (s server) host(t testing.TB) string {
	t.Helper()
	u, err := url.Parse(os.Getenv(s.variable))
	require.NoError(t, err)
	return u.Host
}

// open makes a schema (PostgreSQL) or database of the test's own and drops it afterwards.
func (s server) open(t testing.TB) (*sql.DB, string) {
	t.Helper()
	value := os.Getenv(s.variable)
	if value == "" {
		require.NotEqual(t, "true", os.Getenv("CI"), "%s is not set, and CI must not skip", s.variable)
		t.Skipf("set %s (dev/servers up; eval \"$(dev/servers env)\")", s.variable)
	}
	u, err := url.Parse(value)
	require.NoError(t, err)
	name := "consumer_" + strings.ReplaceAll(outbox.NewID(), "-", "")[12:]
	kind, admin, own := "SCHEMA", u.String(), ""
	if s.dialect == outbox.Postgres {
		query := u.Query()
		query.Set("search_path", name)
		u.RawQuery = query.Encode()
		own = u.String()
	} else {
		password, _ := u.User.Password()
		dsn := func(database string) string {
			return fmt.Sprintf("%s:%s@tcp(%s)/%s", u.User.Username(), password, u.Host, database)
		}
		kind, admin, own = "DATABASE", dsn(strings.TrimPrefix(u.Path, "/")), dsn(name)
	}
	do := func(statement string) {
		db := s.connect(t, admin)
		defer db.Close()
		_, err := db.ExecContext(context.Background(), statement)
		require.NoError(t, err)
	}
	do("CREATE " + kind + " " + name)
	cascade := map[string]string{"SCHEMA": " CASCADE"}[kind]
	t.Cleanup(func() { do("DROP " + kind + " " + name + cascade) })
	return s.connect(t, own), own
}

// connect opens a database as the documentation has it.
func (s server) connect(t testing.TB, dsn string) *sql.DB {
	t.Helper()
	open := consumerpgx.Open
	if s.dialect != outbox.Postgres {
		open = func(dsn string) (*sql.DB, error) { return sql.Open("mysql", dsn) }
	}
	db, err := open(dsn)
	require.NoError(t, err)
	return db
}
