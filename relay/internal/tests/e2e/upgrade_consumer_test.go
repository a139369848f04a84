package e2e

import (
	"context"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/internal/position/offsetmeta"
	"github.com/postrider/postrider/relay/internal/tests/testdb"
)

var serviceBinaries sync.Map // by the source that they are built against

// startService runs testdata/service, built against the rig's release.
func (r *rig) startService(args ...string) *process {
	r.t.Helper()
	source, path := ".", filepath.Join(buildDir, "service")
	if r.release != nil {
		source, path = r.release.path(r.t, ""), path+"-"+r.release.commit
	}
	build, _ := serviceBinaries.LoadOrStore(source, binary(sync.OnceValues(func() (string, error) {
		program, err := filepath.Abs("testdata/service/main.go")
		if err != nil {
			return "", err
		}
		return path, script(`go -C "$1/relay" build -buildvcs=false -ldflags=-w -o "$2" "$3"`, source, path, program)
	})))
	driver, dsn := testdb.DataSource(r.t, r.url)
	return r.startBinary(build.(binary), append([]string{string(dialectOfRig(r)), driver, dsn}, args...)...)
}

// createEffects prepares for the service's consumer.
func (r *rig) createEffects() {
	r.t.Cleanup(func() {
		r.admin.DeleteTopics(context.Background(), r.name+".dead", r.name+".replay")
		r.admin.DeleteGroup(context.Background(), r.name)
	})
	id := "SERIAL"
	if r.server == onSQLite {
		id = "INTEGER"
	}
	r.exec("CREATE TABLE effects (n " + id + " PRIMARY KEY, event_id TEXT, message_key TEXT)")
}

// awaitEffects waits until the service has applied as many events as want has, and compares them by key.
func (r *rig) awaitEffects(want map[string][]string) {
	r.t.Helper()
	total := 0
	for _, ids := range want {
		total += len(ids)
	}
	var got map[string][]string
	r.await("the consumer's effects", func() bool {
		rows, err := r.db.Query("SELECT message_key, event_id FROM effects ORDER BY n")
		require.NoError(r.t, err)
		defer rows.Close()
		n := 0
		for got = map[string][]string{}; rows.Next(); n++ {
			var key, id string
			require.NoError(r.t, rows.Scan(&key, &id))
			got[key] = append(got[key], id)
		}
		require.NoError(r.t, rows.Err())
		return n >= total
	})
	require.Equal(r.t, want, got)
}

func (r *rig) awaitOpenDeadLetters(n int) {
	r.await("the dead letters", func() bool {
		out, _, _ := r.run("deadletters", "list", "-o", "json", "--group", r.name)
		require.NotContains(r.t, out, "other_client", "the Go consumer of every release is recognized")
		return strings.Count(out, `"event_id"`) == n
	})
}

func TestUpgrade_ConsumerResumesInboxAndDeadLetters(t *testing.T) {
	eachRelease(t, "deadletters list", func(t *testing.T, rel *release) {
		rel.on(t, everyDatabase, onPostgres, func(t *testing.T, r *rig) {
			r.ownTable()
			r.createEffects()
			publish := func(events ...string) {
				require.Zero(t, r.startService(append([]string{"write"}, events...)...).wait())
				r.drainLog()
			}
			group := " --group " + r.name
			publish("e1:ok", "e2:dead", "e3:dead", "e4:discarded")
			old := r.startService("consume", r.brokers, r.name, "e2", "e4")
			r.awaitEffects(map[string][]string{"ok": {"e1"}})
			r.awaitOpenDeadLetters(3)
			r.ok(strings.Fields("deadletters discard e4 --yes" + group)...)
			r.awaitCount("EXISTS (SELECT 1 FROM inbox_parked WHERE event_id = 'e4')", 0)
			require.Zero(t, old.stop())

			r.upgrade("deadletters list --all"+group, "deadletters show e2 --payload"+group)
			require.Regexp(t, `dead +\S+ +e2 +dead +1 `, r.ok("inbox", "blocked", "--group", r.name))
			r.exec("DELETE FROM outbox_events WHERE event_id = 'e1'")
			publish("e1:ok", "e5:ok", "e6:dead", "e7:discarded")
			r.startService("consume", r.brokers, r.name)
			want := map[string][]string{"ok": {"e1", "e5"}, "discarded": {"e7"}}
			r.awaitOpenDeadLetters(3)
			r.awaitEffects(want)
			r.ok(strings.Fields("deadletters replay --all --yes" + group)...)
			want["dead"] = []string{"e2", "e3", "e6"}
			r.awaitEffects(want)
		})
	})
}

// Services are rebuilt long after the relay is replaced, so the checkout's tools must explain a released consumer.
func TestUpgrade_ReadsAConsumersWaitReports(t *testing.T) {
	eachReleaseSince(t, formatVersion5, func(t *testing.T, rel *release) {
		rel.on(t, []string{onPostgres}, onPostgres, func(t *testing.T, r *rig) {
			r.ownTable()
			r.createEffects()
			want := r.insert(4, 2)
			r.drainLog()
			old := r.startService("retry", r.brokers, r.name, "e1")

			r.upgrade()
			r.awaitWait("retriable")
			wait := r.blockedKeys()[0].Wait
			require.Equal(t, []any{"e1", "OrderCreated", "k1", 1}, []any{wait.EventID, wait.EventType, wait.Key, wait.Behind})
			require.Positive(t, wait.Attempts)
			require.WithinDuration(t, time.Now(), wait.Since, time.Hour)
			require.Regexp(t, `waiting +behind event "e1"`, r.ok("trace", "e3"))
			r.finds("inbox.waiting", "--inbox")
			r.requireReportsFullyRead()

			require.NoError(t, old.Cmd.Process.Signal(syscall.SIGHUP))
			r.awaitWait("paused")
			r.requireReportsFullyRead()
			require.Zero(t, old.stop())

			r.startService("consume", r.brokers, r.name)
			r.awaitEffects(want)
			r.await("the wait to end", func() bool { return len(r.blockedKeys()) == 0 })
		})
	})
}

// requireReportsFullyRead checks that the checkout knows every field of the group's wait reports.
func (r *rig) requireReportsFullyRead() {
	const prefix = "postrider waiting="
	offsets, err := r.admin.FetchOffsets(r.t.Context(), r.name)
	require.NoError(r.t, err)
	reports := 0
	for _, o := range offsets.Sorted() {
		if stored, ok := strings.CutPrefix(o.Metadata, prefix); ok {
			report, _ := offsetmeta.Decode(o.Metadata)
			require.JSONEq(r.t, stored, strings.TrimPrefix(report.Encode(), prefix))
			reports++
		}
	}
	require.Positive(r.t, reports)
}
