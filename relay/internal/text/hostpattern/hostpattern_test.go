package hostpattern

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMatches_NamesPortsAndPatterns(t *testing.T) {
	list, err := Parse(" DB1, db2:6432 *.prod.internal.,10.0.1.*:5432,[fd00::1]:5432,fd00::2,/cloudsql/prod:eu:*/.s.PGSQL.5432")
	require.NoError(t, err)
	for address, want := range map[string]bool{
		"db1:5432": true, "db10:5432": false, "db2:6432": true, "db2:5432": false, "a.b.prod.internal:1": true,
		"a.prod.internal.staging:1": false, "10.0.1.7:5432": true, "10.0.11.7:5432": false, "[fd00::1]:5432": true,
		"[fd00::2]:1": true, "/cloudsql/prod:eu:db/.s.PGSQL.5432": true, "/cloudsql/test:eu:db/.s.PGSQL.5432": false,
	} {
		require.Equal(t, want, list.Matches(address), address)
	}
}

func TestParse_RefusesURLsAndPatternsForAnyHost(t *testing.T) {
	for _, text := range []string{"*", "*:5432", "*.*", ":5432", "db:port", "10.0.0.0/8", "db/shop", "db[1]x", "postgres://app:secret@db/shop", "postgres://db:5432/shop"} {
		_, err := Parse("db1," + text)
		require.ErrorContains(t, err, "entry 2", text)
		require.NotContains(t, err.Error(), "secret")
	}
}

func FuzzParse(f *testing.F) {
	f.Add("db1:5432, *.prod [::1]:*")
	f.Fuzz(func(t *testing.T, text string) {
		list, _ := Parse(text)
		require.False(t, list.Matches("~.~:5432"), "every entry names something")
	})
}
