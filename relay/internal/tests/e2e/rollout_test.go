package e2e

import (
	"fmt"
	"net/http"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// watchedRelay is a running relay, and the events that its outbox has been given.
type watchedRelay struct {
	*process
	want idHistory
}

// startPublishing returns once a new relay has published.
func (r *rig) startPublishing() *watchedRelay {
	w := &watchedRelay{r.start("run"), idHistory{}}
	w.requirePublishes()
	return w
}

// requirePublishes writes events, and waits until the topic has all events once and in order.
func (w *watchedRelay) requirePublishes() {
	w.r.t.Helper()
	w.want.add(w.r.insert(8, 8))
	w.r.await("the events", func() bool {
		require.False(w.r.t, w.isOver(), "the relay has exited")
		return reflect.DeepEqual(map[string][]string(w.want), w.r.published())
	})
}

// replaceWith ends a rolling update.
func (w *watchedRelay) replaceWith(next *process) {
	w.r.t.Helper()
	awaitStarted(next)
	require.Zero(w.r.t, w.stop())
	w.process = next
	w.requirePublishes()
}

func (p *process) isOver() bool {
	select {
	case <-p.Done:
		return true
	default:
		return false
	}
}

// requireHeldBack probes a relay until it has logged why it cannot start, and some more.
func (p *process) requireHeldBack(reason string) {
	t := p.r.t
	t.Helper()
	address, logged, more := p.awaitLog(`"http":"(127\.0\.0\.1:\d+)`)[1], regexp.MustCompile(reason), 20
	p.r.await("the reason", func() bool {
		if resp, err := http.Get("http://" + address + "/readyz?started"); err == nil {
			resp.Body.Close()
			require.NotEqual(t, http.StatusOK, resp.StatusCode, "the old relay would be stopped")
		}
		if logged.MatchString(p.stderr.String()) {
			more--
		}
		return more == 0 || p.isOver()
	})
	require.Regexp(t, logged, p.stderr.String())
}

// useSettings takes KEY=VALUE pairs, and the word log-only.
func (r *rig) useSettings(settings string) {
	for setting := range strings.FieldsSeq(settings) {
		if key, value, ok := strings.Cut(setting, "="); ok {
			r.set(key, strings.ReplaceAll(value, "NAME", r.name))
		} else {
			r.useLogOnly()
		}
	}
}

// useRelayRole creates the tables, and a user with the shipped grants and those that the manual adds for log-only mode.
func (r *rig) useRelayRole(logOnly bool) (account string) {
	r.ownTable()
	file := "grants/mysql.sql"
	if r.isPostgres() {
		file = "grants/postgres.sql"
	}
	if logOnly {
		r.drainLog() // The owner creates the publication.
	}
	account = r.unprivilegedUser()
	r.exec(strings.NewReplacer("postrider_relay", account, "shop", r.name).Replace(deployFile(r.t, file)))
	if logOnly {
		r.grant("SELECT, INSERT, UPDATE, DELETE", "outbox_events_parked", account)
		r.grant("SELECT, INSERT, UPDATE", "outbox_events_parked_state", account)
		r.allowInDatabase("replication", account, true)
	}
	return account
}

func TestRollout_AGoodOneCompletes(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ before, after string }{
		"same settings":          {},
		"single":                 {before: "relay.claim=single"},
		"lanes to single":        {after: "relay.claim=single"},
		"single to lanes":        {"relay.claim=single", "relay.claim=lanes"},
		"rows to lanes":          {"relay.claim=rows", "relay.claim=lanes"},
		"at-least-once":          {after: "relay.delivery=at-least-once"},
		"another name":           {after: "outbox.name=NAME.console"}, // The rig deletes that control topic too.
		"a topic yet to come":    {after: "relay.retry.dead_letter_topic=NAME.dead"},
		"tailing that must poll": {before: "relay.source=tail"},
		"log-only":               {before: "log-only"},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "single to lanes" && name != "log-only" {
				tier.Full(t)
			}
			onlyOn(t, []string{onPostgres, onMySQL}, func(_ *testing.T, r *rig) {
				r.useSettings(c.before)
				r.useRelayRole(name == "log-only")
				old := r.startPublishing()
				r.useSettings(c.after)
				old.replaceWith(r.start("run"))
			})
		})
	}
}

func TestRollout_BadSettingsLeaveTheOldRelay(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ before, after, reason string }{
		"lane count":             {"relay.lanes=4", "relay.lanes=8", "the two must match"},
		"claim and lane count":   {"relay.lanes=4 relay.claim=single", "relay.lanes=8 relay.claim=lanes", "the two must match"},
		"name and replicas":      {"", "outbox.name=NAME.console relay.create_topics.partitions=1 relay.create_topics.replication_factor=9", "cannot be created"},
		"log-only, another name": {"log-only", "outbox.name=NAME.console", "no checkpoint"},
		"leaving log-only":       {"log-only", "relay.after_send=mark relay.snapshot=", "mode apply"},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "lane count" {
				tier.Full(t)
			}
			onlyOn(t, []string{onPostgres, onMySQL}, func(_ *testing.T, r *rig) {
				r.ownTable()
				r.useSettings(c.before)
				old := r.startPublishing()
				r.useSettings(c.after)
				r.start("run").requireHeldBack(c.reason)
				old.requirePublishes()
			})
		})
	}
}

func TestRollout_ARelayOnACopyNeverStarts(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	r := newPair(t, onPostgres)
	r.useHosts(r.a.Host)
	r.ownTable()
	old := r.startPublishing()
	r.promote()
	r.useHosts(r.b.Host)
	r.start("run").requireHeldBack("is a copy")
	require.False(t, old.isOver())
}

func TestRollout_WaitsForADatabasePrivilege(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	for _, privilege := range []string{"replication", "UPDATE ON outbox_events_parked", "UPDATE (status) ON outbox_events"} {
		t.Run(privilege, func(t *testing.T) {
			onlyOn(t, []string{onPostgres, onMySQL}, func(_ *testing.T, r *rig) {
				logOnly := !strings.HasSuffix(privilege, "outbox_events")
				if logOnly {
					r.useLogOnly()
				}
				account := r.useRelayRole(logOnly)
				old := &watchedRelay{r.start("run", "--set=database.url="+r.url), idHistory{}}
				old.requirePublishes()
				r.allowInDatabase(privilege, account, false)
				next := r.start("run")
				next.requireHeldBack("GRANT|ALTER ROLE")
				old.requirePublishes()
				if r.allowInDatabase(privilege, account, true); privilege != "replication" {
					require.Equal(r.t, 7, next.wait())
					next = r.start("run")
				}
				old.replaceWith(next)
			})
		})
	}
}

func TestRollout_OfAList(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	a, b, broken := newRig(t, onPostgres), newRig(t, onPostgres), newRig(t, onPostgres)
	a.ownTable()
	b.ownTable()
	list := func(more string) { b.listOutboxes(a.entry(), b.entry(more), broken.entry()) }
	list("relay.lanes: 4")
	old := b.startPublishing()
	for mistake, reason := range map[string]string{"relay.lanes: 8": "the two must match", "outbox.table: nothing": "nothing"} {
		list(mistake)
		next := b.start("run")
		next.requireHeldBack(reason)
		b.await("the probe to name the entry", func() bool {
			status, body := next.get("/readyz?started")
			require.NotEqual(t, http.StatusOK, status)
			return strings.Contains(body, "started failed: outbox "+b.name)
		})
		require.Zero(t, next.stop())
	}
	list("relay.lanes: 4")
	old.replaceWith(b.start("run"))
}

func TestRollout_WaitsForAnACL(t *testing.T) {
	t.Parallel()
	broker := startACLBroker(t)
	for _, c := range []struct{ from, to, acl string }{
		{"lanes", "lanes", "event topic"}, {"lanes", "lanes", "writing events"}, {"single", "single", "event topic"},
		{"single", "lanes", "group"}, {"single", "lanes", "control topic"}, {"single", "lanes", "transactional ids"},
	} {
		broker.run(t, fmt.Sprint(c.from, " to ", c.to, ", ", c.acl), func(_ *testing.T, r *rig, _ kafkaUser) {
			r.set("relay.claim", c.from)
			old := r.startPublishing()
			r.set("relay.claim", c.to)
			user := r.newKafkaUser("second")
			user.allow(c.acl, false)
			next := r.start("run")
			next.requireHeldBack("startup check fails.*kafka-acls.sh")
			old.requirePublishes()
			user.allow(c.acl, true)
			old.replaceWith(next)
		})
	}
	broker.run(t, "a denied relay takes no lanes", func(t *testing.T, r *rig, _ kafkaUser) {
		r.useSettings("relay.min_active=2 relay.lanes=4")
		old := r.startPublishing()
		user := r.newKafkaUser("second")
		user.allow("writing events", false)
		next := r.start("run")
		next.awaitLog("standing by|lanes assigned")
		old.requirePublishes()
		require.NotContains(t, next.stderr.String(), "lanes assigned")
		user.allow("writing events", true)
		next.awaitMetric("outbox_lanes_owned 2")
	})
	broker.run(t, "single needs only its event topic", func(_ *testing.T, r *rig, user kafkaUser) {
		user.allow("every ACL", false)
		user.allow("writing events", true)
		r.set("relay.claim", "single")
		r.startPublishing().replaceWith(r.start("run"))
	})
	broker.run(t, "a denied topic does not stop the others", func(_ *testing.T, r *rig, _ kafkaUser) {
		r.set("relay.retry.dead_letter_topic", "denied")
		r.startPublishing()
	})
}
