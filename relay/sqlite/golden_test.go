package sqlite

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/tests/golden"
)

func TestStatements_MatchTheGoldenFiles(t *testing.T) {
	t.Parallel()
	for _, k := range kinds() {
		path, _ := newFile(t, k.ddl)
		s, err := openWithDriver(t.Context(), relay.StoreOptions{URL: "sqlite:" + path, Table: k.table, Claim: relay.ClaimLanes, Lanes: 6})
		require.NoError(t, err)
		require.NoError(t, s.Close())
		l := s.layout()
		golden.SQL(t, k.name, "read new rows", "SELECT rowid FROM "+l.fresh+" WHERE "+l.freshWhere(), "due rows", l.retryWhere(),
			"columns", l.eventColumns(true), "mark", l.updateSQL())
	}
}
