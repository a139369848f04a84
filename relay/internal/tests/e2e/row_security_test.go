package e2e

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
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
		"needs a receipt":   {policies: []string{"USING (true) WITH CHECK (status <> 'SENT' OR kafka_offset IS NOT NULL)"}, works: true, always: true},
		"needs an error":    {policies: []string{"USING (true) WITH CHECK (status IN ('NEW', 'SENT') OR last_error IS NOT NULL)"}, works: true},
		"needs an attempt":  {policies: []string{"USING (status <> 'FAILED' OR retry_count > 0 AND next_retry_at IS NOT NULL)"}, works: true},
		"limits the topic":  {policies: []string{"USING (true) WITH CHECK (status <> 'SENT' OR kafka_topic LIKE 'e2e%')"}, works: true},
		"forbids a receipt": {policies: []string{"USING (true) WITH CHECK (kafka_offset IS NULL)"}},
		"forbids any topic": {policies: []string{"USING (true) WITH CHECK (status = 'NEW' AND kafka_topic IS NULL)"}},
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

func TestRowSecurity_DoesNotHideAColumnThatCannotBeWritten(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.ownTable()
	r.exec(`ALTER TABLE outbox_events DROP kafka_offset, ADD kafka_offset bigint GENERATED ALWAYS AS (0) STORED, ENABLE ROW LEVEL SECURITY;
		CREATE POLICY p ON outbox_events USING (true); GRANT ALL ON ALL TABLES IN SCHEMA public TO ` + r.unprivilegedUser())
	report, _, _ := r.run("doctor", "--set=http.listen=off")
	require.Contains(t, report, "kafka_offset")
}

func TestRowSecurity_HiddenHistory(t *testing.T) {
	t.Parallel()
	const recent = " > now() - interval '7 days'"
	for name, c := range map[string]struct {
		table, policy, old string // old is the status of a row from years ago
		works, always      bool
	}{
		"by status":              {"article", "status <> 'SENT' OR sent_at" + recent, "SENT", true, true},
		"by status, no index":    {"own", "status <> 'SENT' OR sent_at" + recent, "SENT", true, false},
		"by status, mapped":      {"mapped", "status <> 'SENT' OR sent_at" + recent, "SENT", true, false},
		"by sent time":           {"own", "sent_at IS NULL OR sent_at" + recent, "SENT", true, false},
		"by sent time, mapped":   {"sent time", "sent_at IS NULL OR sent_at" + recent, "SENT", true, true},
		"by age":                 {"article", "created_at" + recent, "SENT", true, false},
		"by age, mapped":         {"mapped", "created_at" + recent, "SENT", true, false},
		"old event":              {"article", "created_at" + recent, "NEW", false, true},
		"old event, no index":    {"own", "created_at" + recent, "NEW", false, false},
		"old event, mapped":      {"mapped", "created_at" + recent, "NEW", false, false},
		"old dead event":         {"own", "status NOT IN ('SENT', 'DEAD') OR updated_at" + recent, "DEAD", false, false},
		"old event sent again":   {"article", "sent_at IS NULL OR sent_at" + recent, "NEW", false, false},
		"old event of a tenant":  {"own", "(status <> 'SENT' OR sent_at" + recent + ") AND aggregate_id = 'k0'", "NEW", false, false},
		"policy serves an index": {"article", "id > 1", "NEW", false, false},
	} {
		t.Run(name, func(t *testing.T) {
			if !c.always {
				tier.Full(t)
			}
			t.Parallel()
			r := newRig(t, onPostgres)
			if c.table == "own" {
				r.ownTable()
			} else {
				r.articleTable()
				r.exec("ALTER TABLE outbox_events ADD updated_at timestamp")
			}
			switch c.table {
			case "sent time":
				r.set("outbox.columns.status", "-")
				r.set("outbox.columns.sent_at", "sent_at")
				r.ok("schema", "apply")
			case "mapped":
				r.set("outbox.order_by", "id")
				r.ok("schema", "apply")
			}
			r.insert(1, 2)
			r.backdate(c.old, "TRUE")
			want := r.insert(2, 1)
			r.exec("ALTER TABLE outbox_events ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON outbox_events USING (" + c.policy + ")")
			r.exec("GRANT ALL ON ALL TABLES IN SCHEMA public TO " + r.unprivilegedUser())
			if !c.works {
				require.Contains(t, r.refusedStart(), "row security")
				return
			}
			r.ok("status")
			r.drainLog()
			require.Equal(t, want, r.published())
		})
	}
}

func TestRowSecurity_CheckThatATriggerSatisfies(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	r := newRig(t, onPostgres)
	r.ownTable()
	want := r.insert(2, 1)
	r.exec(`ALTER TABLE outbox_events ADD sent_by text, ENABLE ROW LEVEL SECURITY;
		CREATE FUNCTION sign() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN NEW.sent_by = current_user; RETURN NEW; END$$;
		CREATE TRIGGER sign BEFORE UPDATE ON outbox_events FOR EACH ROW EXECUTE FUNCTION sign();
		CREATE POLICY p ON outbox_events USING (true) WITH CHECK (sent_by IS NOT NULL);
		GRANT ALL ON ALL TABLES IN SCHEMA public TO ` + r.unprivilegedUser())
	r.drainLog()
	require.Equal(t, want, r.published())
}
