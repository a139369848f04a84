package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// eachLeftoverMode runs f on the own table in every claim mode; the wide tier runs lanes on one database.
func eachLeftoverMode(t *testing.T, database string, f func(t *testing.T, r *rig)) {
	t.Parallel()
	for _, claim := range tier.Subset(t, []string{"lanes", "single", "rows"}, "lanes") {
		t.Run(claim, func(t *testing.T) {
			t.Parallel()
			eachDatabase(t, []string{database}, func(t *testing.T, r *rig) {
				r.set("relay.claim", claim)
				r.ownTable()
				f(t, r)
			})
		})
	}
}

func leaveClaimed(r *rig, ids string) {
	r.exec(fmt.Sprintf("UPDATE %s SET status = 'SENDING', updated_at = %s WHERE id IN (%s)", r.table, nowPlus(r, 0), ids))
}

func TestLeftovers_UntilDrainedWaitsForClaimsToExpire(t *testing.T) {
	eachLeftoverMode(t, onSQLite, func(t *testing.T, r *rig) {
		r.set("relay.claim_timeout", "4s")
		want := r.insert(9, 3)
		leaveClaimed(r, "1, 7, 9")
		r.ok("run", "--until-drained")
		require.Zero(t, r.count("status <> 'SENT'"))
		require.Equal(t, want, r.published())
	})
}

func TestLeftovers_FreshClaimBlocksOnlyItsKey(t *testing.T) {
	eachLeftoverMode(t, onPostgres, func(t *testing.T, r *rig) {
		r.set("relay.claim_timeout", "30m")
		want := r.insert(9, 3)
		leaveClaimed(r, "4, 5")
		relay := r.start("run")
		r.awaitCount("status = 'SENT' AND id IN (1, 2, 3, 6, 9)", 5)
		require.Zero(t, relay.stop()) // the saved position must not hide the claims
		require.Equal(t, 5, r.count("status = 'SENT'"))

		relay = r.start("run")
		appendEvents(want, r.insert(3, 3))
		r.awaitCount("status = 'SENT'", 6)
		// The other relay finishes one row, and its claim on the other expires.
		r.exec("UPDATE " + r.table + " SET status = 'SENT' WHERE id = 4")
		r.exec("UPDATE " + r.table + " SET updated_at = " + nowPlus(r, -time.Hour) + " WHERE id = 5")
		r.awaitCount("status <> 'SENT'", 0)
		relay.awaitMetric(`outbox_reclaimed_total\S* 1\b`)
		relay.awaitLog("claim had expired")
		want["k1"] = []string{"e1", "e7", "e10"}
		require.Equal(t, want, r.published())
	})
}

func TestLeftovers_RetriedEventsKeepTheirOrderAcrossBatches(t *testing.T) {
	eachLeftoverMode(t, onMySQL, func(t *testing.T, r *rig) {
		r.set("relay.retry.on_dead", "skip")
		r.set("relay.batch", "20")
		dead := r.insert(101, 1)["k0"]
		r.exec("UPDATE " + r.table + " SET status = 'DEAD', next_retry_at = " + nowPlus(r, -time.Hour))
		later := r.insert(1, 1)["k0"]
		r.start("run")
		r.awaitCount("status = 'SENT'", 1)
		if r.isPostgres() { // it reads retries by time, so make that the opposite of their order
			r.exec("UPDATE " + r.table + " SET status = 'FAILED', next_retry_at = now() - id * interval '1 second' WHERE status = 'DEAD'")
		} else {
			r.ok("events", "retry", "--status", "DEAD", "--yes")
		}
		r.awaitCount("status <> 'SENT'", 0)
		require.Equal(t, append(later, dead...), r.published()["k0"])
	})
}

func TestLeftovers_NullColumnsAndZeroDates(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onMySQL}, func(t *testing.T, r *rig) {
		timeType, zero, insert := "DATETIME", "'0000-00-00 00:00:00'", "INSERT"
		id := "INTEGER PRIMARY KEY"
		switch {
		case r.isPostgres():
			id, timeType, zero = "SERIAL PRIMARY KEY", "TIMESTAMP", "'-infinity'"
		case r.server != onSQLite:
			id, insert = id+" AUTO_INCREMENT", "INSERT IGNORE"
		}
		r.set("outbox.preset", "article-postgres")
		r.set("relay.claim_timeout", "4s")
		r.exec(fmt.Sprintf(`CREATE TABLE outbox_events (id %s, event_id VARCHAR(64) NOT NULL UNIQUE, aggregate_type VARCHAR(64),
			aggregate_id VARCHAR(64), event_type VARCHAR(64), payload TEXT, status VARCHAR(16), retry_count INT,
			next_retry_at %[2]s NULL, updated_at %[2]s NULL)`, id, timeType))
		r.exec("CREATE INDEX by_status ON outbox_events (status, next_retry_at, id)")
		var keyed, others []string
		add := func(ids *[]string, key, status, at string) {
			n := len(keyed) + len(others) + 1
			r.exec(fmt.Sprintf("%s INTO outbox_events VALUES (%d, 'e%[2]d', 'Order', %s, 'Created', '{}', '%s', NULL, %s, %[5]s)", insert, n, key, status, at))
			*ids = append(*ids, fmt.Sprint("e", n))
		}
		for _, at := range []string{"NULL", zero} {
			for _, status := range []string{"FAILED", "SENDING", "NEW"} {
				add(&keyed, "'k'", status, at)
				add(&others, "NULL", status, at)
				add(&others, "''", status, at)
			}
		}
		add(&keyed, "'k'", "SENDING", "'2999-01-01 00:00:00'")
		add(&others, "NULL", "SENDING", "CURRENT_TIMESTAMP")
		r.ok("run", "--until-drained")
		require.Zero(t, r.count("status <> 'SENT'"))
		got := r.published()
		require.Equal(t, keyed, got["k"])
		require.ElementsMatch(t, others, got[""])
	})
}

func TestLeftovers_RowAheadOfTheSequenceHidesNoLaterEvents(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.ownTable()
	r.exec("INSERT INTO " + r.table + " (id, event_id, aggregate_type, aggregate_id, event_type, payload) " +
		"OVERRIDING SYSTEM VALUE VALUES (9223372036854775807, 'far', 'Order', 'far', 'OrderCreated', '{}')")
	want := map[string][]string{"far": {"far"}}
	relay := r.start("run")
	for range 3 {
		appendEvents(want, r.insert(10, 2))
		r.awaitCount("status <> 'SENT'", 0)
	}
	relay.awaitMetric(`outbox_sweep_found_total\S* 0\b`)
	require.Equal(t, want, r.published())
}

func TestLeftovers_TraceTellsAnExpiredClaimFromAFreshOne(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onSQLite}, func(t *testing.T, r *rig) {
		r.set("relay.claim_timeout", "30m")
		r.ownTable()
		r.insert(2, 2)
		leaveClaimed(r, "1, 2")
		r.exec("UPDATE " + r.table + " SET updated_at = " + nowPlus(r, -time.Hour) + " WHERE id = 2")
		require.Contains(t, r.ok("trace", "e1"), "a claim expires after")
		require.Contains(t, r.ok("trace", "e2"), "its claim has expired")
	})
}
