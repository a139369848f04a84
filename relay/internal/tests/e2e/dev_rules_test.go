package e2e

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/testport"
)

const maskEmail = `[{event_type: "*", mask: [email]}]`

func (d *devRun) insertEmail(id string) {
	d.t.Helper()
	d.exec(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload)
		VALUES ('` + id + `', 'Order', 'k', 'T', '{"email":"ada@example.com"}')`)
}

func (d *devRun) payloads() (values []string) {
	d.t.Helper()
	d.awaitCount("status <> 'SENT'", 0)
	for _, record := range d.recordsIn("Order-events") {
		values = append(values, string(record.Value))
	}
	return values
}

func TestDev_DoesNotDropTheFieldRulesOfItsLastStart(t *testing.T) {
	t.Parallel()
	for name, args := range map[string][]string{"file": {"-c", "rules.yaml"}, "flag": {"--set", "protect.rules=" + maskEmail}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, onSQLite)
			r.saveFile("rules.yaml", "protect: {rules: "+maskEmail+"}")
			d := r.startDev(args...)
			d.interrupt()
			d.insertEmail("e1")
			require.Regexp(t, "had field rules(?s:.*)-c(?s:.*)delete .*had-field-rules", r.refusedDev(2))
			r.startDev("--no-relay").interrupt()
			r.refusedDev(6, "-c", r.saveFile("other.yaml", "topic: other"), "--database-url", "postgres://"+testport.Reserve(t).String()+"/shop")
			require.Contains(t, r.refusedDev(2, "--set", "log.level=info"), "had field rules")
			require.Equal(t, []string{`{"email":"***"}`}, r.startDev(args...).payloads())
		})
	}
}

func TestDev_StartsWithoutFieldRulesIfNoneAreForgotten(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		before, after string
		deleted       bool
	}{
		"the rules are removed from the file": {before: "protect: {rules: " + maskEmail + "}", after: "topic: Order-events"},
		"the marker is deleted":               {before: "protect: {rules: " + maskEmail + "}", deleted: true},
		"the file had no rules":               {before: "topic: other"},
		"the file had an empty list":          {before: "protect: {rules: []}"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, onSQLite)
			r.startDev("-c", r.saveFile("mine.yaml", c.before)).interrupt()
			if c.deleted {
				require.NoError(t, os.Remove(filepath.Join(r.dir, ".postrider/had-field-rules")))
			}
			if c.after != "" {
				r.startDev("-c", r.saveFile("mine.yaml", c.after)).interrupt()
			}
			d := r.startDev()
			d.insertEmail("e1")
			require.Equal(t, []string{`{"email":"ada@example.com"}`}, d.payloads())
		})
	}
}
