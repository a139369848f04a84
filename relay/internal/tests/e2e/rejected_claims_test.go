package e2e

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func (r *rig) useClaim(mode string) {
	r.set("relay.claim", mode)
	if mode != "lanes" {
		r.set("relay.delivery", "at-least-once")
	}
}

func TestRejectedClaims_BlockOnlyTheirKeys(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres, onSQLite}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.useClaim("rows")
		want := r.insert(1, 1)
		r.insertMore(want, 49, 5)
		r.exec("UPDATE outbox_events SET aggregate_id = 'k2' WHERE id = 1") // ahead of the rejected e2
		want["k0"], want["k2"] = want["k0"][1:], append([]string{"e1"}, want["k2"]...)
		r.sabotageMarks("SENDING")
		if r.server == onSQLite {
			r.exec(`CREATE TRIGGER undo BEFORE UPDATE ON outbox_events WHEN OLD.id = 5 AND EXISTS (SELECT 1 FROM broken)
				BEGIN SELECT RAISE(ROLLBACK, 'undone'); END`)
		}
		p := r.start("run")
		p.awaitLog(`row cannot be claimed.*"event_id":"e2".*frozen`)
		// Two keys wait on each database. A claim that is silently undone does not hold its event back.
		r.awaitCount("status <> 'SENT'", 20)
		p.awaitMetric("outbox_unmarked_events 2")
		r.insertMore(want, 50, 5)
		r.awaitCount("status <> 'SENT'", 40)
		require.Equal(t, []string{"e1"}, r.published()["k2"])

		r.exec("DELETE FROM broken")
		r.awaitCount("status <> 'SENT'", 0)
		p.awaitMetric("outbox_unmarked_events 0")
		require.Equal(t, want, r.published())
	})
}

func TestRejectedClaims_LockedRowKeepsItsPlace(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onMySQL}, func(t *testing.T, r *rig) {
		if r.server == onSQLite {
			t.Skip("SQLite has no row locks")
		}
		r.ownTable()
		r.useClaim("rows")
		want := r.insert(10, 2)
		tx, err := r.db.Begin()
		require.NoError(t, err)
		defer tx.Rollback()
		_, err = tx.Exec("SELECT id FROM outbox_events WHERE id = 1 FOR UPDATE")
		require.NoError(t, err)

		_, stderr, code := r.run("run", "--until-drained", "--set", "relay.shutdown_timeout=5s")
		require.Equal(t, 5, code)
		require.Regexp(t, `not drained: .*event \\?"e1.*locked`, stderr)
		require.Equal(t, map[string][]string{"k0": want["k0"]}, r.published())

		require.NoError(t, tx.Rollback())
		r.ok("run", "--until-drained")
		require.Equal(t, want, r.published())
	})
}
