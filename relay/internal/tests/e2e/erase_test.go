package e2e

import (
	"encoding/json"
	"fmt"
	"net/url"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/ops/erase"
	"github.com/postrider/postrider/relay/internal/tests/testdb"
)

func (r *rig) erase(wantCode int, key string, flags ...string) (res erase.Result) {
	r.t.Helper()
	out, said, code := r.run(append([]string{"events", "erase", "--key", key, "--reason", "test", "--yes", "-o", "json"}, flags...)...)
	require.Equal(r.t, wantCode, code, out+said)
	require.NoError(r.t, json.Unmarshal([]byte(out), &res), said)
	return res
}

func TestErase_CoversTheTableAndItsArchives(t *testing.T) {
	t.Parallel()
	cover := func(t *testing.T, r *rig) {
		r.ownTable()
		r.insert(8, 2)
		r.exec("UPDATE outbox_events SET aggregate_id = 'K1' WHERE event_id IN ('e3', 'e7')")
		r.drainLog()
		r.backdate("SENT", "event_id IN ('e1', 'e2', 'e3')")
		dir := filepath.Join(r.dir, "archive")
		require.Equal(t, 3, r.pruned("--yes", "--set=retention.sent=1d", "--set=retention.mode=archive", "--set=retention.archive_dir="+dir))
		require.Zero(t, r.erase(0, `k1' OR '1' = '1`, "--archive", dir).Rows)
		res := r.erase(0, "k1", "--archive", dir)
		require.Equal(t, []int64{1, 1}, []int64{res.Rows, res.ArchivedRows})
		require.Equal(t, r.name, res.Kafka[0].Topic)
		require.NotContains(t, res.Kafka[0].Detail.String(), "unknown")
		r.ok("archive", "restore", dir)
		require.Equal(t, []string{"e2", "e3", "e4", "e6", "e7", "e8"}, r.column("SELECT event_id FROM outbox_events ORDER BY id"))

		r.erase(0, "k0") // It has the row that was published last.
		r.insert(1, 2)
		require.NotContains(t, r.drainLog(), "restored")
		require.Len(t, r.records(), 9)
		require.EqualValues(t, 3, r.verifyReport(0).Checked)
	}
	eachDatabase(t, []string{onPostgres, onMySQL, onMariaDB, onSQLite}, cover)
	t.Run("pooler", func(t *testing.T) {
		t.Parallel()
		r := newRig(t, onPostgres)
		r.usePooler()
		cover(t, r)
	})
}

func TestErase_KeepsABlockedKeyUntilItsEventIsDiscarded(t *testing.T) {
	eachUserTable(t, eachReader, func(t *testing.T, u userTable) {
		u.set("protect.rules", `[{event_type: "*", drop: pin}]`) // A payload that is not JSON cannot be protected, so its event is dead.
		u.writeNow("a1", "ann")
		u.writeNow("b1", "Ann")
		u.drainLog()
		u.writeNow("a2", "ann")
		u.exec(u.insertion("a3", "ann", rowValues{"payload": "'\"no object\"'"}))
		u.writeNow("a4", "ann")
		u.writeNow("b2", "Ann")
		u.drainLog()
		res := u.erase(5, "ann")
		require.Equal(t, []int64{2, 2}, []int64{res.Rows, res.Left})

		u.ok("events", "discard", "a3", "--reason", "erasure", "--yes")
		u.drainLog()
		u.writeNow("a5", "ann") // In log-only mode, only the log position shows that it is unsent.
		u.writeNow("b3", "Ann")
		res = u.erase(5, "ann")
		require.Equal(t, []erase.Remaining{{EventID: "a5", Reason: "is neither sent nor discarded"}}, res.Remaining)
		u.drainLog()
		require.EqualValues(t, 1, u.erase(0, "ann").Rows)
		require.Equal(t, []string{"b1", "b2", "b3"}, u.column("SELECT event_id FROM "+u.table+" ORDER BY id"))
		if u.logOnly() {
			require.Empty(t, u.column("SELECT id FROM "+u.table+"_parked WHERE aggregate_id = 'ann'"))
		} else if u.kind == "companion" {
			require.Empty(t, u.column("SELECT row_id FROM "+u.table+"_postrider WHERE state <> 'FAILED'"))
		}
		u.drainLog()
		u.requireOrder(idHistory{"ann": {"a1", "a2", "a4", "a5"}, "Ann": {"b1", "b2", "b3"}})
		u.verifyReport(0)
	})
}

func TestErase_FindsAComputedKeyInATableWithoutIntegerIDs(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres, onMySQL, onMariaDB, onSQLite}, func(t *testing.T, r *rig) {
		r.legacyTable("id VARCHAR(36) PRIMARY KEY, payload TEXT, created_at DATETIME, sent_at DATETIME")
		r.set("outbox.columns.aggregate_id", "payload$.customer")
		r.set("outbox.time_zone", "UTC")
		r.set("outbox.order_by", "created_at")
		for n, key := range []string{"zoë", "zoe", "zoë", "zoe"} {
			r.exec(fmt.Sprintf(`INSERT INTO outbox_events (id, payload, created_at) VALUES ('e%d', '{"customer": "%s"}', CURRENT_TIMESTAMP)`, n, key))
		}
		r.drainLog()
		r.exec("UPDATE outbox_events SET sent_at = " + yearsAgo + " WHERE id < 'e2'")
		dir := filepath.Join(r.dir, "archive")
		require.Equal(t, 2, r.pruned("--yes", "--set=retention.sent=1d", "--set=retention.mode=archive", "--set=retention.archive_dir="+dir))
		res := r.erase(0, "zoë", "--archive", dir)
		require.Equal(t, []int64{1, 1}, []int64{res.Rows, res.ArchivedRows})
		r.ok("archive", "restore", dir)
		require.Equal(t, []string{"e1", "e3"}, r.column("SELECT id FROM outbox_events ORDER BY id"))
	})
}

func TestErase_WorksWhereSentRowsAreDeleted(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.set("relay.after_send", "delete")
	r.insert(2, 1)
	r.exec("UPDATE outbox_events SET topic = 'not a topic' WHERE event_id = 'e2'")
	r.drainLog()
	require.EqualValues(t, 1, r.erase(5, "k0").Left)
	r.ok("events", "discard", "e2", "--reason", "erasure", "--yes")
	require.EqualValues(t, 1, r.erase(0, "k0").Rows)
}

func TestErase_CoversTheParkedTableAfterLogOnlyMode(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres, onMySQL}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.insert(4, 2)
		logOnly := []string{"--set=relay.source=tail", "--set=relay.after_send=leave", "--set=relay.snapshot=initial"}
		r.ok(append([]string{"run", "--until-drained"}, logOnly...)...)
		r.ok(append([]string{"source", "drop", "--force", "--yes"}, logOnly...)...) // This leaves the snapshot's copies.
		r.exec("UPDATE outbox_events SET status = 'SENT'")
		res := r.erase(0, "k1")
		require.Equal(t, []int64{2, 2}, []int64{res.Rows, res.ParkedRows})
		require.Len(t, r.column("SELECT id FROM outbox_events_parked"), 2)
	})
}

func TestErase_KeepsTheLastRowOfATableThatReusesIDs(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.legacyTable("id SERIAL, aggregate_id VARCHAR(64), payload TEXT, " + legacyState)
	r.set("outbox.event_id_prefix", "shop-")
	r.exec("INSERT INTO outbox_events (aggregate_id, payload) VALUES ('ann', '{}'), ('ann', '{}')")
	r.drainLog()
	require.Contains(t, r.erase(5, "ann").Remaining[0].Reason, "reuses ids")
	r.exec("INSERT INTO outbox_events (aggregate_id, payload) VALUES ('bob', '{}')")
	require.EqualValues(t, 1, r.erase(0, "ann").Rows)
}

func TestErase_SearchesALargeTableInParts(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.legacyTable("id SERIAL, aggregate_id VARCHAR(64), payload TEXT, " + legacyState)
	r.exec("INSERT INTO outbox_events (aggregate_id, status) SELECT CASE WHEN n % 200000 < 2 THEN 'ann' ELSE 'bob' END, 'SENT' FROM generate_series(1, 400001) n")
	require.EqualValues(t, 5, r.erase(0, "ann").Rows)
}

// After an upgrade, a relay recognizes its table by the row that it has published last.
func TestErase_LeavesAnUpgradedDatabaseItsOutbox(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.ownTable()
	r.ok("schema", "apply", "--only", "audit")
	r.insert(2, 1)
	r.drainLog()
	r.erase(0, "k0")

	upgraded := r.at(testdb.CreateDisposable(t, address(t, onPostgresNewest), r.name).String())
	server, err := url.Parse(upgraded.url)
	require.NoError(t, err)
	upgraded.set("database.known_addresses", server.Host)
	upgraded.ownTable()
	upgraded.ok("schema", "apply", "--only", "audit")
	upgraded.refusedStart()
	upgraded.exec(fmt.Sprintf("INSERT INTO outbox_audit SELECT * FROM json_populate_record(NULL::outbox_audit, '%s')", r.column("SELECT to_json(a) FROM outbox_audit a")[0]))
	upgraded.drainLog()
}
