package e2e

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

func TestChangedTable_ReusedIDOfAnUnmarkedRowKeepsOrder(t *testing.T) {
	t.Parallel()
	for mode, always := range map[string][]string{"lanes": {onPostgres}, "single": nil, "rows": nil} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			eachDatabase(t, always, func(t *testing.T, r *rig) {
				r.ownTable()
				r.useClaim(mode)
				want := r.insert(10, 2)
				r.sabotageMarks("SENT")
				p := r.start("run")
				p.awaitMetric("outbox_unmarked_events 3")
				r.awaitCount("status <> 'SENT'", 3)
				switch {
				case r.isPostgres():
					r.exec("TRUNCATE outbox_events RESTART IDENTITY")
				case r.server == onSQLite:
					r.exec("DELETE FROM outbox_events; DELETE FROM sqlite_sequence")
				default:
					r.exec("TRUNCATE outbox_events")
				}
				r.insertMore(want, 10, 2)
				r.awaitCount("status <> 'SENT'", 0)
				require.Equal(t, want, r.published())
			})
		})
	}
}

func TestChangedTable_DroppedPoliciesStallTheRelay(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for _, afterSend := range []string{"mark", "delete"} {
		t.Run(afterSend, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, onPostgres)
			r.ownTable()
			r.set("relay.after_send", afterSend)
			r.exec(`ALTER TABLE outbox_events ENABLE ROW LEVEL SECURITY; CREATE POLICY writes ON outbox_events USING (true);
				CREATE POLICY reads ON outbox_events FOR SELECT USING (true); GRANT ALL ON ALL TABLES IN SCHEMA public TO ` + r.unprivilegedUser())
			want := r.insert(2, 2)
			p := r.start("run")
			r.awaitCount("status <> 'SENT'", 0)
			r.exec("DROP POLICY writes ON outbox_events")
			r.insertMore(want, 4, 2)
			p.awaitMetric("outbox_unmarked_events 4")

			r.exec("DROP POLICY reads ON outbox_events")
			r.insertMore(want, 4, 2)
			p.awaitLog("row security does not let user.*CREATE POLICY")
			r.await("readiness to fail", func() bool {
				code, body := p.get("/readyz")
				return code == http.StatusServiceUnavailable && strings.Contains(body, "row security")
			})
			p.awaitMetric("outbox_unmarked_events 4")

			r.exec("CREATE POLICY writes ON outbox_events USING (true)")
			r.awaitCount("status <> 'SENT'", 0)
			require.Equal(t, want, r.published())
		})
	}
}

func TestChangedTable_ResendAfterARecoveryRun(t *testing.T) {
	t.Parallel()
	eachDatabase(t, nil, func(t *testing.T, r *rig) {
		r.ownTable()
		r.set("relay.session_timeout", "6s")
		r.insert(2, 1)
		r.sabotageMarks("SENT")
		p := r.start("run")
		p.awaitMetric("outbox_unmarked_events 1")
		p.Kill()
		r.exec("DELETE FROM broken")
		p = r.start("run", "--until-drained")
		p.awaitLog(`marked SENT from saved progress.*e2`)
		require.Zero(t, p.wait())

		r.exec("UPDATE outbox_events SET status = 'NEW' WHERE id = 2")
		r.ok("run", "--until-drained")
		require.Equal(t, []string{"e1", "e2", "e2"}, r.published()["k0"])
	})
}
