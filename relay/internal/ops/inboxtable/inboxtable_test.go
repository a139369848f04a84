package inboxtable_test

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/inboxtable"
	"github.com/postrider/postrider/relay/internal/tests/testdb"
)

func TestALookupReadsOnlyItsOwnRows(t *testing.T) {
	server := testdb.Required(t, "POSTRIDER_TEST_POSTGRES")
	db := testdb.Open(t, testdb.Create(t, server, fmt.Sprintf("lookup_%d", time.Now().UnixNano())).String())
	_, err := db.ExecContext(t.Context(), `
		CREATE TABLE inbox_events (consumer_group text, event_id text, processed_at timestamptz DEFAULT now(),
			PRIMARY KEY (consumer_group, event_id)) WITH (autovacuum_enabled = false);
		INSERT INTO inbox_events SELECT 'analyzed', generate_series(1, 50000);
		INSERT INTO inbox_events SELECT 'later', generate_series(1, 50000);
		ANALYZE inbox_events;
		INSERT INTO inbox_events SELECT 'new', generate_series(1, 5000)`)
	require.NoError(t, err)
	var ids []string
	for n := range 100 {
		ids = append(ids, strconv.Itoa(n+1))
	}
	for _, name := range []string{"analyzed", "later", "new"} {
		t.Run(name, func(t *testing.T) {
			tx, err := db.BeginTx(t.Context(), nil)
			require.NoError(t, err)
			defer func() { require.NoError(t, tx.Rollback()) }()
			read := func() (rows int) {
				require.NoError(t, tx.QueryRowContext(t.Context(), `SELECT pg_stat_get_xact_tuples_returned('inbox_events'::regclass)
					+ pg_stat_get_xact_tuples_returned('inbox_events_pkey'::regclass)`).Scan(&rows))
				return rows
			}
			before := read()
			found, err := inboxtable.Group{Name: name, Table: ops.TableOn(outbox.Postgres, tx)}.AppliedAt(t.Context(), ids)
			require.NoError(t, err)
			require.Len(t, found, len(ids))
			require.Less(t, read()-before, 2*len(ids))
		})
	}
}
