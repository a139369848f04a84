package e2e

import (
	"context"
	"crypto/tls"
	"encoding/pem"
	"net"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// limitClient puts a quota on a client id that only this test's relay uses.
func (r *rig) limitClient(quota string, value float64) {
	alter := func(remove bool) {
		results, err := r.admin.AlterClientQuotas(context.Background(), []kadm.AlterClientQuotaEntry{{
			Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: &r.name}},
			Ops:    []kadm.AlterClientQuotaOp{{Key: quota, Value: value, Remove: remove}},
		}})
		require.NoError(r.t, err)
		require.NoError(r.t, results[0].Err)
	}
	alter(false)
	r.t.Cleanup(func() { alter(true) })
	r.set("kafka.client.id", r.name)
}

func TestQuotaIsReportedAndCausesNoRewrites(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		quota  string
		value  float64
		events int
		full   bool
	}{
		"byte rate":       {"producer_byte_rate", 100_000, 4000, true},
		"one batch":       {"producer_byte_rate", 4000, 40, false},
		"small byte rate": {"producer_byte_rate", 10_000, 600, true},
		"request time":    {"request_percentage", 0.01, 3000, true},
	} {
		t.Run(name, func(t *testing.T) {
			if c.full {
				tier.Full(t)
			}
			t.Parallel()
			r := newRig(t, onSQLite)
			r.limitClient(c.quota, c.value)
			r.ownTable()
			want := r.insert(c.events, 50)
			r.exec("UPDATE outbox_events SET payload = ?", `"`+strings.Repeat("x", 1000)+`"`)
			p := r.start("run")
			r.awaitCount("status = 'SENT'", c.events)
			p.awaitLog("throttled by a Kafka quota")
			p.awaitMetric(`outbox_kafka_throttle_seconds_total .*[1-9].*`)
			require.Equal(t, want, r.published())
			require.NotContains(t, p.stderr.String(), "BROKER_UNREACHABLE")

			ends, err := r.admin.ListEndOffsets(t.Context(), r.name)
			require.NoError(t, err)
			offsets := 0
			ends.Each(func(o kadm.ListedOffset) { offsets += int(o.Offset) })
			require.Less(t, offsets, c.events*13/10, "offsets used by records and transaction markers")
		})
	}
}

// distantListener delays everything that a server sends.
type distantListener struct {
	net.Listener
	roundTrip time.Duration
}

func (l distantListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return distantConn{conn, l.roundTrip}, err
}

type distantConn struct {
	net.Conn
	roundTrip time.Duration
}

func (c distantConn) Write(b []byte) (int, error) {
	time.Sleep(c.roundTrip)
	return c.Conn.Write(b)
}

// The broker is in-process, since the test server has no TLS listener.
func TestDistantKafkaWithTLSAndSCRAM(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	web := httptest.NewTLSServer(nil) // for its certificate
	web.Close()
	for _, delivery := range []string{"exactly-once", "at-least-once"} {
		t.Run(delivery, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, onSQLite)
			cluster, err := kfake.NewCluster(kfake.NumBrokers(3), kfake.SeedTopics(3, r.name, "points.dead"),
				kfake.EnableSASL(), kfake.Superuser("SCRAM-SHA-512", "app", "secret"),
				kfake.TLS(&tls.Config{Certificates: slices.Clone(web.TLS.Certificates)}),
				kfake.ListenFn(func(network, address string) (net.Listener, error) {
					l, err := (&net.ListenConfig{}).Listen(t.Context(), network, address)
					return distantListener{l, 250 * time.Millisecond}, err
				}))
			require.NoError(t, err)
			t.Cleanup(cluster.Close)
			r.set("relay.delivery", delivery)
			r.set("kafka.bootstrap.servers", cluster.ListenAddrs()[0])
			r.set("kafka.security.protocol", "SASL_SSL")
			r.set("kafka.sasl.mechanism", "SCRAM-SHA-512")
			r.set("kafka.sasl.username", "app")
			r.set("kafka.sasl.password", "secret")
			r.set("kafka.ssl.truststore.certificates", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: web.Certificate().Raw})))
			r.ownTable()
			r.insert(2000, 50)
			p := r.start("run", "--set", "relay.name=faraway")
			r.awaitCount("status = 'SENT'", 2000)
			require.Contains(t, r.ok("status"), "faraway", "the owner of the lanes")
			r.ok("deadletters", "list", "--group", "points")
			require.Zero(t, p.stop())
			require.NotContains(t, p.stderr.String(), "BROKER_UNREACHABLE")

			r.insert(100, 50)
			r.ok("run", "--until-drained")
			require.Equal(t, 2100, r.count("status = 'SENT'"))
		})
	}
}
