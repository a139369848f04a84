package e2e

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
	"github.com/postrider/postrider/relay/internal/tests/testdb"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// allowInDatabase grants or withdraws a privilege, such as "SELECT ON t", or another kind of access.
func (r *rig) allowInDatabase(what, account string, allowed bool) {
	pick := func(yes, no string) string { return map[bool]string{true: yes, false: no}[allowed] }
	switch postgres := r.isPostgres(); {
	case what == "password" && postgres:
		r.exec("ALTER ROLE " + account + " PASSWORD " + pick("'pw'", "'other'"))
	case what == "password":
		r.exec("ALTER USER " + account + " IDENTIFIED BY " + pick("'pw'", "'other'"))
	case (what == "login" || what == "replication") && postgres:
		r.exec("ALTER ROLE " + account + pick(" ", " no") + what)
	case what == "login":
		r.exec("ALTER USER " + account + " ACCOUNT " + pick("UNLOCK", "LOCK"))
	case what == "replication":
		r.allowInDatabase("REPLICATION CLIENT, REPLICATION SLAVE ON *.*", account, allowed)
	default:
		r.exec(pick("GRANT ", "REVOKE ") + what + pick(" TO ", " FROM ") + account)
	}
}

// endRelaySessions ends the sessions of the unprivileged user.
func (r *rig) endRelaySessions() {
	if r.isPostgres() {
		r.exec("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = $1", r.name)
		return
	}
	for _, id := range r.column("SELECT id FROM " + testdb.Processlist + " WHERE user = '" + r.name + "'") {
		_, _ = r.db.Exec("KILL " + id) // It may have ended already.
	}
}

// requireWaitsOut checks that the relay reports a refusal, outlasts it quietly, and logs its recovery.
func (w *watchedRelay) requireWaitsOut(refusal string, restore func()) {
	t := w.r.t
	t.Helper()
	reported := regexp.MustCompile("(?i)" + refusal)
	w.r.await("the report", func() bool {
		w.want.add(w.r.insert(1, 1))
		_, status := w.get("/api/v1/status")
		return reported.MatchString(status)
	})
	before := len(w.stderr.String())
	require.Never(t, w.isOver, 6*time.Second, 100*time.Millisecond, "the relay has exited")
	require.Less(t, strings.Count(w.stderr.String()[before:], "\n"), 40, "log lines while waiting")
	before = len(w.stderr.String())
	restore()
	w.requirePublishes()
	recovered := regexp.MustCompile("access restored|publishing again|reading events again|relaying")
	w.r.await("the recovery to show", func() bool {
		ready, _ := w.get("/readyz?started")
		return ready == http.StatusOK && recovered.MatchString(w.stderr.String()[before:])
	})
	require.Zero(t, w.stop())
}

func TestLostAccess_ToTheDatabase(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	for mode, kinds := range map[string][]string{
		"relay.claim=lanes":  {"password", "SELECT ON outbox_events"},
		"relay.claim=single": {"password", "login", "UPDATE (status) ON outbox_events"},
		"log-only":           {"password", "replication", "SELECT, INSERT, UPDATE, DELETE ON outbox_events_parked", "SELECT, INSERT, UPDATE ON outbox_events_parked_state"},
	} {
		for _, what := range kinds {
			t.Run(mode+"/"+what, func(t *testing.T) {
				onlyOn(t, []string{onPostgres, onMySQL}, func(t *testing.T, r *rig) {
					r.useSettings(mode)
					account := r.useRelayRole(mode == "log-only")
					w := r.startPublishing()
					if mode != "log-only" {
						r.awaitCount("status <> 'SENT'", 0) // At-least-once delivery would repeat the others.
					}
					r.allowInDatabase(what, account, false)
					if r.endRelaySessions(); mode == "relay.claim=single" {
						w.awaitLog("lock lost")
					}
					if what == "password" {
						require.Equal(t, 7, r.start("run").wait(), "a first start")
					}
					w.requireWaitsOut("denied|authentication failed|not permitted|locked|lacks|GRANT", func() { r.allowInDatabase(what, account, true) })
				})
			})
		}
	}
}

// MySQL hides a table from a user without privileges on it, which must not pass for a dropped one.
func TestLostAccess_ToTheCompanionTable(t *testing.T) {
	tier.Full(t)
	onlyOn(t, []string{onMySQL, onPostgres}, func(_ *testing.T, r *rig) {
		const companion = "SELECT, INSERT, UPDATE, DELETE ON outbox_events_postrider"
		r.createMisrouted("companion")
		r.set("relay.claim", "single")
		account := r.unprivilegedUser()
		r.grant("SELECT, UPDATE", "outbox_events", account)
		r.allowInDatabase(companion, account, true)
		w := r.startPublishing()
		r.awaitCount("sent_at IS NULL", 0)
		r.allowInDatabase(companion, account, false)
		r.endRelaySessions()
		w.awaitLog("lock lost")
		w.requireWaitsOut("GRANT", func() { r.allowInDatabase(companion, account, true) })
	})
}

func TestLostAccess_ToKafka(t *testing.T) {
	t.Parallel()
	broker := startACLBroker(t)
	const refusal = "authoriz|authentication"
	for mode, kinds := range map[string][]string{
		"relay.claim=lanes":  {"group", "transactional ids", "event topic", "control topic", "every ACL", "password"},
		"relay.claim=single": {"every ACL", "password"},
		"log-only":           {"group", "event topic", "control topic", "every ACL", "password"},
	} {
		for _, what := range kinds {
			broker.run(t, mode+"/"+what, func(t *testing.T, r *rig, user kafkaUser) {
				r.useSettings(mode)
				w := r.startPublishing()
				if user.allow(what, false); what == "group" {
					first := r.start("run")
					first.requireHeldBack(refusal)
					require.Equal(t, 7, first.wait(), "a first start")
				} else if what == "password" {
					time.Sleep(kafkatest.SASLSession) // Open connections work until they must log in again.
				}
				w.requireWaitsOut(refusal, func() { user.allow(what, true) })
			})
		}
	}
	broker.run(t, "during a takeover", func(t *testing.T, r *rig, user kafkaUser) {
		r.set("relay.claim", "single")
		w := r.startPublishing()
		next := r.start("run", "--set=relay.claim=lanes")
		r.await("the start", func() bool { status, _ := next.get("/readyz?started"); return status == http.StatusOK })
		user.allow("every ACL", false)
		require.Zero(t, w.stop())
		w.process = next
		w.requireWaitsOut(refusal, func() { user.allow("every ACL", true) })
	})
	broker.run(t, "doctor notes what source resume needs", func(t *testing.T, r *rig, user kafkaUser) {
		const note = "source resume needs Read"
		notes := func() string { report, _, _ := r.diagnose(); return fmt.Sprint(report.Notes) }
		require.NotContains(t, notes(), note, "when polling")
		r.useLogOnly()
		r.startPublishing()
		require.Contains(t, notes(), note)
		user.allow("reading events", true)
		require.NotContains(t, notes(), note)
	})
}
