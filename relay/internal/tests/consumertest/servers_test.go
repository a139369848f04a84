package consumertest

import (
	"database/sql"
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox/consumer/consumerpgx"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/tests/testdb"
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
	u := testdb.CreateSchema(t, testdb.Required(t, s.variable), "consumer_"+strings.ReplaceAll(outbox.NewID(), "-", "")[12:])
	dsn := u.String()
	if s.dialect != outbox.Postgres {
		dsn = testdb.MySQL(u).FormatDSN()
	}
	return s.connect(t, dsn), dsn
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
