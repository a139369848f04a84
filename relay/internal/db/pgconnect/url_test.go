package pgconnect

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// The host is printed in errors, so the rest of a password must not end up in it.
func TestURL_TakesAnAtSignInThePasswordAndAnEqualsSignInOptions(t *testing.T) {
	t.Parallel()
	for _, raw := range []string{
		"postgres://app:p@ss@db/shop?options=-c%20lock_timeout%3D5s",
		"jdbc:postgresql://db/shop?user=app&password=p@ss&options=-c%20lock_timeout=5s",
	} {
		c, err := parseURL(raw)
		require.NoError(t, err, raw)
		require.Equal(t, []string{"db", "p@ss", "-c lock_timeout=5s"}, []string{c.Host, c.Password, c.RuntimeParams["options"]})
	}
}
