package e2e

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tier"
)

func TestRowSecurity(t *testing.T) {
	t.Parallel()
	const read = "FOR SELECT USING (true)"
	for name, c := range map[string]struct {
		policies                     []string
		hides, works, delete, always bool
	}{
		"no policy":         {hides: true, always: true},
		"select only":       {policies: []string{read}, always: true},
		"another role":      {policies: []string{"TO pg_monitor USING (true)"}, hides: true},
		"tenant is null":    {policies: []string{"USING (aggregate_id = current_setting('app.tenant', true))"}, hides: true},
		"tenant is unknown": {policies: []string{"USING (aggregate_id = current_setting('app.tenant'))"}, hides: true},
		"another user":      {policies: []string{"USING (current_user = 'app' AND id > 0)"}, hides: true},
		"restrictive":       {policies: []string{"USING (true)", "AS RESTRICTIVE USING (aggregate_id = 'k1')"}, hides: true},
		"check on status":   {policies: []string{"USING (true) WITH CHECK (status = 'NEW')"}},
		"updates some rows": {policies: []string{read, "FOR UPDATE USING (aggregate_id = 'k1')"}},
		"no delete":         {policies: []string{read, "FOR UPDATE USING (true)"}, delete: true},
		"by user":           {policies: []string{"USING (current_user LIKE 'e2e%' OR aggregate_id = 'x')"}, works: true},
		"matches every row": {policies: []string{"USING (aggregate_type = 'Order')"}, works: true, always: true},
		"updates new rows":  {policies: []string{read, "FOR UPDATE USING (status <> 'SENT') WITH CHECK (true)"}, works: true},
	} {
		t.Run(name, func(t *testing.T) {
			if !c.always {
				tier.Full(t)
			}
			t.Parallel()
			r := newRig(t, onPostgres)
			r.ownTable()
			want := r.insert(3, 2)
			r.exec("ALTER TABLE outbox_events ENABLE ROW LEVEL SECURITY; GRANT ALL ON ALL TABLES IN SCHEMA public TO " + r.unprivilegedUser())
			for i, policy := range c.policies {
				r.exec(fmt.Sprintf("CREATE POLICY p%d ON outbox_events %s", i, policy))
			}
			if c.delete {
				r.set("relay.after_send", "delete")
			}
			_, _, code := r.run("status")
			require.Equal(t, c.hides, code != 0, "status fails exactly when it cannot see every row")
			if !c.works {
				r.followAdvice(r.refusedStart(), "row security")
			}
			r.drainLog()
			require.Equal(t, want, r.published())
			require.Zero(t, r.count("status <> 'SENT'"))
		})
	}
}
