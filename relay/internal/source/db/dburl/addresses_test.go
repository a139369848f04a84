package dburl

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAddresses_GivesEachHostWithItsPort(t *testing.T) {
	for raw, want := range map[string][]string{
		"postgres://u:p@DB1,db2:6432/shop":      {"db1:5432", "db2:6432"},
		"host=db1,db2 port=1,2 dbname=shop":     {"db1:1", "db2:2"},
		"postgres:///shop?host=/run/postgresql": {"/run/postgresql/.s.PGSQL.5432"},
		"mysql://u@[::1]/shop":                  {"[::1]:3306"},
		"u@unix(/run/mysqld.sock)/shop":         {"/run/mysqld.sock"},
		"sqlite:shop.db":                        nil,
	} {
		normalized, _, err := Normalize(raw)
		require.NoError(t, err, raw)
		require.Equal(t, want, Addresses(normalized), raw)
	}
}
