package e2e

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/source/db/partition"
	"github.com/postrider/postrider/relay/internal/source/drivers"
	"github.com/postrider/postrider/relay/internal/tests/testdb"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// eachPartitioning runs f on the servers that have partitions.
func eachPartitioning(t *testing.T, f func(t *testing.T, r *rig)) {
	t.Parallel()
	for _, server := range tier.Pick([]string{onPostgres, onMariaDB}, []string{onPostgres, onPostgresNewest, onMySQL, onMariaDB}) {
		t.Run(server, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, server)
			r.set("retention.sent", "7d")
			r.set("retention.mode", "partition")
			f(t, r)
		})
	}
}

func dialectOfRig(r *rig) outbox.Dialect {
	return outbox.Dialect(strings.TrimSuffix(r.server, "_newest"))
}

func (r *rig) expireRows(where string) {
	r.exec("UPDATE " + r.table + " SET status = 'SENT', sent_at = '2020-01-02', updated_at = '2020-01-02', created_at = '2020-01-02' WHERE " + where)
}

// expiredPartition creates a table whose closed first partition holds three expired events.
func (r *rig) expiredPartition() {
	r.ok("schema", "apply", "--partitioned")
	r.insert(3, 1)
	r.expireRows("TRUE")
	require.Contains(r.t, r.ok("partitions", "create"), "activated")
}

func (r *rig) partitionStates() (states []string) {
	var list struct{ Partitions []partition.Partition }
	require.NoError(r.t, json.Unmarshal([]byte(r.ok("partitions", "list", "-o", "json")), &list))
	for _, p := range list.Partitions {
		states = append(states, p.State)
	}
	return states
}

func (r *rig) holdTransaction(statement string) *sql.Tx {
	tx, err := r.db.BeginTx(r.t.Context(), nil)
	require.NoError(r.t, err)
	_, err = tx.Exec(statement)
	require.NoError(r.t, err)
	return tx
}

func (r *rig) writeEventID(ctx context.Context, o outbox.Options, id string) error {
	tx, err := r.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	event := outbox.Event{ID: id, AggregateType: "Order", AggregateID: "w", Type: "Created", Payload: []byte("{}")}
	if err := outbox.New(dialectOfRig(r), o).Write(ctx, tx, event); err != nil {
		return err
	}
	return tx.Commit()
}

// writeDuring writes events of key "w" while f runs, and returns their ids. No write may fail.
func (r *rig) writeDuring(f func()) (ids []string) {
	stop, done := make(chan struct{}), make(chan error, 1)
	go func() {
		for {
			id := fmt.Sprint("w", len(ids))
			if err := r.writeEventID(r.t.Context(), outbox.Options{}, id); err != nil {
				done <- err
				return
			}
			ids = append(ids, id)
			select {
			case <-stop:
				done <- nil
				return
			case <-time.After(5 * time.Millisecond):
			}
		}
	}()
	f()
	close(stop)
	require.NoError(r.t, <-done)
	return ids
}

func TestPartitions_RelayRotatesAndDropsUnderLoad(t *testing.T) {
	t.Parallel()
	for _, claim := range tier.Pick([]string{"lanes"}, []string{"lanes", "single", "rows"}) {
		t.Run(claim, func(t *testing.T) {
			eachPartitioning(t, func(t *testing.T, r *rig) {
				r.ok("schema", "apply", "--partitioned")
				r.set("retention.sent", "1s")
				r.set("relay.claim", claim)
				p := r.start("run")
				want := r.writeDuring(func() { p.awaitLog(`partition dropped.*p1\b`) })
				r.awaitCount("TRUE", 0) // without traffic, the last partition goes too
				want = append(want, "idle", "restarted")
				require.NoError(t, r.writeEventID(t.Context(), outbox.Options{}, "idle"))
				r.awaitCount("TRUE", 0)
				require.Zero(t, p.stop())
				require.NoError(t, r.writeEventID(t.Context(), outbox.Options{}, "restarted"))
				r.ok("run", "--until-drained")
				require.Equal(t, want, r.published()["w"])
				r.ok("status")
			})
		})
	}
}

func TestPartitions_DropOnlyWhatHasExpired(t *testing.T) {
	eachPartitioning(t, func(t *testing.T, r *rig) {
		r.expiredPartition()
		r.set("retention.dead", "7d")
		require.Contains(t, r.ok("partitions", "list"), "2020-01-02 00:00:00 to 2020-01-02 00:00:00")
		dead := "status = 'DEAD'"
		if r.isPostgres() {
			dead += ", next_retry_at = 'infinity'"
		}
		for _, change := range []string{"sent_at = NOW()", "status = 'NEW'", "status = 'SENDING'", "status = 'FAILED'", dead} {
			r.expireRows("TRUE")
			r.exec("UPDATE outbox_events SET " + change + " WHERE event_id = 'e2'")
			require.Contains(t, r.ok("partitions", "drop", "--yes"), "kept", change)
		}
		r.ok("events", "retry", "e2")
		require.Contains(t, r.ok("events", "list", "--status", "FAILED"), "e2")
		r.exec("UPDATE outbox_events SET " + dead + " WHERE event_id = 'e2'")
		r.ok("events", "discard", "e2", "--reason", "test", "--yes")
		r.exec("UPDATE outbox_events SET updated_at = '2020-01-02'")

		require.Regexp(t, `would drop .*p0 .* 3 rows`, r.ok("partitions", "drop", "--dry-run"))
		_, stderr, _ := r.run("partitions", "drop")
		require.Contains(t, stderr, "confirmation required")
		require.Equal(t, 3, r.count("TRUE"))
		require.Contains(t, r.ok("prune", "--yes"), "3 rows")
		require.Equal(t, []string{"active", "spare", "spare"}, r.partitionStates())
		r.insert(1, 1)
		require.Equal(t, 1, r.count("id > 100000000000"), "ids are not reused")
	})
}

func TestPartitions_LongQueryDoesNotBlockWriters(t *testing.T) {
	eachPartitioning(t, func(t *testing.T, r *rig) {
		r.expiredPartition()
		long := r.holdTransaction("SELECT COUNT(*) FROM outbox_events")
		// From here on a writer fails if it waits for a lock. MySQL's minimum is a second.
		r.db = testdb.Open(t, r.url)
		r.db.SetMaxOpenConns(1)
		if r.isPostgres() {
			r.exec("SET lock_timeout = 50")
		} else {
			r.exec("SET lock_wait_timeout = 0")
		}
		written := r.writeDuring(func() {
			_, stderr, code := r.run("partitions", "drop", "--yes")
			require.NotZero(t, code)
			require.Regexp(t, `p0 is busy \(pid \d+\)`, stderr)
			if r.isPostgres() {
				require.Contains(t, r.ok("partitions", "create", "--rotate"), "created")
			}
		})
		if !r.isPostgres() { // a user who cannot see transactions depends on the lock timeout
			r.exec(fmt.Sprintf("SET lock_wait_timeout = 60; CREATE USER %[1]s; GRANT SELECT, UPDATE, ALTER, CREATE, INSERT, DROP, LOCK TABLES ON %[1]s.* TO %[1]s", r.name))
			t.Cleanup(func() { r.exec("DROP USER " + r.name) })
			u, err := url.Parse(r.url)
			require.NoError(t, err)
			u.User = url.User(r.name)
			r.set("database.url", u.String())
			_, stderr, _ := r.run("partitions", "drop", "--yes")
			require.Contains(t, stderr, "p0 is busy (lock timeout)")
		}
		require.NoError(t, long.Commit())
		r.ok("partitions", "drop", "--yes")
		require.Equal(t, len(written), r.count("TRUE"))
	})
}

func TestPartitions_RetryDuringTheCheckIsNotLost(t *testing.T) {
	eachPartitioning(t, func(t *testing.T, r *rig) {
		r.expiredPartition()
		// The full scan stops at the first row, with a snapshot in which all rows have expired.
		pause, resume := "GET_LOCK(DATABASE(), 100)", "DO RELEASE_LOCK(DATABASE())"
		waiting := "SELECT COUNT(*) > 0 FROM " + testdb.Processlist + " WHERE DB = DATABASE() AND STATE = 'User lock'"
		if r.isPostgres() {
			pause, resume = "pg_advisory_lock(1)::text", "SELECT pg_advisory_unlock(1)"
			waiting = "SELECT count(*) > 0 FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'advisory'"
		}
		gate := r.holdTransaction("SELECT " + pause)
		table, err := partition.Open(t.Context(), testdb.Open(t, r.url), drivers.Partitions(dialectOfRig(r)), r.table)
		require.NoError(t, err)
		t.Cleanup(table.Close)
		done := make(chan error, 1)
		go func() {
			_, err := table.Maintain(t.Context(), partition.Options{Expired: "CASE WHEN id = 1 THEN " + pause + " IS NOT NULL ELSE status = 'SENT' END"})
			done <- err
		}()
		r.await("the scan", func() (paused bool) {
			require.NoError(t, r.db.QueryRow(waiting).Scan(&paused))
			return paused
		})
		r.exec("UPDATE outbox_events SET status = 'FAILED' WHERE id = 2")
		_, err = gate.Exec(resume)
		require.NoError(t, err)
		require.NoError(t, <-done)
		require.Equal(t, 3, r.count("TRUE"))
		r.exec("UPDATE outbox_events SET status = 'SENDING' WHERE id = 2") // no seal is left
	})
}

func TestPartitions_LateCommitAcrossRotation(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres) // MySQL does not rotate while a writer's transaction is open
	r.ok("schema", "apply", "--partitioned")
	p := r.start("run")
	r.insert(1, 1)
	late := r.holdTransaction("INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type) VALUES ('late', 'Order', 'l', 'Created')")
	r.ok("partitions", "create", "--rotate")
	r.insert(1, 1)
	r.awaitCount("status = 'SENT'", 2)
	r.expireRows("event_id = 'e1'")
	_, stderr, _ := r.run("partitions", "drop", "--yes", "--set", "retention.sent=7d")
	require.Contains(t, stderr, "is busy")
	require.NoError(t, late.Commit())
	r.awaitCount("status = 'SENT'", 3)
	require.Zero(t, p.stop())
	require.Equal(t, map[string][]string{"k0": {"e1", "e2"}, "l": {"late"}}, r.published())
}

func TestPartitions_InterruptedDropIsCompleted(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for _, stage := range []string{"sealed", "detaching", "detached"} {
		t.Run(stage, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, onPostgres)
			r.expiredPartition()
			r.exec("ALTER TABLE outbox_events_p0 ADD CONSTRAINT partition_is_being_dropped CHECK (status IN ('SENT', 'DEAD')) NOT VALID")
			const detach = "ALTER TABLE outbox_events DETACH PARTITION outbox_events_p0"
			switch stage {
			case "detaching":
				if r.postgresMajor() < 14 {
					t.Skip("PostgreSQL 13 cannot detach concurrently")
				}
				long := r.holdTransaction("SELECT count(*) FROM outbox_events")
				_, err := testdb.Open(t, r.url+"&lock_timeout=50").Exec(detach + " CONCURRENTLY")
				require.ErrorContains(t, err, "lock timeout")
				require.NoError(t, long.Commit())
				require.Equal(t, "dropping", r.partitionStates()[0])
			case "detached":
				r.exec(detach)
			}
			r.insert(1, 1)
			require.Contains(t, r.ok("partitions", "drop", "--yes", "--set", "retention.sent=7d"), "3 rows")
			r.table = "pg_class"
			require.Zero(t, r.count("relname = 'outbox_events_p0'"))
			require.Equal(t, 3, r.count("'fillfactor=45' = ANY (reloptions)"), "new partitions keep the storage parameters")
		})
	}
}

func TestPartitions_BurstSpillsIntoTheSpares(t *testing.T) {
	tier.Full(t)
	eachPartitioning(t, func(t *testing.T, r *rig) {
		r.ok("schema", "apply", "--partitioned")
		if r.isPostgres() {
			r.exec("ALTER TABLE outbox_events ALTER id RESTART 199999999998")
		} else {
			r.exec("ALTER TABLE outbox_events AUTO_INCREMENT = 199999999998")
		}
		r.insert(5, 1)
		r.ok("partitions", "drop", "--yes")
		require.Equal(t, []string{"closed", "active", "spare", "spare"}, r.partitionStates())
		require.Equal(t, 5, r.count("TRUE"))
	})
}

func TestPartitions_EventIDUniqueness(t *testing.T) {
	eachPartitioning(t, func(t *testing.T, r *rig) {
		o := outbox.Options{Table: r.name + `."Out.Box ""A"" 100%"`, PayloadType: outbox.JSON}
		r.set("outbox.table", o.Table)
		for range 2 {
			r.exec(r.ok("schema", "print", "--partitioned", "--payload", "json"))
		}
		require.NotContains(t, r.ok("schema", "apply", "--partitioned", "--payload", "json"), "applied")
		for range 4 { // past the initial partitions
			require.NoError(t, r.writeEventID(t.Context(), o, "same"))
			if err := r.writeEventID(t.Context(), o, "same"); r.isPostgres() {
				require.ErrorIs(t, err, outbox.ErrDuplicateEvent)
			} else {
				require.NoError(t, err)
			}
			require.Contains(t, r.ok("partitions", "create", "--rotate"), "activated")
		}
		const receive = "INSERT INTO inbox_events (consumer_group, event_id, processed_at) VALUES ('g', 'same', '%s')"
		r.exec(fmt.Sprintf(receive, "2020-01-01 23:59:59"))
		_, err := r.db.Exec(fmt.Sprintf(receive, "2020-01-02 00:00:01"))
		require.ErrorContains(t, err, "uplicate")
		_, stderr, _ := r.run("schema", "apply", "--partitioned", "--only", "inbox")
		require.Contains(t, stderr, "could not detect duplicates")
	})
}

func TestPartitions_DocumentedConversion(t *testing.T) {
	tier.Full(t)
	page, err := os.ReadFile("../../../../docs/reference/tables.md")
	require.NoError(t, err)
	eachPartitioning(t, func(t *testing.T, r *rig) {
		r.ownTable()
		r.insert(2, 1)
		r.ok("run", "--until-drained")
		r.insert(1, 1)
		for _, command := range [][]string{{"schema", "apply", "--partitioned"}, {"partitions", "list"}} {
			_, stderr, code := r.run(command...)
			require.NotZero(t, code)
			require.Regexp(t, `(?s)is not partitioned.*converting-to-partitions`, stderr)
		}
		language := "mysql"
		if r.isPostgres() {
			language = "postgresql"
		}
		operator := testdb.Open(t, r.url)
		written := r.writeDuring(func() {
			r.await("a write", func() bool { return r.count("aggregate_id = 'w'") > 0 })
			for _, block := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
				_, err := operator.Exec(strings.ReplaceAll(block[1], "200ms", "1min")) // instead of repeating it
				require.NoError(t, err)
			}
			r.ok("partitions", "create", "--rotate")
		})
		r.ok("schema", "apply", "--partitioned")
		r.insert(1, 1)
		r.ok("run", "--until-drained")
		require.Equal(t, map[string][]string{"k0": {"e1", "e2", "e3", "e4"}, "w": written}, r.published())
		r.expireRows("TRUE")
		r.ok("partitions", "drop", "--yes")
		require.Zero(t, r.count("TRUE"))
		r.insert(1, 1)
	})
}

func TestPartitions_NotOnSQLite(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	for _, command := range [][]string{{"schema", "apply", "--partitioned"}, {"schema", "print", "--partitioned"}, {"partitions", "list"}} {
		_, stderr, code := r.run(command...)
		require.Equal(t, 2, code)
		require.Contains(t, stderr, "retention.mode: delete")
	}
}
