//go:build !postrider_slim

package mysqldialect

import (
	"context"
	"testing"
	"time"

	driver "github.com/go-sql-driver/mysql"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/source/db"
)

// A real statement with an emoji would break other tests' queries on the shared server.
func TestOpenTransactions_AreSkippedWhileMySQLCannotListThem(t *testing.T) {
	failing := func(number uint16) db.Query {
		return func(context.Context, string, ...any) ([]db.Row, error) {
			return nil, &driver.MySQLError{Number: number}
		}
	}
	_, hidden, err := mysql{}.OpenTransactions(t.Context(), failing(3854), time.Minute)
	require.NoError(t, err)
	require.Contains(t, hidden, "run doctor again")

	_, hidden, err = mysql{}.OpenTransactions(t.Context(), failing(1205), time.Minute)
	require.Error(t, err)
	require.Empty(t, hidden)
}
