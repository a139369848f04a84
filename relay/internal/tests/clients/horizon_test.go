package clients

import (
	"database/sql"
	"errors"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/outbox"
)

func TestHorizonQuery_RejectsOnlyEventsThatMayHaveBeenPruned(t *testing.T) {
	t.Parallel()
	const month = 30 * 24 * time.Hour
	for name, dialect := range map[string]outbox.Dialect{
		"PostgreSQL": outbox.Postgres, "MySQL": outbox.MySQL, "MariaDB": outbox.MariaDB, "SQLite": outbox.SQLite,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			query := regexp.MustCompile(`-- .*` + name + `.*\n([^;]+);`).FindStringSubmatch(section(t, "### The horizon"))
			require.NotNil(t, query)
			db := newDatabase(t, dialect)
			tx, err := db.Begin()
			require.NoError(t, err)
			defer tx.Rollback()
			if dialect != outbox.SQLite { // It has one writer at a time, so a prune cannot overlap a consumer's transaction.
				require.NoError(t, tx.QueryRow(`SELECT count(*) FROM inbox_events`).Scan(new(int)), "take a snapshot before the prune")
			}
			_, err = inbox.New(dialect, "points", inbox.Options{}).Prune(t.Context(), db, inbox.PruneOptions{OlderThan: month})
			require.NoError(t, err)

			rejects := func(group string, age time.Duration) bool {
				err := tx.QueryRow(query[1], group, time.Now().Add(-age).UTC().Format("2006-01-02 15:04:05.000")).Scan(new(int))
				if !errors.Is(err, sql.ErrNoRows) {
					require.NoError(t, err)
				}
				return err == nil
			}
			require.True(t, rejects("points", month+time.Hour))
			require.True(t, rejects("points", month-3*time.Minute), "within the margin for clocks")
			require.False(t, rejects("points", month-7*time.Minute))
			require.False(t, rejects("never-pruned", 2*month))
		})
	}
}
