package e2e

import (
	"encoding/hex"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"

	"github.com/postrider/postrider/relay/internal/ops/verify"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

const (
	avroUUID       = `{"type":"string","logicalType":"uuid"}`
	bareUUID       = "00112233445566778899aabbccddeeff"
	hyphenatedUUID = "00112233-4455-6677-8899-aabbccddeeff"
)

// fakeRegistry configures an in-process registry, which has contexts, unlike the full tier's.
func (r *rig) fakeRegistry() *srfake.Registry {
	registry := srfake.New()
	r.t.Cleanup(registry.Close)
	r.set("schema_registry.url", registry.URL())
	return registry
}

// readWithJava returns what Apache Avro's generic reader makes of a framed value.
func readWithJava(t *testing.T, value []byte, schemas ...string) string {
	for _, tool := range []string{"javac", "mvn"} {
		_, err := exec.LookPath(tool)
		needRuntime(t, tool, err)
	}
	jars := t.TempDir()
	out, err := exec.Command("mvn", "-q", "-B", "-f", "testdata/avro-reader", "dependency:copy-dependencies", "-DoutputDirectory="+jars).CombinedOutput()
	require.NoError(t, err, "%s", out)
	java := exec.Command("java", "-cp", filepath.Join(jars, "*"), "testdata/avro-reader/ReadAvro.java", hex.EncodeToString(value[5:]))
	java.Args, java.Stderr = append(java.Args, schemas...), t.Output()
	out, err = java.Output()
	require.NoError(t, err)
	return string(out)
}

func TestAvro_JavaReadsWhatTheServiceWrote(t *testing.T) {
	tier.Full(t)
	r := newAvroRig(t)
	money := avroRecord("Money", `net:"int"`, `tax:"int"`)
	order := avroRecord("Order", `total:"Money"`, `weight:"float"`, `nanos:"double"`, `text:"string"`, "id:"+avroUUID,
		`list:{"type":"array","items":["null",`+avroUUID+"]}", `map:{"type":"map","values":`+avroUUID+"}",
		`fixed:{"type":"fixed","name":"ID","size":16,"logicalType":"uuid"}`, "omitted:"+avroUUID+`,"default":"`+bareUUID+`"`)
	registry := r.fakeRegistry()
	registry.SeedSchema("money", 1, 1, sr.Schema{Schema: avroRecord("Money", `tax:"int"`, `net:"int"`)})
	registry.SeedSchema(r.name+"-key", 1, 2, sr.Schema{Schema: `"string"`})
	registry.SeedSchema(":.shop:money", 1, 1, sr.Schema{Schema: money})
	registry.SeedSchema(":.shop:order", 1, 2, sr.Schema{Schema: order, References: []sr.SchemaReference{{Name: "Money", Subject: "money", Version: 1}}})
	r.set("record.key.format", "avro")
	r.set("record.value.subject", ":.shop:order")
	spell := strings.NewReplacer("$bare", bareUUID, "$BARE", strings.ToUpper(bareUUID), "$id", hyphenatedUUID, "$ID", strings.ToUpper(hyphenatedUUID)).Replace
	r.insertPayload("e1", []byte(spell(`{"total":{"net":50,"tax":1},"weight":25000001,"nanos":1767225600123456789,"text":"$bare",
		"id":"$bare","list":[null,"$BARE","$id","$ID"],"map":{"$bare":"$bare"},"fixed":"$bare"}`)))

	stdout, stderr, code := r.run("run", "--dry-run")
	require.Zero(t, code)
	require.Regexp(t, "weight.* is rounded", stdout+stderr)
	require.Regexp(t, "weight.* is rounded", r.drainLog())
	require.EqualValues(t, 1, r.verifyReport(0).Checked)
	require.JSONEq(t, spell(`{"total":{"net":50,"tax":1},"weight":25000000,"nanos":1767225600123456768,"text":"$bare",
		"id":"$id","list":[null,"$id","$id","$id"],"map":{"$bare":"$id"},"fixed":"$id","omitted":"$id"}`),
		readWithJava(t, r.records()[0].Value, money, order))
}

func TestUpgrade_CorrectsAvroValuesAndKeepsKeys(t *testing.T) {
	t.Parallel()
	const payload = `"` + bareUUID + `"`
	for name, c := range map[string]struct{ format, schema, want string }{
		"uuid":          {"avro", avroUUID, "\x48" + hyphenatedUUID},
		"bytes":         {"avro", `"bytes"`, bareUUID},
		"binary column": {"connect-avro", `"bytes"`, payload},
	} {
		t.Run(name, func(t *testing.T) {
			eachReleaseSince(t, "79f214bc", func(t *testing.T, rel *release) {
				rel.on(t, []string{onPostgres}, "", func(t *testing.T, r *rig) {
					registry := r.fakeRegistry()
					registry.SeedSchema(r.name+"-key", 1, 1, sr.Schema{Schema: c.schema})
					registry.SeedSchema(r.name+"-value", 1, 1, sr.Schema{Schema: c.schema})
					r.set("record.key.format", "avro")
					r.set("record.value.format", c.format)
					r.ownTable()
					publish := func(id string) (log string) {
						r.exec(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload)
							VALUES ($1, 'Order', $2, 'Paid', $3)`, id, bareUUID, []byte(payload))
						return r.drainLog()
					}
					publish("e1")
					r.upgrade()
					require.Contains(t, publish("e2"), "to other partitions")

					records := r.records()
					require.Len(t, records, 2)
					require.Equal(t, records[0].Key, records[1].Key)
					require.Equal(t, c.want, string(records[1].Value[5:]))
					require.EqualValues(t, 2, r.verifyReport(0).Checked)
					require.Equal(t, "identical", r.traceOf("e1").Record.State)
					require.Equal(t, "identical", r.traceOf("e2").Record.State)
					r.exec("UPDATE outbox_events SET payload = $1", []byte(strings.Replace(payload, "0", "f", 1)))
					require.Equal(t, verify.Totals{Altered: 2}, r.verifyReport(3).Totals)
				})
			})
		})
	}
}
