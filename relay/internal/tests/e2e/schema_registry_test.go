package e2e

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/linkedin/goavro/v2"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// guardedRegistry puts TLS and a password before the test registry. It answers only while up is set.
type guardedRegistry struct {
	*sr.Client // bypasses the guard
	up         atomic.Bool
}

func (r *rig) useRegistry() *guardedRegistry {
	target, err := url.Parse(address(r.t, "registry"))
	require.NoError(r.t, err)
	g := new(guardedRegistry)
	g.Client, err = sr.NewClient(sr.URLs(target.String()))
	require.NoError(r.t, err)
	proxy := httputil.NewSingleHostReverseProxy(target)
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		switch user, password, _ := req.BasicAuth(); {
		case !g.up.Load():
			w.WriteHeader(http.StatusServiceUnavailable)
		case user != "relay" || password != "hunter2":
			w.WriteHeader(http.StatusUnauthorized)
		default:
			req.Header.Del("Authorization")
			proxy.ServeHTTP(w, req)
		}
	}))
	r.t.Cleanup(server.Close)
	ca := filepath.Join(r.dir, "ca.pem")
	require.NoError(r.t, os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600))
	for key, value := range map[string]string{"url": server.URL, "user": "relay", "password": "hunter2", "ca_file": ca} {
		r.set("schema_registry."+key, value)
	}
	return g
}

func (r *rig) insertPayload(id string, payload []byte) {
	r.exec(fmt.Sprintf("INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload) VALUES ('%s', 'Order', '%[1]s', 'Paid', %s)",
		id, r.forServer("$1|?", "")), payload)
}

func TestSchemaRegistryFramesPayloadsAndOutlastsAnOutage(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	const fits, framed = `{"n":1,"note":"é"}`, "\x00\x00\x00\x00\x07\x02"
	schemas := map[string]sr.Schema{
		"avro":        {Schema: `{"type":"record","name":"Order","fields":[{"name":"n","type":"long"},{"name":"note","type":["null","string"],"default":null}]}`},
		"json-schema": {Type: sr.TypeJSON, Schema: `{"$schema":"http://json-schema.org/draft-07/schema#","type":"object","properties":{"n":{"type":"integer"}}}`},
	}
	for name, c := range map[string]struct{ server, format, afterSend string }{
		"avro": {onPostgres, "avro", "mark"}, "json schema": {onSQLite, "json-schema", "mark"}, "log-only": {onMySQL, "avro", "leave"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, c.server)
			registry := r.useRegistry()
			id, err := registry.RegisterSchema(t.Context(), r.name+"-value", schemas[c.format], -1, -1)
			require.NoError(t, err)
			r.set("record.value.format", c.format)
			r.ok("schema", "apply", "--payload=bytes") // A framed payload is no text.
			if c.afterSend == "leave" {
				r.set("relay.source", "tail")
				r.set("relay.after_send", "leave")
				r.ok("run", "--until-drained")
				r.table += "_parked"
			}
			r.insertPayload("fits", []byte(fits))
			r.insertPayload("framed", []byte(framed))
			r.insertPayload("unfit", []byte(`{"n":"secret"}`))

			relay := r.start("run")
			relay.awaitLog("SCHEMA_REGISTRY_UNAVAILABLE|schema registry")
			require.Zero(t, r.count("retry_count > 0 OR status IN ('FAILED', 'DEAD')"))
			registry.up.Store(true)
			r.awaitCount(`status = 'DEAD' AND retry_count = 1 AND last_error LIKE '%fit schema%n%' AND last_error NOT LIKE '%secret%'`, 1)
			r.await("both records", func() bool { return len(r.records()) == 2 })
			require.Zero(t, relay.stop())
			r.run("run", "--until-drained") // moves the log position past the batch that parked an event

			values := map[string][]byte{}
			for _, record := range r.records() {
				values[header(record, "event_id")] = record.Value
			}
			require.Equal(t, framed, string(values["framed"]))
			require.Equal(t, []byte{0, byte(id >> 24), byte(id >> 16), byte(id >> 8), byte(id)}, values["fits"][:5])
			document := values["fits"][5:]
			if c.format == "avro" {
				codec, err := goavro.NewCodecForStandardJSONFull(schemas["avro"].Schema)
				require.NoError(t, err)
				native, _, err := codec.NativeFromBinary(document)
				require.NoError(t, err)
				document, err = codec.TextualFromNative(nil, native)
				require.NoError(t, err)
			}
			require.JSONEq(t, fits, string(document))
			require.Contains(t, r.ok("verify"), "2 checked, 0 missing, 0 duplicated, 0 altered")
		})
	}
}
