package e2e

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func awaitStarted(p *process) {
	p.r.await("the relay to start", func() bool { status, _ := p.get("/readyz?started"); return status == http.StatusOK })
}

func TestRollout_SortsNoLargeTableForItsSample(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.exec("CREATE TABLE box (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), payload text, created_at timestamptz DEFAULT now(), sent_at timestamptz); " +
		"CREATE INDEX ON box (created_at, id) WHERE sent_at IS NULL")
	r.useSettings("outbox.preset=none outbox.table=box outbox.order_by=created_at outbox.columns.id=id outbox.columns.payload=payload outbox.columns.created_at=created_at outbox.columns.sent_at=sent_at")
	logAfter := func(statement string) string {
		r.exec(statement)
		relay := r.start("run")
		awaitStarted(relay)
		require.Zero(t, relay.stop())
		return relay.stderr.String()
	}
	const leftOut = "no index has all of its rows"
	require.NotContains(t, logAfter("INSERT INTO box (sent_at) SELECT now() FROM generate_series(1, 10000)"), leftOut)
	require.Contains(t, logAfter("INSERT INTO box (sent_at) VALUES (now())"), leftOut)
	require.NotContains(t, logAfter("CREATE INDEX ON box (created_at)"), leftOut)
}

// The configuration names no topic in these tests, as by default.
func TestRollout_ChecksTheTopicsOfSentEvents(t *testing.T) {
	t.Parallel()
	broker := startACLBroker(t)
	write := func(r *rig, id, aggregateType string) {
		r.exec(fmt.Sprintf("INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload) VALUES ('%s', '%s', '%[1]s', 'T', '{}')", id, aggregateType))
	}
	drainAsSuperuser := func(r *rig, topic string) {
		r.ok("run", "--until-drained", "--set=kafka.bootstrap.servers="+broker.open, "--set=kafka.security.protocol=PLAINTEXT", "--set=topic="+topic)
	}
	for _, mode := range []string{"relay.claim=lanes", "relay.claim=single", "outbox.order_by=id", "log-only"} {
		run := func(name string, f func(*testing.T, *rig)) {
			broker.run(t, name+"/"+mode, func(t *testing.T, r *rig, _ kafkaUser) {
				r.useSettings(mode + " topic=${aggregate_type} relay.lanes=2")
				f(t, r)
			})
		}
		for _, acl := range []string{"event topic", "writing events"} {
			run("waits for "+acl, func(t *testing.T, r *rig) {
				publish := func(id string) {
					write(r, id, r.name)
					r.await(id, func() bool { return len(r.published()[id]) == 1 })
				}
				old := r.start("run")
				publish("before")
				r.await("its mark", func() bool { return len(r.listedIDs("SENT")) == 1 })
				user := r.newKafkaUser("second")
				user.allow(acl, false)
				next := r.start("run")
				next.requireHeldBack("startup check fails.*recently sent.*kafka-acls.sh")
				publish("during")
				user.allow(acl, true)
				awaitStarted(next)
				require.Zero(t, old.stop())
				publish("after")
			})
		}
		run("passes a retired topic", func(_ *testing.T, r *rig) {
			r.createTopic(r.name+"_retired", 1, nil)
			write(r, "e1", r.name)
			write(r, "e2", r.name+"_retired")
			drainAsSuperuser(r, "${aggregate_type}")
			awaitStarted(r.start("run"))
		})
		run("passes renamed topics", func(_ *testing.T, r *rig) {
			r.createTopic(r.name+"_former", 1, nil)
			write(r, "e1", r.name)
			drainAsSuperuser(r, "${aggregate_type}_former")
			awaitStarted(r.start("run"))
		})
		run("passes a deleted topic", func(t *testing.T, r *rig) {
			write(r, "e1", r.name)
			r.drainLog()
			_, err := r.admin.DeleteTopic(t.Context(), r.name)
			require.NoError(t, err)
			awaitStarted(r.start("run"))
		})
		run("passes an unsent event", func(_ *testing.T, r *rig) {
			write(r, "e1", "mistyped")
			awaitStarted(r.start("run"))
		})
	}
}
