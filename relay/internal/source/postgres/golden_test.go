package postgres

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/tests/golden"
	"github.com/postrider/postrider/relay/internal/tests/testdb"
)

func TestStatements_MatchTheGoldenFiles(t *testing.T) {
	t.Parallel()
	for _, sh := range shapes() {
		if sh.name != "own" && sh.name != "article" && sh.name != "pending" {
			continue
		}
		space := newSpace(t, testdb.Required(t, "POSTRIDER_TEST_POSTGRES"), sh.ddl)
		s, err := openWithDriver(t.Context(), event.StoreOptions{URL: space.url, Table: sh.table, Claim: event.ClaimLanes, Lanes: 6})
		require.NoError(t, err)
		require.NoError(t, s.Close())
		reads, marks := s.reader.sql, s.marks
		pairs := []string{"read forward", reads.plain, "read forward, with sizes", reads.forward, "read due rows", reads.due,
			"read below the cursor", reads.below, "mark new rows as sent", marks.fresh, "mark any rows", marks.mixed}
		for i := range pairs {
			pairs[i] = strings.ReplaceAll(pairs[i], space.schema, "shop")
		}
		golden.SQL(t, sh.name, pairs...)
	}
}
