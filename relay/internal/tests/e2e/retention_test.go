package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/retention"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

const yearsAgo = "'2020-01-02 03:04:05'"

// backdate gives rows a status that they have had for years.
func (r *rig) backdate(status, where string) {
	r.t.Helper()
	r.exec(fmt.Sprintf("UPDATE %s SET status = '%s', created_at = %[3]s, updated_at = %[3]s, sent_at = %[3]s WHERE %s", r.table, status, yearsAgo, where))
}

// pruned runs postrider prune and returns its count.
func (r *rig) pruned(args ...string) int {
	r.t.Helper()
	var result struct{ Rows int }
	require.NoError(r.t, json.Unmarshal([]byte(r.ok(append([]string{"prune", "-o", "json"}, args...)...)), &result))
	return result.Rows
}

// pruner returns a pruner for the own table with a retention of one day.
func (r *rig) pruner() *retention.Pruner {
	r.t.Helper()
	cfg := config.Default()
	cfg.Database.URL, cfg.Retention.Sent, cfg.Retention.Dead = config.NewSecret(r.url), 24*time.Hour, 24*time.Hour
	store, err := store.Open(r.t.Context(), store.NewTarget(&cfg), store.Read)
	require.NoError(r.t, err)
	r.t.Cleanup(func() { _ = store.Close() })
	p := retention.New(&cfg, store.Queue(), nil, nil)
	return p
}

func TestPrune_RemovesOnlySettledExpiredRows(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres, onMySQL, onSQLite}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.insert(40, 40)
		r.exec("UPDATE outbox_events SET status = 'SENT', sent_at = created_at")
		r.backdate("SENT", "id NOT IN (1, 20)")
		r.exec("UPDATE outbox_events SET created_at = " + yearsAgo + " WHERE id = 20") // only just sent
		r.exec("UPDATE outbox_events SET sent_at = NULL WHERE id < 3")
		for id, status := range map[int]string{11: "NEW", 12: "SENDING", 13: "FAILED", 14: "DEAD", 15: "DEAD"} {
			r.backdate(status, fmt.Sprint("id = ", id))
		}
		r.exec("UPDATE outbox_events SET last_error = 'discarded: test' WHERE id = 15")

		_, stderr, _ := r.run("prune", "--yes")
		require.Contains(t, stderr, "not configured")
		r.set("retention.sent", "7d")
		r.set("retention.batch", "4")
		_, stderr, _ = r.run("prune")
		require.Contains(t, stderr, "--yes")
		require.Equal(t, 33, r.pruned("--dry-run"))
		require.Equal(t, 40, r.count("TRUE"))

		require.Equal(t, 33, r.pruned("--yes"))
		r.set("retention.dead", "30d")
		require.Equal(t, 1, r.pruned("--yes"))
		require.Equal(t, 1, r.count("id = 14"), "it blocks its key")
		require.Equal(t, 1, r.pruned("--yes", "--set", "relay.retry.on_dead=skip"))
		require.Equal(t, 5, r.count("id IN (1, 11, 12, 13, 20)"))
		r.insert(1, 1)
		require.Equal(t, 1, r.count("id > 40"), "ids are not reused")
	})
}

func TestPrune_MappedTable(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres, onSQLite}, func(t *testing.T, r *rig) {
		id, clock, zero, lax, zone := "BIGINT AUTO_INCREMENT", "DATETIME", "'0000-00-00'", "SET sql_mode = ''; ", "Etc/GMT+8"
		if r.isPostgres() {
			id, clock, zero, lax = "BIGSERIAL", "TIMESTAMP", "'0001-01-01'", ""
		} else if r.server == onSQLite {
			id, zero, lax, zone = "INTEGER", "0", "", "UTC"
		}
		r.exec(fmt.Sprintf(`CREATE TABLE outbox_events (id %s PRIMARY KEY, event_id VARCHAR(64) UNIQUE, aggregate_type VARCHAR(64), aggregate_id VARCHAR(64),
			event_type VARCHAR(64), payload TEXT, status VARCHAR(16) DEFAULT 'NEW', retry_count INT DEFAULT 0, next_retry_at %[2]s, born %[2]s, done %[2]s)`, id, clock))
		for _, c := range []string{"topic", "message_key", "headers", "last_error", "created_at", "updated_at", "sent_at", "kafka_topic", "kafka_partition", "kafka_offset"} {
			r.set("outbox.columns."+c, "-")
		}
		r.set("outbox.time_zone", zone)
		r.set("retention.sent", "2h")
		_, stderr, code := r.run("prune", "--yes")
		require.NotZero(t, code)
		require.Contains(t, stderr, "no time column")

		r.set("outbox.columns.created_at", "born")
		r.set("outbox.columns.sent_at", "done")
		location, err := time.LoadLocation(zone)
		require.NoError(t, err)
		young, old := time.Now().In(location).Add(-time.Hour).Format("'"+time.DateTime+"'"), time.Now().In(location).Add(-3*time.Hour).Format("'"+time.DateTime+"'")
		r.insert(6, 1)
		for i, times := range [][2]string{{old, young}, {young, zero}, {"NULL", "NULL"}, {old, zero}, {old, "NULL"}, {old, old}} {
			r.exec(fmt.Sprintf("%sUPDATE outbox_events SET status = 'SENT', born = %s, done = %s WHERE id = %d", lax, times[0], times[1], i+1))
		}
		removed := r.pruned("--yes")
		r.insert(1, 1)
		require.Equal(t, 1, r.count("id > 6"), "ids are not reused")
		require.Equal(t, 3, removed+r.pruned("--yes"))
		require.Equal(t, 3, r.count("id <= 3"))
	})
}

func TestPrune_OneRunnerRechecksSmallBatches(t *testing.T) {
	t.Parallel()
	test := func(t *testing.T, r *rig) {
		r.ownTable()
		r.insert(30, 1)
		r.backdate("SENT", "TRUE")
		writer, err := r.db.Begin()
		require.NoError(t, err)
		defer func() { _ = writer.Rollback() }()
		_, err = writer.Exec("INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type) VALUES ('open', 'a', 'b', 'c')")
		require.NoError(t, err)
		if r.server == onSQLite { // elsewhere an open transaction must not be in the way
			require.NoError(t, writer.Rollback())
		}
		first, second := r.pruner(), r.pruner()
		first.Batch = 10
		first.BeforeDelete = func(ctx context.Context, _ *sqlstore.Admin, _ string) ([]string, error) {
			_, err := second.Run(ctx, retention.Options{})
			require.ErrorIs(t, err, retention.ErrBusy)
			r.backdate("NEW", "id = 2") // an operator sends it again
			return []string{"1", "2"}, nil
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		result, err := first.Run(ctx, retention.Options{Progress: func(int64) { cancel() }})
		require.ErrorIs(t, err, context.Canceled, "it stops after the current batch")
		require.EqualValues(t, 1, result.Rows)

		second.Batch = 20
		r.await("the lock", func() bool {
			result, err = second.Run(t.Context(), retention.Options{Progress: func(n int64) { require.LessOrEqual(t, n, int64(20)) }})
			return !errors.Is(err, retention.ErrBusy)
		})
		require.NoError(t, err)
		require.EqualValues(t, 28, result.Rows)
		require.Equal(t, 1, r.count("id = 2"))
	}
	eachDatabase(t, []string{onPostgres, onMariaDB, onSQLite}, test)
	t.Run("pgbouncer", func(t *testing.T) {
		t.Parallel()
		u, err := url.Parse(address(t, "pgbouncer"))
		require.NoError(t, err)
		r := newRig(t, onPostgres)
		u.Path = "/" + r.name
		r.url = u.String()
		test(t, r)
	})
}

func TestPrune_StopsWhileWaitingForALock(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onSQLite}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.insert(1, 1)
		r.backdate("SENT", "TRUE")
		if r.server == onSQLite {
			r.url += "?busy_timeout=10m"
		}
		p := r.pruner()
		tx, err := r.db.Begin()
		require.NoError(t, err)
		defer func() { _ = tx.Rollback() }()
		_, err = tx.Exec("UPDATE outbox_events SET status = 'NEW'")
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		_, err = p.Run(ctx, retention.Options{})
		require.ErrorIs(t, err, context.DeadlineExceeded, "the context ends the wait, not the server's lock timeout")
		require.Less(t, time.Since(began), waitLimit, "it does not wait for SQLite's busy timeout")
		require.NoError(t, tx.Commit())
		require.Equal(t, 1, r.count("status = 'NEW'"))
	})
}

func TestPrune_BackgroundPassReadsLittle(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.insert(20_000, 1)
		r.backdate("NEW", "id <= 12000")
		r.backdate("SENT", "id BETWEEN 12001 AND 14500 OR id = 19000")
		r.backdate("DEAD", "id = 19001")
		r.exec("UPDATE outbox_events SET last_error = 'discarded: test', next_retry_at = created_at WHERE id = 19001")
		p := r.pruner()
		result, err := p.Run(t.Context(), retention.Options{Background: true})
		require.NoError(t, err)
		require.EqualValues(t, 2501, result.Rows, "the rows behind the old backlog, and the dead one")
		pages := 0
		_, err = p.Run(t.Context(), retention.Options{Background: true, Progress: func(int64) { pages++ }})
		require.NoError(t, err)
		require.LessOrEqual(t, pages, 3, "neither the backlog nor the young rows are read again")

		r.backdate("SENT", "id <= 12000")
		result, err = r.pruner().Run(t.Context(), retention.Options{Background: true})
		require.NoError(t, err)
		require.EqualValues(t, 12001, result.Rows, "the sweep finds the old row among young ones")
	})
}

func TestRetention_RelaysPruneUnderLoad(t *testing.T) {
	t.Parallel()
	for claim, always := range map[string][]string{"lanes": {onPostgres}, "single": nil, "rows": nil} {
		t.Run(claim, func(t *testing.T) {
			t.Parallel()
			eachDatabase(t, always, func(t *testing.T, r *rig) {
				r.ownTable()
				r.set("relay.claim", claim)
				r.set("retention.sent", "1s")
				r.set("retention.batch", "50")
				var relays []*process
				for i := range tier.Pick(2, 3) {
					relays = append(relays, r.start("run", "--set", "relay.min_active=16", "--set", fmt.Sprint("relay.name=r", i)))
				}
				want := map[string][]string{}
				write := func() {
					for key, ids := range r.insert(40, 4) {
						want[key] = append(want[key], ids...)
					}
				}
				r.await("pruning to keep up with the writer", func() bool {
					write()
					return r.count("TRUE") < r.written/2
				})
				r.awaitCount("TRUE", 0)
				write() // the read positions must survive an empty table
				r.awaitCount("TRUE", 0)
				relays[0].awaitMetric(`outbox_table_size_bytes [1-9].*`)
				for _, p := range relays {
					require.Zero(t, p.stop())
				}
				write()
				r.drainLog()
				got := r.published()
				for key := range want {
					require.ElementsMatch(t, want[key], got[key])
				}
				if claim != "rows" {
					require.Equal(t, want, got)
				}
			})
		})
	}
}

func TestRetention_ForeignKeyDoesNotStopRelaying(t *testing.T) {
	t.Parallel()
	eachDatabase(t, nil, func(t *testing.T, r *rig) {
		r.ownTable()
		r.insert(2, 1)
		r.backdate("SENT", "TRUE")
		r.exec("CREATE TABLE audit (event BIGINT, FOREIGN KEY (event) REFERENCES outbox_events (id)); INSERT INTO audit VALUES (1)")
		r.set("retention.sent", "7d")
		p := r.start("run")
		p.awaitLog("retention failed.*audit.*turn retention off")
		p.awaitMetric("outbox_retention_last_success_timestamp_seconds 0")
		r.insert(1, 1)
		r.awaitCount("status = 'SENT'", 3)
		r.exec("DROP TABLE audit")
		p.awaitMetric("outbox_retention_deleted_total 2")
		p.awaitMetric("outbox_retention_last_success_timestamp_seconds [1-9].*")
	})
}

func TestPrune_Privileges(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.ownTable()
	r.insert(3, 1)
	r.backdate("SENT", "id < 3")
	r.set("retention.sent", "7d")
	user := r.unprivilegedUser()
	r.exec("GRANT SELECT ON outbox_events TO " + user)
	require.Equal(t, 2, r.pruned("--dry-run"))
	r.exec("GRANT UPDATE ON outbox_events TO " + user)
	require.Contains(t, r.drainLog(), "GRANT DELETE")
	require.Equal(t, 3, r.count("status = 'SENT'"))

	r.exec("ALTER TABLE outbox_events ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON outbox_events FOR SELECT USING (true); GRANT DELETE ON outbox_events TO " + user)
	_, stderr, code := r.run("prune", "--yes")
	require.NotZero(t, code)
	require.Contains(t, stderr, "row security")
}
