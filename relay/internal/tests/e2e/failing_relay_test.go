package e2e

import (
	"io"
	"net"
	"net/url"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"

	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

const (
	offeringLanes = "offering its lanes"
	// pastTheOffer is longer than a failing relay takes to hand its lanes over.
	pastTheOffer = 45 * time.Second
)

// ownFault configures the relays that start next. spare exempts those that start after it, and begin makes the others fail.
type ownFault func(r *rig) (spare, begin func())

func losesRegistry(r *rig) (spare, begin func()) {
	proxy := r.proxyRegistry()
	return func() { r.proxyRegistry() }, proxy.Down
}

func (r *rig) proxyRegistry() *tcpProxy {
	registry := srfake.New()
	r.t.Cleanup(registry.Close)
	registry.SeedSchema(r.name+"-value", 1, 1, sr.Schema{Schema: `{"type":"record","name":"Order","fields":[{"name":"n","type":"long"}]}`})
	u, err := url.Parse(registry.URL())
	require.NoError(r.t, err)
	proxy := r.newTCPProxy(u.Host, func(client, server net.Conn) { io.Copy(client, server) })
	r.set("schema_registry.url", "http://"+proxy.Addr)
	r.set("record.value.format", "avro")
	return proxy
}

func losesPrivilege(privilege string) ownFault {
	return func(r *rig) (spare, begin func()) {
		account := r.unprivilegedUser()
		grants, err := os.ReadFile(r.forDatabase("../../../../deploy/grants/*.sql"))
		require.NoError(r.t, err)
		for _, grant := range regexp.MustCompile(`(?m)^GRANT [^;]+`).FindAllString(string(grants), -1) {
			r.exec(strings.NewReplacer("postrider_relay", account, "shop", r.name).Replace(grant))
		}
		return func() { r.set("database.url", r.url) }, func() { r.exec("REVOKE " + privilege + " ON outbox_events FROM " + account) }
	}
}

// losesWrite uses a fake cluster, because the shared broker has no ACLs.
func losesWrite(r *rig) (spare, begin func()) {
	cluster := kafkatest.Cluster(r.t, kfake.SeedTopics(3, r.name), kfake.EnableSASL(), kfake.EnableACLs(),
		kfake.Superuser("PLAIN", "new", "pw"), kfake.User("PLAIN", "old", "pw"))
	r.brokers = cluster.ListenAddrs()[0]
	admin := kadm.NewClient(r.kafkaClient(kgo.SASL(plain.Auth{User: "new", Pass: "pw"}.AsMechanism())))
	r.t.Cleanup(admin.Close)
	create := func(acls *kadm.ACLBuilder) {
		_, err := admin.CreateACLs(r.t.Context(), acls.ResourcePatternType(kadm.ACLPatternLiteral))
		require.NoError(r.t, err)
	}
	create(kadm.NewACLs().Allow("User:old").AllowHosts("*").Topics("*").Groups("*").TransactionalIDs("*").Clusters().Operations(kadm.OpAll))
	for key, value := range map[string]string{"bootstrap.servers": r.brokers, "security.protocol": "SASL_PLAINTEXT",
		"sasl.mechanism": "PLAIN", "sasl.username": "old", "sasl.password": "pw"} {
		r.set("kafka."+key, value)
	}
	return func() { r.set("kafka.sasl.username", "new") },
		func() { create(kadm.NewACLs().Deny("User:old").DenyHosts("*").Topics(r.name).Operations(kadm.OpWrite)) }
}

// startOwner starts a relay, and waits until it has all lanes.
func (r *rig) startOwner() *process {
	r.set("relay.name", "first")
	p := r.start("run")
	p.awaitLog("lanes assigned")
	return p
}

func requireHandover(t *testing.T, server, mode string, fault ownFault) {
	r := newRig(t, server)
	switch mode {
	case "log-only":
		r.useLogOnly()
	case "tailing":
		r.set("relay.source", "tail")
	case "at-least-once":
		r.set("relay.delivery", mode)
	}
	r.ownTable()
	spare, begin := fault(r)
	first := r.startOwner()
	if mode == "log-only" {
		first.awaitLog(readingLog)
	}
	spare()
	second := r.startStandby("second")
	begin()
	want := r.insert(100, 40)
	r.awaitWithin(90*time.Second, "the handover", func() bool { return strings.Contains(second.stderr.String(), "lanes assigned") })
	if mode == "log-only" {
		second.awaitMetric("outbox_publish_success_total 100")
	} else {
		r.awaitCount("status = 'SENT'", 100)
	}
	require.Contains(t, first.stderr.String(), offeringLanes)
	if r.brokers == address(t, "kafka") { // The rig cannot log in to the other cluster.
		require.Equal(t, want, r.published())
	}
}

func TestFailingRelay_HandsItsLanesToAStandby(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for _, c := range []struct {
		lost, server, mode string
		fault              ownFault
	}{
		{"registry", onPostgres, "tailing", losesRegistry},
		{"SELECT", onPostgres, "polling", losesPrivilege("ALL")},
		{"UPDATE", onPostgres, "at-least-once", losesPrivilege("UPDATE")},
		{"UPDATE", onMySQL, "polling", losesPrivilege("UPDATE (status)")},
		{"Write", onSQLite, "polling", losesWrite},
		{"Write", onSQLite, "at-least-once", losesWrite},
		{"Write", onPostgres, "log-only", losesWrite},
		{"registry", onMySQL, "log-only", losesRegistry},
	} {
		t.Run(c.lost+" "+c.mode, func(t *testing.T) {
			t.Parallel()
			requireHandover(t, c.server, c.mode, c.fault)
		})
	}
}

func TestFailingRelay_GivesUpATakeover(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	r := newRig(t, onPostgres)
	r.ownTable()
	first := r.startOwner()
	spare, begin := losesPrivilege("ALL")(r)
	second := r.startStandby("second")
	begin()
	require.Zero(t, first.stop())
	second.awaitLog("cannot take over lanes")
	spare()
	r.start("run")
	r.publishMore(map[string][]string{}, 100)
}

func TestFailingRelay_HandsItsShareOfAListedOutboxToAnotherOwner(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	r := newRig(t, onPostgres)
	r.ownTable()
	r.listOutboxes(r.entry("relay.min_active: 2"))
	spare, begin := losesRegistry(r)
	r.startOwner()
	spare()
	r.start("run").awaitLog("lanes assigned")
	begin()
	want := map[string][]string{}
	r.publishMore(want, 100)
	require.Equal(t, want, r.published())
}

func TestFailingRelay_LanesMoveOnceIfAllFail(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	registry := r.proxyRegistry()
	first, second := r.startOwner(), r.startStandby("second")
	registry.Down()
	want := r.insert(100, 40)
	second.awaitLog(offeringLanes)
	time.Sleep(15 * time.Second) // It asks twice in this time.
	registry.Up()
	r.publishMore(want, 10)
	second.awaitLog("no longer offering")
	require.Equal(t, 1, strings.Count(first.stderr.String(), "lanes assigned"))
	require.Equal(t, want, r.published())
}

func TestFailingRelay_KeepsItsLanesIfAMoveCannotHelp(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	// Each returns a function that starts the trouble.
	for name, prepare := range map[string]func(r *rig) func(){
		"bad events": func(r *rig) func() {
			r.limitRecords("10000")
			r.exec("ALTER TABLE outbox_events ADD CHECK (aggregate_id <> 'k0' OR status <> 'SENT')")
			return func() {
				r.insert(2, 1)
				r.insertOversized("large")
				r.exec(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload, topic)
					VALUES ('a', 'Order', 'a', 'Created', '{}', $1)`, r.name+".missing")
			}
		},
		"the database is down": func(r *rig) func() { return r.proxyDatabase().Down },
		"Kafka is down": func(r *rig) func() {
			proxy := r.proxyKafka()
			return func() { proxy.Down(); r.insert(10, 10) }
		},
		"a new owner would repeat events": func(r *rig) func() {
			cluster := kafkatest.Cluster(r.t, kfake.SeedTopics(1, r.name))
			r.set("kafka.bootstrap.servers", cluster.ListenAddrs()[0])
			r.set("relay.delivery", "at-least-once")
			return func() {
				cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Topic: r.name, Err: kerr.NotEnoughReplicasAfterAppend, Count: -1})
				r.insert(1, 10)
				time.Sleep(3 * time.Second) // The next events then fail behind the unanswered one.
				r.insert(9, 10)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, onPostgres)
			r.ownTable()
			begin := prepare(r)
			first, second := r.startOwner(), r.startStandby("second")
			begin()
			time.Sleep(pastTheOffer)
			require.NotContains(t, first.stderr.String(), offeringLanes)
			require.NotContains(t, second.stderr.String(), "lanes assigned")
		})
	}
}

func TestUntilDrained_NamesWhatRemainsWithOtherRelays(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for name, want := range map[string]string{
		"idle":     "nothing is left to send",
		"stalled":  "events remain with other relays (first): 100",
		"log-only": "any unread log remains with other relays (first)",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, onPostgres)
			if name == "log-only" {
				r.useLogOnly()
			}
			r.ownTable()
			r.set("relay.session_timeout", "1m") // The owner then keeps its lanes for two minutes.
			spare, begin := losesRegistry(r)
			if first := r.startOwner(); name == "log-only" {
				first.awaitLog(readingLog)
			}
			if begin(); name != "idle" {
				r.insert(100, 40)
			}
			spare()
			r.set("relay.name", "second")
			require.Contains(t, r.drainLog(), `"because":"`+want)
		})
	}
}
