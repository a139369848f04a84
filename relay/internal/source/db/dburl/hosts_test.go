package dburl

import (
	"maps"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"
)

var hostLists = map[string][]string{
	"postgres://u@db1:5433,db2/shop":            {"db1:5433", "db2:1"},
	"postgres://u:p%2Cw@[::1]:2,db2:3,[::2]/d":  {"[::1]:2", "db2:3", "[::2]:1"},
	"jdbc:mysql://a,b:2/d?user=u&password=x,@y": {"a:1", "b:2"},
	"mariadb://u:a,b@one/d":                     {"one:1"},
}

func TestParse_AcceptsHostLists(t *testing.T) {
	for raw, want := range hostLists {
		normalized, _, err := Normalize(raw)
		require.NoError(t, err, raw)
		u, err := Parse(normalized)
		require.NoError(t, err, raw)
		require.Equal(t, want, Hosts(u, "1"), raw)
		require.Equal(t, "u", u.User.Username(), raw)
	}
}

func TestEachHost_ReachesStandbys(t *testing.T) {
	require.Equal(t, map[string]string{
		"a:1": "postgres://u@a:1/d?target_session_attrs=prefer-standby",
		"b":   "postgres://u@b/d?target_session_attrs=prefer-standby",
	}, maps.Collect(EachHost("postgres://u@a:1,b/d?target_session_attrs=read-write")))
}

// Where net/url understands a URL, Parse finds the same user, host and database.
func FuzzParse(f *testing.F) {
	for raw := range hostLists {
		f.Add(raw)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, err := Parse(text)
		if want, refused := url.Parse(text); refused == nil {
			require.NoError(t, err)
			require.Equal(t, []any{want.User, want.Host, want.Path}, []any{got.User, got.Host, got.Path})
		}
	})
}
