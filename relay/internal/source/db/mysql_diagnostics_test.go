//go:build !postrider_slim

package db

import (
	"context"
	"testing"
	"time"

	driver "github.com/go-sql-driver/mysql"
	"github.com/stretchr/testify/require"
)

// A real statement with an emoji would break other tests' queries on the shared server.
func TestOpenTransactions_AreSkippedWhileMySQLCannotListThem(t *testing.T) {
	failing := func(number uint16) Query {
		return func(context.Context, string, ...any) ([]Row, error) { return nil, &driver.MySQLError{Number: number} }
	}
	_, hidden, err := mysql{}.OpenTransactions(t.Context(), failing(3854), time.Minute)
	require.NoError(t, err)
	require.Contains(t, hidden, "run doctor again")

	_, hidden, err = mysql{}.OpenTransactions(t.Context(), failing(1205), time.Minute)
	require.Error(t, err)
	require.Empty(t, hidden)
}
