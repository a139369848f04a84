package consumertest

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOpen_TakesTheURLsThatOlderVersionsOfPgxTook(t *testing.T) {
	t.Parallel()
	first, url := servers[0].open(t)
	defer first.Close()
	for _, parameter := range []string{"options=-clock_timeout=5s", "options=-c+lock_timeout%3D5s", "lock_timeout=5 s"} {
		db := servers[0].connect(t, url+"&"+parameter)
		var timeout string
		require.NoError(t, db.QueryRowContext(t.Context(), "SHOW lock_timeout").Scan(&timeout), parameter)
		require.Equal(t, "5s", timeout, parameter)
		require.NoError(t, db.Close())
	}
}
