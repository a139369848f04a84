package mysql

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/tests/golden"
)

func TestStatements_MatchTheGoldenFiles(t *testing.T) {
	t.Parallel()
	for _, k := range kinds(mysqlServer) {
		dsn, _ := mysqlServer.newDatabase(t, k.ddl)
		s, err := openWithDriver(t.Context(), event.StoreOptions{URL: dsn, Table: k.table, Claim: event.ClaimLanes, Lanes: 6})
		require.NoError(t, err)
		require.NoError(t, s.Own(t.Context(), []event.OwnLane{{Lane: 0}, {Lane: 1}, {Lane: 2}, {Lane: 3}, {Lane: 4}, {Lane: 5}}))
		require.NoError(t, s.Close())
		l := s.layout()
		var pairs []string
		for _, query := range l.scan.Statements(500) {
			pairs = append(pairs, "read", query)
		}
		pairs = append(pairs, "mark as sent", l.sentSQL(l.markWhere()), "mark as failed, dead or new", l.otherSQL())
		for i := range pairs {
			pairs[i] = strings.ReplaceAll(pairs[i], l.catalog.schema, "shop")
		}
		golden.SQL(t, k.name, pairs...)
	}
}
