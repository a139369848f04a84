package mysql

import (
	"context"
	"strings"
	"testing"

	driver "github.com/go-sql-driver/mysql"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table"
)

// lostAfterDenial denies UPDATE on the padding column, and loses its connection when asked about the other columns.
type lostAfterDenial struct{ table.Driver }

func (d lostAfterDenial) Read(ctx context.Context, query string, each func([][]byte) error) error {
	switch {
	case !strings.HasPrefix(query, "EXPLAIN UPDATE"):
		return d.Driver.Read(ctx, query, each)
	case strings.Contains(query, "padding"):
		return &driver.MySQLError{Number: 1143, Message: "UPDATE command denied for column 'padding'"}
	}
	return driver.ErrInvalidConn
}

func TestOpen_LostConnectionIsNotReportedAsAMissingGrant(t *testing.T) {
	onBoth(t, func(t *testing.T, v flavour) {
		dsn, _ := v.newDatabase(t, "")
		connect := func(ctx context.Context, o event.StoreOptions) (table.Driver, error) {
			d, err := TableAccess(ctx, o)
			return lostAfterDenial{d}, err
		}
		_, err := table.Open(t.Context(), connect, event.StoreOptions{URL: dsn, Table: ownTable()})
		require.ErrorIs(t, err, driver.ErrInvalidConn)
		require.NotContains(t, err.Error(), "GRANT")
	})
}
