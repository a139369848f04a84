package clients

import (
	"crypto/rand"
	"database/sql"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	_ "github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/schema"
)

// newDatabase returns a schema of the test's own with Postrider's tables. Its sessions are not in UTC.
func newDatabase(t *testing.T, dialect outbox.Dialect) *sql.DB {
	if dialect == outbox.SQLite {
		return openWithSchema(t, dialect, "sqlite", filepath.Join(t.TempDir(), "test.db"))
	}
	variable := "POSTRIDER_TEST_" + strings.ToUpper(fmt.Sprint(dialect))
	need(t, variable, os.Getenv(variable) != "")
	u, err := url.Parse(os.Getenv(variable))
	require.NoError(t, err)
	name := "clients_" + strings.ToLower(rand.Text())
	driver, server, drop := "mysql", u.User.String()+"@tcp("+u.Host+")/", "DROP SCHEMA "+name
	own := server + name + "?time_zone=" + url.QueryEscape("'+08:00'")
	if dialect == outbox.Postgres {
		driver, server, drop = "pgx", u.String(), drop+" CASCADE"
		query := u.Query()
		query.Set("search_path", name)
		query.Set("timezone", "Asia/Shanghai")
		u.RawQuery = query.Encode()
		own = u.String()
	}
	admin, err := sql.Open(driver, server)
	require.NoError(t, err)
	t.Cleanup(func() { admin.Close() })
	_, err = admin.Exec("CREATE SCHEMA " + name)
	require.NoError(t, err)
	t.Cleanup(func() { admin.Exec(drop) })
	return openWithSchema(t, dialect, driver, own)
}

func openWithSchema(t *testing.T, dialect outbox.Dialect, driver, source string) *sql.DB {
	db, err := sql.Open(driver, source)
	require.NoError(t, err)
	t.Cleanup(func() { db.Close() })
	_, err = schema.Apply(t.Context(), db, dialect)
	require.NoError(t, err)
	return db
}
