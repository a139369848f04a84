package pgconnect

import (
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay"
)

// A replica whose sessions would be SERIALIZABLE refuses the first statement.
func TestExplain_WaitsOutAReplica(t *testing.T) {
	t.Parallel()
	config, err := newConfig(relay.StoreOptions{URL: "postgres://app@db/shop"})
	require.NoError(t, err)
	setup := relay.AsSetup(Explain(config, &pgconn.PgError{Code: "0A000", Message: "cannot use serializable mode in a hot standby"}))
	require.Equal(t, relay.SetupUnreachable, setup.Kind)
	require.Contains(t, setup.Error(), "read-only replica")
}
