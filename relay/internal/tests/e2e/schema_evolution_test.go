package e2e

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"

	"github.com/postrider/postrider/relay/internal/ops/verify"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

func newAvroRig(t *testing.T) *rig {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.set("relay.lanes", "2")
	r.set("record.value.format", "avro")
	return r
}

func TestNewSchemaVersions_MoveNoKeysAndStopNoEvents(t *testing.T) {
	r := newAvroRig(t)
	r.set("record.key.format", "avro")
	registry := r.anyRegistry()
	for version, fields := range [][]string{{`n:"int"`}, {`n:"long"`, `added:"int","default":1`}, {`added:"int","default":1`}} {
		r.register(registry, r.name+"-key", sr.Schema{Schema: fmt.Sprintf(`{"type":"string","revision":%d}`, version)})
		r.register(registry, r.name+"-value", sr.Schema{Schema: avroRecord("Order", fields...)})
		r.insert(3, 3)
		r.drainLog()
	}
	require.Len(t, r.published(), 3, "different keys")
	r.set("record.key.version", "3")
	r.insert(3, 3)
	r.drainLog()
	require.Len(t, r.published(), 6, "different keys")
	require.EqualValues(t, 12, r.verifyReport(0).Checked)

	r.exec(`UPDATE outbox_events SET payload = '{"n": 99}' WHERE event_id = 'e1'`)
	require.Equal(t, verify.Totals{Altered: 1}, r.verifyReport(3).Totals, "a record under an old version is still compared")
	require.Equal(t, []string{"value"}, r.traceOf("e1").Record.Differences)
	require.Equal(t, "identical", r.traceOf("e2").Record.State)
}

func TestVerify_FindsAnEventPublishedAsAnotherAvroType(t *testing.T) {
	r := newAvroRig(t)
	schema := "[" + avroRecord("OrderPaid", `n:"int"`) + "," + avroRecord("OrderCreated", `n:"int"`) + "]"
	frame, err := new(sr.ConfluentHeader).AppendEncode(nil, r.register(r.anyRegistry(), r.name+"-value", sr.Schema{Schema: schema}), nil)
	require.NoError(t, err)
	r.insert(3, 1)
	r.exec("UPDATE outbox_events SET status = 'SENT'")
	producer := r.kafkaClient()
	defer producer.Close()
	for i, value := range []string{string(frame) + "\x02\x02", string(frame) + "\x00\x04", `{"n": 3}`} {
		record := &kgo.Record{Topic: r.name, Key: []byte("k0"), Value: []byte(value)}
		for name, value := range map[string]string{"event_id": fmt.Sprint("e", i+1), "event_type": "OrderCreated",
			"aggregate_type": "Order", "aggregate_id": "k0", "content-type": "application/json"} {
			record.Headers = append(record.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
		}
		require.NoError(t, producer.ProduceSync(t.Context(), record).FirstErr())
	}
	var details []string
	for _, finding := range r.verifyReport(3).Altered {
		details = append(details, finding.EventID+" "+finding.Detail)
	}
	slices.Sort(details)
	require.Len(t, details, 2)
	require.Regexp(t, "^e2 .*published as OrderPaid instead of OrderCreated", details[0])
	require.Regexp(t, "^e3 .*no schema id", details[1])
}

func TestVerify_ComparesConvertedRecordsAfterAKeyRotation(t *testing.T) {
	tier.Full(t)
	for _, format := range []string{"avro", "connect-avro", "json", "json-with-schema"} {
		t.Run(format, func(t *testing.T) {
			r := newAvroRig(t)
			if registry := r.anyRegistry(); format == "avro" {
				r.register(registry, r.name+"-value", sr.Schema{Schema: avroRecord("Order", `n:["long","string"]`)})
			}
			r.set("record.value.format", format)
			r.ok("keys", "create", "keys.json")
			r.set("protect.encryption_key_file", "keys.json")
			r.set("protect.rules", `[{event_type: "*", encrypt: [$.n]}]`)
			r.insert(2, 1)
			r.drainLog()
			r.ok("keys", "promote", "keys.json", regexp.MustCompile(`\d{4,}`).FindString(r.ok("keys", "add", "keys.json")))
			require.EqualValues(t, 2, r.verifyReport(0).Checked)
			r.exec(`UPDATE outbox_events SET payload = '{"n": 9}' WHERE event_id = 'e1'`)
			require.Equal(t, verify.Totals{Altered: 1}, r.verifyReport(3).Totals)
		})
	}
}

func TestRegistry_DoctorChecksItAndTheRelayFollowsItsPassword(t *testing.T) {
	r := newAvroRig(t)
	var password atomic.Value
	registry := srfake.New()
	t.Cleanup(registry.Close)
	registry.Intercept(func(w http.ResponseWriter, req *http.Request) bool {
		_, given, _ := req.BasicAuth()
		denied := given != password.Load()
		if denied {
			w.WriteHeader(http.StatusUnauthorized)
		}
		return denied
	})
	file := filepath.Join(r.dir, "password")
	require.NoError(t, os.WriteFile(file, []byte("first\n"), 0o600))
	r.set("schema_registry.url", registry.URL())
	r.set("schema_registry.user", "relay")
	r.set("schema_registry.password_file", file)

	require.Regexp(t, `(?s)registry.connection.*HTTP 401`, r.refusal(3, "doctor"))
	password.Store("first")
	require.Regexp(t, `(?s)registry.subject.*-value" is not registered`, r.refusal(3, "doctor"))
	registry.SeedSchema(r.name+"-value", 1, 1, sr.Schema{Schema: avroRecord("Order", `n:"int"`)})
	findings, _, _ := r.run("doctor")
	require.NotContains(t, findings, "registry.")

	relay := r.start("run")
	r.insert(1, 1)
	r.awaitCount("status = 'SENT'", 1)
	password.Store("second")
	registry.SeedSchema(r.name+"-value", 2, 2, sr.Schema{Schema: avroRecord("Order", `m:"int"`)})
	r.insertPayload("newer", []byte(`{"m":1}`))
	relay.awaitLog("HTTP 401")
	require.NoError(t, os.WriteFile(file, []byte("second\n"), 0o600))
	r.awaitCount("status = 'SENT' AND retry_count = 0", 2)

	registry.Close()
	require.Contains(t, r.refusal(6, "doctor"), "registry.connection")
	require.Contains(t, r.refusal(6, "verify"), "schema_registry.url")
}
