package postgres

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/tests/testdb"
)

// TestOpen_AnotherServer: a port of MySQL or MariaDB is told from a PostgreSQL that lacks TLS or is down, and
// is not waited for.
func TestOpen_AnotherServer(t *testing.T) {
	t.Parallel()
	for _, variable := range []string{"POSTRIDER_TEST_MYSQL", "POSTRIDER_TEST_MARIADB"} {
		u, err := url.Parse(testdb.Required(t, variable))
		require.NoError(t, err)
		for _, mode := range []string{"", "?sslmode=disable", "?sslmode=prefer"} {
			e := refused(t, event.StoreOptions{URL: fmt.Sprintf("postgres://app:hunter2@%s/shop%s", u.Host, mode), Name: "n", Relay: "r", Table: ownTable()})
			require.Equal(t, diagnosis.Usage, e.Kind)
			require.Contains(t, e.Error(), u.Host+": the server is not PostgreSQL")
			require.NotContains(t, e.Error(), "hunter2")
		}
	}
}

// TestStore_ReplicaAnswers: while a replica has the primary's address it is waited for, and nothing is read from it.
func TestStore_ReplicaAnswers(t *testing.T) {
	t.Parallel()
	s := newSpace(t, testdb.Required(t, "POSTRIDER_TEST_POSTGRES"), ownDDL()+`; CREATE TABLE role AS SELECT false AS replica;
		CREATE FUNCTION pg_is_in_recovery() RETURNS bool LANGUAGE sql AS 'SELECT replica FROM role'`) // before the server's own, by search_path
	gate := newProxy(t, s.url)
	st := s.open(func(o *event.StoreOptions) { o.URL = gate.url })
	s.write("a")
	exec(t, s.conn(), "UPDATE role SET replica = true")
	gate.heal()
	e := refused(t, s.options())
	require.Equal(t, diagnosis.Unreachable, e.Kind)
	require.Contains(t, e.Error(), "only a read-only replica is reachable")
	until(t, "the pool to refuse the replica", func() bool {
		_, err := st.Fetch(t.Context(), event.Fetch{Limit: 1, MaxBytes: 1})
		require.Error(t, err)
		return strings.Contains(err.Error(), "standby")
	})
	exec(t, s.conn(), "UPDATE role SET replica = false")
	s.settle(st, event.StateSent, s.fetch(st)...)
}
