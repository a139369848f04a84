package e2e

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// killAtLock kills a command while it waits for the rows that a query has locked. Its statement never takes effect.
func (r *rig) killAtLock(query string, args ...string) {
	r.t.Helper()
	const waiting = "FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'"
	lock := r.holdTransaction(query)
	p := r.start(args...)
	r.await("the command to wait", func() bool { return len(r.column("SELECT pid "+waiting)) > 0 })
	p.Kill()
	r.exec("SELECT pg_terminate_backend(pid) " + waiting)
	r.await("its session to end", func() bool { return len(r.column("SELECT pid "+waiting)) == 0 })
	require.NoError(r.t, lock.Rollback())
}

func TestErase_FinishesAfterItWasKilled(t *testing.T) {
	tier.Wide(t)
	t.Parallel()
	r := newRig(t, onPostgres)
	r.ownTable()
	r.insert(6, 2)
	r.drainLog()
	r.backdate("SENT", "event_id IN ('e1', 'e2')")
	dir := filepath.Join(r.dir, "archive")
	require.Equal(t, 2, r.pruned("--yes", "--set=retention.sent=1d", "--set=retention.mode=archive", "--set=retention.archive_dir="+dir))

	r.killAtLock("SELECT 1 FROM outbox_events WHERE event_id = 'e5' FOR UPDATE",
		"events", "erase", "--key", "k1", "--archive", dir, "--reason", "test", "--yes")
	r.erase(0, "k1", "--archive", dir)
	r.ok("archive", "restore", dir)
	require.Equal(t, []string{"e2", "e4", "e6"}, r.column("SELECT event_id FROM outbox_events ORDER BY id"))
}

func TestInboxDrop_RepeatsNoEventAfterItWasKilled(t *testing.T) {
	tier.Wide(t)
	t.Parallel()
	r := newRig(t, onPostgres)
	r.ownTable()
	r.written = 1 // The consumer would reject e1.
	want := r.insert(4, 2)
	r.drainLog()
	c := r.consumeFrom(r)
	r.awaitEffects(want)
	c.stop()

	drop := []string{"inbox", "drop", "--group", r.name, "--yes"}
	r.killAtLock("SELECT 1 FROM inbox_watermarks FOR UPDATE", drop...)
	require.Empty(t, r.column("SELECT event_id FROM inbox_events"))
	r.exec("DROP TABLE effects")
	want = r.insert(2, 2)
	r.drainLog()
	c = r.consumeFrom(r)
	r.awaitEffects(want)
	c.stop()

	r.killAtLock("SELECT 1 FROM inbox_events FOR UPDATE", drop...)
	r.ok(drop...)
	require.Empty(t, r.column("SELECT consumer_group FROM inbox_events UNION SELECT consumer_group FROM inbox_watermarks"))
}
