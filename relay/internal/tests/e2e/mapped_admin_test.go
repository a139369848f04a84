package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/retention"
	"github.com/postrider/postrider/relay/internal/retention/archive"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/tests/tier"
	"github.com/postrider/postrider/relay/internal/text/duration"
)

// adminLayout is a mapping of the table that createBox creates.
type adminLayout struct{ name, id, columns, more, markSent string }

var adminLayouts = []adminLayout{
	{"uuid", "uid", "created_at: made, sent_at: done", "order_by: made,", "done = made"},
	{"composite", "part, num", "created_at: millis, status: flag", "states: {new: 0, sent: 1, dead: 2}, event_id_prefix: shop-, order_by: millis,", "flag = 1"},
	{"integer", "num", "created_at: made, status: flag, event_id: body$.id", "states: {new: 0, sent: 1}, order_by: n, on_sent: {done: now},", "flag = 1"},
}

func eachAdminLayout(t *testing.T, always []string, f func(*testing.T, *rig, adminLayout)) {
	t.Parallel()
	for _, l := range tier.Pick(adminLayouts[:1], adminLayouts) {
		t.Run(l.name, func(t *testing.T) {
			eachDatabase(t, always, func(t *testing.T, r *rig) {
				r.createBox(l)
				f(t, r, l)
			})
		})
	}
}

func (r *rig) createBox(l adminLayout) {
	types := map[string][]any{onPostgres: {"uuid", "timestamptz"}, onMySQL: {"binary(16)", "datetime(6)"},
		onMariaDB: {"uuid", "datetime"}, onSQLite: {"text", "text"}}[r.server]
	r.table = "box"
	r.exec(fmt.Sprintf(`CREATE TABLE box (uid %s, part varchar(40), num bigint, n int, body text, made %[2]s, done %[2]s, millis bigint,
		flag int DEFAULT 0, app varchar(9) DEFAULT 'ours'`, types...) + ", PRIMARY KEY (" + l.id + "))")
	require.NoError(r.t, os.WriteFile(filepath.Join(r.dir, "box.yaml"), fmt.Appendf(nil, `outbox: {preset: none, table: box, where: {app: ours}, %s
  columns: {id: [%s], payload: body, message_key: body$.key, event_type: body$.type, %s}}`, l.more, l.id, l.columns), 0o600))
	r.set("config", filepath.Join(r.dir, "box.yaml"))
}

// fillBox adds old events of the types t1, t2 and so on, whose ids sort against their order. Keys alternate
// between k1 and k0, and some are spelled with a JSON escape.
func (r *rig) fillBox(events int) {
	var rows []string
	for range events {
		r.written++
		n, k := r.written, "k"
		uid, at := fmt.Sprintf("'%08x-0000-4000-8000-000000000000'", 99999-n), time.Date(2024, 1, 5, 0, 0, n, 0, time.UTC)
		if r.server == onMySQL {
			uid = "UUID_TO_BIN(" + uid + ")"
		}
		if n%3 == 0 {
			if k = `\u006b`; r.server == onMySQL || r.server == onMariaDB {
				k = `\` + k
			}
		}
		rows = append(rows, fmt.Sprintf(`(%s, '../é,%%''?$1 %d', %d, %d, '{"id":"e%[4]d","type":"t%[4]d","key":"%s%d"}', '%s', %d)`,
			uid, n%3, 99999-n, n, k, n%2, at.Format(time.DateTime), at.UnixMilli()))
	}
	r.exec("INSERT INTO box (uid, part, num, n, body, made, millis) VALUES " + strings.Join(rows, ", "))
}

func (r *rig) adminStore() (store.Outbox, *config.Config) {
	o := config.Options{Environ: r.env, Hostname: "test"}
	if r.table == "box" || r.table == "jobs" {
		o.File = filepath.Join(r.dir, r.table+".yaml")
	}
	loaded, err := config.Load(o)
	require.NoError(r.t, err)
	store, err := store.Open(r.t.Context(), store.NewTarget(&loaded.Config), store.Repair)
	require.NoError(r.t, err)
	r.t.Cleanup(func() { _ = store.Close() })
	return store, &loaded.Config
}

func (r *rig) listRows(store store.Outbox, f event.Filter) []event.EventRow {
	rows, err := store.List(r.t.Context(), f)
	require.NoError(r.t, err)
	return rows
}

func (r *rig) requireTypes(store store.Outbox, want string, f event.Filter) {
	r.t.Helper()
	var types []string
	for _, row := range r.listRows(store, f) {
		types = append(types, row.Type)
	}
	require.Equal(r.t, want, strings.Join(types, " "), "%+v", f)
}

func (r *rig) reject(store store.Outbox, state event.State, rows ...event.EventRow) {
	for _, row := range rows {
		lost, err := store.Queue().Settle(r.t.Context(), []event.Outcome{{Row: row.Row, EventID: row.ID, From: row.State, State: state,
			Attempt: true, RetryAfter: time.Hour, LastError: "rejected " + row.Type}})
		require.NoError(r.t, err)
		require.Empty(r.t, lost)
	}
}

// requirePaging walks the table one row at a time, in both directions.
func (r *rig) requirePaging(store store.Outbox, total int) {
	all := r.listRows(store, event.Filter{})
	require.Len(r.t, all, total)
	var forward, backward event.RowID
	for i := range all {
		newest, err := store.Queue().SQL().Newest(r.t.Context(), event.Filter{After: backward, Limit: 1})
		require.NoError(r.t, err)
		page := append(r.listRows(store, event.Filter{After: forward, Limit: 1}), newest...)
		require.Len(r.t, page, 2)
		forward, backward = page[0].Row, page[1].Row
		require.Equal(r.t, []event.RowID{all[i].Row, all[total-1-i].Row}, []event.RowID{forward, backward})
	}
	require.Empty(r.t, r.listRows(store, event.Filter{After: forward}))
}

func TestOwnTablePagesInBothDirections(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onSQLite}, func(_ *testing.T, r *rig) {
		r.ownTable()
		r.insert(11, 2)
		store, _ := r.adminStore()
		r.requirePaging(store, 11)
	})
}

func TestMappedAdminFiltersAndPages(t *testing.T) {
	eachAdminLayout(t, []string{onSQLite, onPostgres, onMySQL}, func(t *testing.T, r *rig, l adminLayout) {
		r.fillBox(8)
		r.exec("UPDATE box SET " + l.markSent + " WHERE n = 1")
		r.exec("UPDATE box SET app = 'theirs' WHERE n = 8")
		store, _ := r.adminStore()
		rows := r.listRows(store, event.Filter{})
		r.reject(store, event.StateDead, rows[1])
		r.reject(store, event.StateFailed, rows[3])
		for want, f := range map[string]event.Filter{
			"t1 t2 t3 t4 t5 t6 t7": {Period: event.Period{Since: duration.Bound{Age: 200 * 365 * 24 * time.Hour}}}, "": {Period: event.Period{Since: duration.Bound{Age: time.Hour}}},
			"t2 t4 t6": {Key: "k0"}, "t5 t7": {Key: "k1", After: rows[2].Row, Limit: 2}, "t7": {Type: "t7", Limit: 1},
			"t2 t4": {States: []event.State{event.StateDead, event.StateFailed}}, "t4": {Error: "ed t4", Limit: 1},
			"t1": {States: []event.State{event.StateSent}}, "t3 t5": {EventIDs: []string{rows[4].ID, `it's no \id`, rows[2].ID}},
		} {
			r.requireTypes(store, want, f)
		}
		for _, f := range []event.Filter{{Topic: "unmapped"}, {After: "none"}} {
			_, err := store.List(t.Context(), f)
			require.NotNil(t, diagnosis.As(err), "%v", err)
		}
		n, err := store.Counts(t.Context(), 3)
		require.NoError(t, err)
		one := event.Count{Value: 1, Exact: true}
		require.Equal(t, []event.Count{{Value: 3}, one, one, one}, []event.Count{n.New, n.Failed, n.Dead, n.BlockedKeys})
		require.Greater(t, n.OldestPendingAge, 24*time.Hour)

		r.exec("UPDATE box SET made = NULL, millis = NULL, n = NULL WHERE n IN (2, 5)")
		r.exec("UPDATE box SET made = '2024-01-05 00:00:00', millis = 1700000000000, n = 0 WHERE n IN (3, 4, 6)")
		r.requirePaging(store, 7)
	})
}

func TestMappedAdminArchivesOnlySettledRows(t *testing.T) {
	eachAdminLayout(t, []string{onSQLite, onPostgres, onMariaDB}, func(t *testing.T, r *rig, l adminLayout) {
		r.fillBox(9)
		r.exec("UPDATE box SET " + l.markSent + " WHERE n > 4")
		r.exec("UPDATE box SET app = 'theirs' WHERE n = 9")
		store, cfg := r.adminStore()
		ctx, rows := t.Context(), r.listRows(store, event.Filter{})
		r.reject(store, event.StateFailed, rows[1])
		r.reject(store, event.StateDead, rows[2], rows[3])
		_, err := ops.Discard(ctx, store, event.Filter{Type: "t4"}, "obsolete", ops.RepairOptions{})
		require.NoError(t, err)
		replay, err := ops.Replay(ctx, store, event.Filter{Type: "t5"}, ops.ReplayOptions{})
		require.NoError(t, err)
		require.Equal(t, ops.Repair{Done: 1, OutOfOrder: 1}, replay)

		c := &cfg.Retention
		c.Sent, c.Dead, c.Batch, c.Mode, c.ArchiveDir = time.Hour, time.Hour, 2, "archive", t.TempDir()
		prune := func(o retention.Options, want string) {
			pruner := retention.New(cfg, store.Queue(), nil, nil)
			r.await("a complete pass", func() bool {
				result, err := pruner.Run(ctx, o)
				require.NoError(t, err)
				return !result.More
			})
			r.requireTypes(store, want, event.Filter{})
		}
		prune(retention.Options{Background: true}, "t1 t2 t3 t4 t5")
		r.exec("UPDATE box_postrider SET updated_at = updated_at - 7200000000")
		prune(retention.Options{}, "t1 t2 t3 t5")
		require.Equal(t, 1, r.count("app = 'theirs'"))

		for _, step := range []struct {
			dead              bool
			restored, present int
		}{{false, 3, 0}, {true, 1, 3}} {
			result, err := archive.Restore(ctx, store.(retention.Table).SQL(), []string{c.ArchiveDir}, archive.Options{IncludeDead: step.dead})
			require.NoError(t, err)
			require.Empty(t, result.Problems)
			require.Equal(t, []int{step.restored, step.present}, []int{result.Restored, result.Present})
		}
		r.requireTypes(store, "t4 t6 t7 t8", event.Filter{States: []event.State{event.StateSent}})
	})
}

func TestMappedAdminRepairsSeveralBatches(t *testing.T) {
	eachAdminLayout(t, nil, func(t *testing.T, r *rig, l adminLayout) {
		r.fillBox(2100)
		r.exec("UPDATE box SET " + l.markSent)
		store, _ := r.adminStore()
		rows, byID := r.listRows(store, event.Filter{Limit: 3000}), event.Filter{Limit: 1500}
		for _, row := range slices.Backward(rows) {
			byID.EventIDs = append(byID.EventIDs, row.ID)
		}
		replay, err := ops.Replay(t.Context(), store, byID, ops.ReplayOptions{})
		require.NoError(t, err)
		require.Equal(t, string(rows[1499].Row), replay.After)
		r.requireTypes(store, "t1501", event.Filter{States: []event.State{event.StateSent}, Limit: 1})
		retry, err := ops.Retry(t.Context(), store, event.Filter{}, ops.RepairOptions{})
		require.NoError(t, err)
		require.EqualValues(t, 1500, retry.Done)
	})
}

func TestMappedAdminCommands(t *testing.T) {
	eachAdminLayout(t, []string{onSQLite}, func(t *testing.T, r *rig, _ adminLayout) {
		exits := func(code int, args ...string) string {
			stdout, stderr, got := r.run(args...)
			require.Equal(t, code, got, "%v: %s%s", args, stdout, stderr)
			return stdout + stderr
		}
		r.fillBox(4)
		require.Contains(t, r.ok("events", "list", "--status", "NEW,DEAD"), "t4")
		require.Contains(t, exits(3, "schema", "status"), "box_postrider")
		require.NotRegexp(t, "outbox_events|inbox_", r.ok("schema", "print"))
		require.Equal(t, strings.Fields("applied box_postrider applied outbox_audit"), strings.Fields(r.ok("schema", "apply")))
		r.ok("schema", "status")

		store, _ := r.adminStore()
		rows := r.listRows(store, event.Filter{})
		r.reject(store, event.StateDead, rows[0], rows[1])
		require.Contains(t, r.ok("trace", rows[2].ID), "blocked by the older event "+rows[0].ID)
		require.Contains(t, r.ok("events", "show", rows[0].ID), "rejected t1")
		var report struct{ Findings []struct{ ID string } }
		stdout, _, _ := r.run("doctor", "-o", "json", "--ignore", "database.long-transaction,log.slot,kafka.replication")
		require.NoError(t, json.Unmarshal([]byte(stdout), &report))
		require.ElementsMatch(t, []struct{ ID string }{{"events.stalled"}, {"events.dead"}, {"table.index"}}, report.Findings, stdout)

		running := r.start("run")
		running.awaitMetric("outbox_dead_count 2")
		r.ok("events", "retry", "--key", "k1", "--yes")
		r.awaitCount("flag = 1 OR done IS NOT NULL", 2)
		r.ok("events", "discard", rows[1].ID, "--reason", "obsolete")
		r.awaitCount("flag = 1 OR done IS NOT NULL", 3)
		r.ok("events", "replay", rows[3].ID)
		r.awaitCount("flag = 1 OR done IS NOT NULL", 3)
		r.ok("status")
		require.Zero(t, running.stop())
		r.ok("events", "replay", "--key", "k1", "--yes")
		r.ok("run", "--until-drained")
		require.Equal(t, map[string][]string{"k0": {rows[3].ID, rows[3].ID}, "k1": {rows[0].ID, rows[2].ID, rows[0].ID, rows[2].ID}}, r.published())
		require.Len(t, r.auditEntries(), 4)
		require.Regexp(t, `"replayed": ?3`, r.ok("verify", "--since", "2024-01-01", "--until", "2024-02-01", "-o", "json"))
		require.Contains(t, r.ok("trace", "--key", "k1"), "identical")
		require.Regexp(t, `"event_bytes": ?3\d`, r.ok("plan", "--rate", "10", "-o", "json"))
		require.Contains(t, exits(2, "prune", "--yes", "--set", "retention.mode=partition", "--set", "retention.sent=1d"), "retention.mode")
		r.ok("lanes", "reset", "--yes")
	})
}

func TestSchemaLeavesAMappedTableToItsOwner(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onSQLite, onPostgres}, func(t *testing.T, r *rig) {
		r.set("outbox.columns.retry_count", "-")
		r.set("outbox.table", "later")
		_, stderr, code := r.run("schema", "apply", "--set", "outbox.order_by=created_at")
		require.Equal(t, 4, code, stderr)
		require.NotContains(t, stderr, "postrider schema apply")

		_, stderr, code = r.run("schema", "apply")
		require.Equal(t, 4, code, stderr)
		require.Contains(t, stderr, "is mapped (by outbox.preset, columns or states)")
		require.NotRegexp(t, "outbox_events|inbox_", r.ok("schema", "print"))

		r.set("outbox.table", "outbox_events")
		require.Contains(t, r.ok("schema", "apply", "--set", "outbox.columns.retry_count=retry_count"), "inbox")
		_, stderr, code = r.run("schema", "status")
		require.Equal(t, 3, code, "the companion is missing: %s", stderr)
		if r.server == onPostgres {
			stdout, stderr, code := r.run("schema", "status", "--set", "outbox.columns.id=event_id")
			require.Equal(t, 3, code, stderr)
			require.Contains(t, stdout, "outbox_events_postrider")
		}
		require.Contains(t, r.ok("schema", "apply"), "outbox_events_postrider")
	})
}

func TestMappedTableIsWokenByTheLog(t *testing.T) {
	eachAdminLayout(t, nil, func(t *testing.T, r *rig, _ adminLayout) {
		if r.server == onSQLite {
			t.Skip("SQLite has no change log")
		}
		r.set("relay.source", "tail")
		r.set("relay.poll_interval", "1h")
		running := r.start("run")
		running.awaitLog("tailing the log")
		for n := range 3 {
			r.fillBox(1)
			r.awaitCount("flag = 1 OR done IS NOT NULL", n+1)
		}
		require.Zero(t, running.stop())
	})
}
