package e2e

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

func TestMapping_EventIDPrefix(t *testing.T) {
	t.Parallel()
	const prefix = `账'单?%s\-`
	for name, columns := range map[string]string{"row id": "", "binary": "event_id BYTES DEFAULT '2', "} {
		t.Run(name, func(t *testing.T) {
			if columns != "" {
				tier.Full(t)
			}
			t.Parallel()
			eachDatabase(t, []string{onPostgres}, func(t *testing.T, r *rig) {
				id := "id SERIAL"
				if r.server == onSQLite {
					id += " AUTOINCREMENT"
				}
				r.legacyTable(id + ", " + columns + "aggregate_id VARCHAR(9) DEFAULT 'k', payload TEXT, " + legacyState)
				if columns == "" {
					require.Contains(t, r.refusedStart(), "set outbox.event_id_prefix")
				}
				r.set("outbox.event_id_prefix", prefix)
				r.exec("INSERT INTO outbox_events (id, payload, status, retry_count) VALUES (2, '{}', 'DEAD', 1)")
				require.Contains(t, r.ok("events", "show", prefix+"2"), "账'单")
				r.ok("events", "retry", prefix+"2")
				require.NotContains(t, r.drainLog(), "set outbox.event_id_prefix")
				require.Equal(t, map[string][]string{"k": {prefix + "2"}}, r.published())
				require.Equal(t, 1, r.count("status = 'SENT'"))
			})
		})
	}
}

func TestMapping_IDsAssignedInBlocks(t *testing.T) {
	tier.Full(t)
	onlyOn(t, []string{onPostgres, onMySQL, onMariaDB, onSQLite}, func(t *testing.T, r *rig) {
		r.legacyTable("id BIGINT PRIMARY KEY, created_at DATETIME, " + legacyEvent + ", " + legacyState)
		r.exec("CREATE INDEX by_status ON outbox_events (status, id)")
		if r.server != onSQLite { // there the rowid gives the order
			require.Contains(t, r.refusedStart(), "set outbox.order_by")
		}
		r.set("outbox.order_by", "created_at ASC")
		r.exec(`INSERT INTO outbox_events (id, event_id, created_at)
			VALUES (1, 'a', '2024-01-01'), (51, 'b', '2024-01-02'), (2, 'c', '2024-01-03'), (52, 'd', '2024-01-04')`)
		require.NotContains(t, r.drainLog(), "assigned in blocks")
		require.Equal(t, map[string][]string{"k": {"a", "b", "c", "d"}}, r.published())
	})
}

func TestMapping_SuggestsThePreset(t *testing.T) {
	onlyOn(t, []string{onPostgres, onMySQL, onMariaDB}, func(t *testing.T, r *rig) {
		r.articleTable()
		r.set("outbox.preset", "postrider")
		r.set("outbox.table", r.table)
		want := "set outbox.preset: article-mysql"
		if r.isPostgres() {
			want = "set outbox.preset: article-postgres"
		}
		require.Contains(t, r.refusedStart(), want)
	})
}

func TestMapping_ReportsAllProblemsAtOnce(t *testing.T) {
	onlyOn(t, []string{onMySQL, onMariaDB, onPostgres}, func(t *testing.T, r *rig) {
		r.legacyTable("id SERIAL, payload INT, last_error INT, status VARCHAR(3), retry_count INT, next_retry_at DATETIME")
		r.set("outbox.columns.topic", "destination")
		log := r.refusedStart()
		for _, key := range []string{"columns.topic", "columns.last_error", "states.sent", "states.dead"} {
			require.Contains(t, log, "outbox."+key)
		}
	})
}

func TestMapping_EventIDLookupUsesTheIndex(t *testing.T) {
	tier.Full(t)
	for idType, value := range map[string]string{"uuid": "md5(n::text)::uuid", "bigint": "n", "char(32)": "md5(n::text)"} {
		t.Run(idType, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, onPostgres)
			r.legacyTable("id SERIAL, event_id " + idType + " CONSTRAINT by_event UNIQUE, payload TEXT, " + legacyState)
			r.exec("INSERT INTO outbox_events (event_id) SELECT " + value + " FROM generate_series(1, 5000) n; ANALYZE outbox_events")
			var id string
			require.NoError(t, r.db.QueryRow("SELECT event_id::text FROM outbox_events WHERE id = 77").Scan(&id))
			require.Contains(t, r.ok("events", "show", id), id)
			r.table = "pg_stat_user_indexes"
			r.awaitCount("indexrelname = 'by_event' AND idx_scan > 0", 1)
			_, stderr, code := r.run("events", "show", "no such id")
			require.NotZero(t, code)
			require.NotContains(t, stderr, "SQLSTATE")
		})
	}
}
