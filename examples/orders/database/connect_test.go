package database_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/examples/orders/database"
)

// TestConnection_Options holds that no option of a URL is dropped without a word, least of all encryption.
func TestConnection_Options(t *testing.T) {
	t.Parallel()
	_, source, err := database.Connection("mysql://app:secret@db/shop?tls=true")
	require.NoError(t, err)
	require.Contains(t, source, "tls=true")
	_, _, err = database.Connection("mariadb://app:secret@db/shop?tls_ca=ca.pem")
	require.ErrorContains(t, err, "supports only the option tls")
	require.NotContains(t, err.Error(), "secret")
}
