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

func TestURL_RefusesAPasswordThatRunsPastTheHost(t *testing.T) {
	t.Parallel()
	for _, raw := range []string{"postgres://app:p@ss/word@db/shop", "postgres://app:p@ss?word@db/shop?sslmode=require"} {
		_, err := parseURL(raw)
		require.ErrorContains(t, err, "must be percent-encoded", raw)
	}
	for raw, database := range map[string]string{
		"postgres://app:p@db/shop@eu":                     "shop@eu",
		"postgres://app:p@db/shop%40eu/1":                 "shop@eu/1",
		"postgres://app@db/shop@eu/1":                     "shop@eu/1",
		"postgres://app:p@db/shop?application_name=a@b/c": "shop",
	} {
		c, err := parseURL(raw)
		require.NoError(t, err, raw)
		require.Equal(t, []string{"db", database}, []string{c.Host, c.Database})
	}
}
