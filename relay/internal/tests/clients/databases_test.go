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

	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/tests/testdb"
	"github.com/postrider/postrider/schema"
)

// newDatabase returns a schema of the test's own with Postrider's tables. Its sessions are not in UTC.
func newDatabase(t *testing.T, dialect outbox.Dialect) *sql.DB {
	if dialect == outbox.SQLite {
		return openWithSchema(t, dialect, "sqlite", filepath.Join(t.TempDir(), "test.db"))
	}
	variable := "POSTRIDER_TEST_" + strings.ToUpper(fmt.Sprint(dialect))
	need(t, variable, os.Getenv(variable) != "")
	u := testdb.CreateSchema(t, os.Getenv(variable), "clients_"+strings.ToLower(rand.Text()))
	if dialect == outbox.Postgres {
		return openWithSchema(t, dialect, "pgx", u.String()+"&timezone=Asia/Shanghai")
	}
	return openWithSchema(t, dialect, "mysql", testdb.MySQL(u).FormatDSN()+"?time_zone="+url.QueryEscape("'+08:00'"))
}

func openWithSchema(t *testing.T, dialect outbox.Dialect, driver, source string) *sql.DB {
	db, err := sql.Open(driver, source)
	require.NoError(t, err)
	t.Cleanup(func() { db.Close() })
	_, err = schema.Layout{Payload: outbox.Bytes}.Apply(t.Context(), db, dialect)
	require.NoError(t, err)
	return db
}
