package e2e

import (
	"fmt"
	"net/http"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// sabotageMarks adds triggers that defeat the change of e2, e3 and e4 to status (or their deletion, for ""), each in
// another way: by an error, before the change and after it. They act while the table "broken" has a row.
func (r *rig) sabotageMarks(status string) {
	r.exec("CREATE TABLE broken (n INT PRIMARY KEY)")
	r.exec("INSERT INTO broken VALUES (1)")
	op, when := "DELETE", "EXISTS (SELECT 1 FROM broken)"
	if status != "" {
		op, when = "UPDATE", when+" AND NEW.status = '"+status+"'"
	}
	restore := "UPDATE outbox_events SET status = OLD.status WHERE id = OLD.id"
	for i, id := range []string{"e2", "e3", "e4"} {
		when, timing := when+" AND OLD.event_id = '"+id+"'", "BEFORE"
		if status == "" {
			i = min(i, 1)
		}
		if i == 2 && (r.isPostgres() || r.server == onSQLite) {
			timing = "AFTER"
		}
		trigger := fmt.Sprintf("CREATE TRIGGER sabotage_%s %s %s ON outbox_events FOR EACH ROW", id, timing, op)
		switch {
		case r.isPostgres():
			r.exec(fmt.Sprintf(`CREATE FUNCTION %[1]s() RETURNS trigger LANGUAGE plpgsql AS
				$$ BEGIN IF %[2]s THEN %[3]s; END IF; RETURN coalesce(NEW, OLD); END $$; %[4]s EXECUTE FUNCTION %[1]s()`,
				id, when, []string{"RAISE 'frozen'", "RETURN NULL", restore}[i], trigger))
		case r.server == onSQLite:
			r.exec(fmt.Sprintf("%s WHEN %s BEGIN %s; END", trigger, when, []string{"SELECT RAISE(ABORT, 'frozen')", "SELECT RAISE(IGNORE)", restore}[i]))
		default:
			if status == "" {
				i = 0
			}
			r.exec(fmt.Sprintf("%s IF %s THEN %s; END IF", trigger, when,
				[]string{"SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'frozen'", "SET NEW.status = OLD.status", "SET NEW.event_type = REPEAT('x', 70000)"}[i]))
		}
	}
}

// insertMore is insert, adding to the ids of earlier calls.
func (r *rig) insertMore(want map[string][]string, n, keys int) {
	for key, ids := range r.insert(n, keys) {
		want[key] = append(want[key], ids...)
	}
}

func TestRejectedMarks_AreRetriedWithoutResending(t *testing.T) {
	t.Parallel()
	for _, mode := range []struct {
		claim, delivery, afterSend string
		always                     []string
	}{
		{"lanes", "exactly-once", "mark", []string{onPostgres}},
		{"lanes", "exactly-once", "delete", nil},
		{"lanes", "at-least-once", "mark", nil},
		{"single", "at-least-once", "mark", []string{onSQLite}},
		{"rows", "at-least-once", "mark", []string{onMySQL}},
		{"rows", "at-least-once", "delete", nil},
	} {
		t.Run(mode.claim+"_"+mode.delivery+"_"+mode.afterSend, func(t *testing.T) {
			t.Parallel()
			eachDatabase(t, mode.always, func(t *testing.T, r *rig) {
				r.ownTable()
				r.set("relay.claim", mode.claim)
				r.set("relay.delivery", mode.delivery)
				r.set("relay.after_send", mode.afterSend)
				r.set("relay.session_timeout", "6s")
				p := r.start("run")
				want := r.insert(1, 5)
				r.awaitCount("status <> 'SENT'", 0)

				r.sabotageMarks(map[string]string{"mark": "SENT"}[mode.afterSend])
				carryOn := func() {
					r.insertMore(want, 300, 5)
					r.awaitCount("status <> 'SENT'", 3)
					p.awaitMetric("outbox_unmarked_events 3")
				}
				carryOn()
				p.awaitLog(`row cannot be marked.*"event_id":"e2".*frozen`)
				code, _ := p.get("/readyz")
				require.Equal(t, http.StatusOK, code)
				listen := "http.listen=" + p.awaitLog(`"http":"(?:http://)?([\d.:]+)`)[1]
				require.Contains(t, r.ok("status", "--set", listen), `event "e3" (row 3)`)
				require.Regexp(t, `"unmarked_events": ?3`, r.ok("status", "-o", "json", "--set", listen))

				switch mode.claim {
				case "lanes":
					require.Zero(t, p.stop())
					require.Regexp(t, `cannot be marked \(oldest: row 2\)`, r.ok("status"))
					p = r.start("run")
					carryOn()
					if mode.delivery == "exactly-once" {
						p.Kill()
						p = r.start("run")
					}
				case "rows":
					r.exec("UPDATE outbox_events SET updated_at = '2020-01-01 00:00:00', next_retry_at = '2020-01-01 00:00:00' WHERE status = 'SENDING'")
				}
				carryOn()

				r.exec("DELETE FROM broken")
				r.awaitCount("status <> 'SENT'", 0)
				p.awaitMetric("outbox_unmarked_events 0")
				require.Equal(t, want, r.published())

				if mode.afterSend == "mark" && !r.isPostgres() { // PostgreSQL finds such rows by its slow sweep
					r.exec("UPDATE outbox_events SET status = 'NEW' WHERE event_id = 'e2'")
					r.awaitCount("status <> 'SENT'", 0)
					want["k2"] = append(want["k2"], "e2")
					require.Equal(t, want, r.published(), "an operator can still resend")
				}
			})
		})
	}
}

func TestRejectedMarks_LockedRowsHoldUpNothing(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres}, func(t *testing.T, r *rig) {
		if r.server == onSQLite {
			t.Skip("SQLite has no row locks")
		}
		r.ownTable()
		r.set("relay.batch", "200")
		r.set("relay.lanes", "1") // more transactions with progress records than the flow has transactional ids
		want := r.insert(3000, 50)
		tx, err := r.db.Begin()
		require.NoError(t, err)
		defer tx.Rollback()
		locked := 0
		for id := 1; id < 3000 && (r.isPostgres() || locked < 2); id += 400 { // each costs MySQL five seconds
			_, err = tx.Exec(fmt.Sprintf("SELECT id FROM outbox_events WHERE id = %d FOR UPDATE", id))
			require.NoError(t, err)
			locked++
		}
		p := r.start("run")
		r.awaitCount("status <> 'SENT'", locked)
		p.awaitLog(`"event_id":"e1".*locked by another session`)
		require.NoError(t, tx.Rollback())
		r.awaitCount("status <> 'SENT'", 0)
		require.Equal(t, want, r.published())
	})
}

func TestRejectedMarks_FailUntilDrainedAndSurviveADowngrade(t *testing.T) {
	t.Parallel()
	eachDatabase(t, nil, func(t *testing.T, r *rig) {
		r.ownTable()
		want := r.insert(21, 21)
		r.exec("UPDATE outbox_events SET event_type = event_id WHERE id > 2")
		r.exec("UPDATE outbox_events SET status = 'SENT' WHERE id = 1")
		delete(want, "k1")
		r.exec("CREATE UNIQUE INDEX one_per_status ON outbox_events (event_type, status)")
		for range 2 {
			_, stderr, code := r.run("run", "--until-drained", "--set", "relay.shutdown_timeout=5s")
			require.Equal(t, 5, code)
			require.Regexp(t, `not drained: cannot mark event \\?"e2`, stderr)
			require.Equal(t, 1, r.count("status <> 'SENT'"))
		}
		r.exec("DELETE FROM outbox_events WHERE id = 1")
		require.Zero(t, r.startBinary(lastRelease.binary, "run", "--until-drained").wait())
		require.Zero(t, r.count("status <> 'SENT'"))
		require.Equal(t, want, r.published())
	})
}

func TestRejectedMarks_OfDeadEventsBlockOnlyTheirKeys(t *testing.T) {
	t.Parallel()
	eachDatabase(t, nil, func(t *testing.T, r *rig) {
		r.ownTable()
		r.insert(10, 5)
		r.exec("UPDATE outbox_events SET topic = 'not a topic' WHERE id IN (2, 3, 4)")
		r.sabotageMarks("DEAD")
		p := r.start("run")
		p.awaitMetric("outbox_unmarked_events 3")
		r.awaitCount("status = 'SENT'", 4)
		r.exec("DELETE FROM broken")
		r.awaitCount("status = 'DEAD'", 3)
		require.Equal(t, map[string][]string{"k1": {"e1", "e6"}, "k0": {"e5", "e10"}}, r.published())
	})
}

func TestRejectedMarks_AccessWithdrawnWhileRunning(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	r := newRig(t, onPostgres)
	r.ownTable()
	r.exec(fmt.Sprintf("CREATE ROLE %[1]s LOGIN PASSWORD 'test'; GRANT ALL ON ALL TABLES IN SCHEMA public TO %[1]s; GRANT ALL ON ALL SEQUENCES IN SCHEMA public TO %[1]s", r.name))
	t.Cleanup(func() { r.exec(fmt.Sprintf("DROP OWNED BY %[1]s; DROP ROLE %[1]s", r.name)) })
	u, err := url.Parse(r.url)
	require.NoError(t, err)
	u.User = url.UserPassword(r.name, "test")
	r.set("database.url", u.String())
	p := r.start("run")
	want := r.insert(1, 3)
	for _, fault := range [][2]string{
		{"ALTER TABLE outbox_events ENABLE ROW LEVEL SECURITY; CREATE POLICY readers ON outbox_events FOR SELECT USING (true)",
			"ALTER TABLE outbox_events DISABLE ROW LEVEL SECURITY"},
		{"REVOKE UPDATE ON outbox_events FROM " + r.name, "GRANT UPDATE ON outbox_events TO " + r.name},
	} {
		r.awaitCount("status <> 'SENT'", 0)
		r.exec(fault[0])
		r.insertMore(want, 200, 3)
		p.awaitMetric("outbox_unmarked_events 200")
		r.exec(fault[1])
		p.awaitMetric("outbox_unmarked_events 0")
	}
	require.Zero(t, r.count("status <> 'SENT'"))
	require.Equal(t, want, r.published())
}
