package services

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

const (
	tripKeys = checkout + "/payload/protect/testdata/keys.json"
	// tripLine is how the programs in testdata describe the values that each of them writes.
	tripLine = `茶 é😀"\<&>|99999999999999.99|9223372036854775807|1803873600123456|00fbff|true|true|hush-张伟|19.90`
)

var goTrip = built("trip", "command -v go", `go build -ldflags=-w -o "$OUT/trip" testdata/trip/main.go`)

// tripFormat is a relay's record settings, and the type of its payload column.
type tripFormat struct{ column, settings string }

// tripFormats returns every way in which the relay publishes JSON.
func tripFormats() (formats []tripFormat) {
	const debezium = `record.profile: debezium, record.headers.add: [{name: eventType, value: "${event_type}"}], `
	for _, envelope := range []string{"none", "json", "eventuate"} {
		for _, value := range []string{"raw", "json", "json-with-schema", "json-schema"} {
			formats = append(formats, tripFormat{"json", "record.envelope: " + envelope + ", record.value.format: " + value})
		}
	}
	return append(formats,
		tripFormat{"json", "record.profile: cloudevents-binary"},
		tripFormat{"json", "record.profile: cloudevents-binary, record.value.format: json-with-schema"},
		tripFormat{"json", "record.profile: cloudevents-structured"},
		tripFormat{"json", "record.profile: cloudevents-structured, record.content_type: application/vnd.trip+json"},
		tripFormat{"json", "record.profile: cloudevents-structured, record.value.format: json-schema"},
		tripFormat{"json", "record.headers.format: json, record.value.format: string"},
		tripFormat{"json", "record.headers.format: json-with-schema"},
		tripFormat{"json", "record.value.format: json, record.value.fields: [{name: aggregate, column: aggregate_type}]"},
		tripFormat{"jsonb", debezium + "record.value.format: json-with-schema, record.value.fields: [{name: aggregate, column: aggregate_type}]"},
		tripFormat{"json", debezium + "record.value.format: json, record.value.payload: expand"},
		tripFormat{"json", debezium + "record.value.format: json-with-schema, record.value.payload: expand-with-nulls"},
		tripFormat{"bytea", debezium + "record.value.format: json"},
		tripFormat{"bytea", "record.envelope: json, record.value.format: json-with-schema"},
	)
}

func TestRoundTrip_EachConsumerGetsWhatEachWriterWroteInEveryJSONFormat(t *testing.T) {
	tier.Wide(t)
	t.Parallel()
	w := newTrip(t)
	w.startReader("go", []string{goTrip(t)})
	w.startReader("python", []string{python(t), "testdata/python/trip.py"})
	w.startReader("spring", append(command(t, "spring", current), "--spring.profiles.active=trip", "--postrider.payload-columns=true"))
	written := []string{"go", "go-tombstone", "python", "python-tombstone", "spring", "spring-tombstone"}
	w.await("the writers", func() bool { return w.count("outbox_events") == len(written) })

	registry := srfake.New()
	t.Cleanup(registry.Close)
	registry.SeedSchema(w.name+"-value", 1, 1, sr.Schema{Type: sr.TypeJSON, Schema: `{"type":"object"}`})
	var outboxes []string
	want := map[string]string{}
	for i, format := range tripFormats() {
		table, payload := fmt.Sprint("format", i), "payload::"+format.column
		if format.column == "bytea" {
			payload = "convert_to(payload::text, 'UTF8')"
		}
		w.exec(fmt.Sprintf(`CREATE TABLE %[1]s (LIKE outbox_events INCLUDING ALL); ALTER TABLE %[1]s ALTER payload TYPE %s USING NULL;
			INSERT INTO %[1]s (event_id, aggregate_type, aggregate_id, event_type, payload)
			SELECT '%[1]s-' || aggregate_id, aggregate_type, aggregate_id, event_type, %[3]s FROM outbox_events`, table, format.column, payload))
		outboxes = append(outboxes, fmt.Sprintf("{outbox.name: %s-%s, outbox.table: %[2]s, %s}", w.name, table, format.settings))
		t.Cleanup(func() { _, _ = w.admin.DeleteTopics(context.Background(), w.name+"-"+table+".postrider") })
		for _, reader := range []string{"go", "python", "spring"} {
			for _, event := range written {
				want[reader+" "+table+"-"+event] = expectedLine(event, reader, format)
			}
		}
	}
	w.publish(registry.URL(), "Values", "outboxes: ["+strings.Join(outboxes, ", ")+"]")
	require.Equal(t, want, w.received(len(want)))
}

func expectedLine(event, reader string, format tripFormat) string {
	switch {
	case strings.HasSuffix(event, "tombstone"):
		return "tombstone"
	case !strings.Contains(format.settings, "expand") || event == "python":
		return tripLine
	}
	// As in Debezium, expanding rounds a number to a double. Python writes a Decimal as a string.
	return strings.Replace(tripLine, "99999999999999.99", map[bool]string{true: "9.999999999999998E13", false: "99999999999999.98"}[reader == "go"], 1)
}

func TestRoundTrip_TheManualsExamplesReadAvro(t *testing.T) {
	tier.Wide(t)
	t.Parallel()
	manual, err := os.ReadFile(checkout + "/docs/consume/payloads.md")
	require.NoError(t, err)
	for file, pattern := range map[string]string{"python/avro_reader.py": `(?s)avro = .*return record.value\n`, "spring/avro/AvroDecoder.java": `(?s)@Component.*`} {
		source, err := os.ReadFile("testdata/" + file)
		require.NoError(t, err)
		require.Contains(t, string(manual), "\n"+regexp.MustCompile(pattern).FindString(string(source))+"```")
	}
	for _, language := range []string{"python", "spring"} {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			url := os.Getenv("POSTRIDER_TEST_REGISTRY")
			if url == "" && language == "spring" {
				t.Skip("POSTRIDER_TEST_REGISTRY is not set, and Apicurio's client needs the real registry")
			} else if url == "" {
				fake := srfake.New()
				t.Cleanup(fake.Close)
				url = fake.URL()
			}
			w := newTrip(t)
			registry, err := sr.NewClient(sr.URLs(url))
			require.NoError(t, err)
			schema := `{"type":"record","name":"Paid","fields":[{"name":"cents","type":"long"},{"name":"card","type":"string"}]}`
			_, err = registry.RegisterSchema(t.Context(), w.name+"-value", sr.Schema{Schema: schema}, -1, -1)
			require.NoError(t, err)
			w.exec(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload)
				VALUES ('e1', 'Order', '1', 'Paid', '{"cents":9007199254740993,"card":"hush-张伟"}')`)
			if language == "python" {
				w.publish(url, "Paid", "outbox.name: "+w.name+", record.value.format: avro")
				w.startReader(language, []string{python(t), "testdata/python/avro_reader.py"}, "REGISTRY_URL="+url)
			} else {
				w.publish(url, "Other", "outbox.name: "+w.name+", record.value.format: avro")
				w.startReader(language, java(t, springShop("boot4-avro")(t)), "REGISTRY_URL="+strings.Replace(url, "ccompat/v6", "registry/v2", 1))
			}
			require.Equal(t, map[string]string{language + " e1": "9007199254740993|hush-张伟"}, w.received(1))
		})
	}
}

// trip is a world in which each language has a group of its own.
type trip struct {
	*world
	groups []string
}

func newTrip(t *testing.T) *trip {
	w := &trip{world: newWorld(t, "", "postgres")}
	w.create("--payload=json")
	w.exec("CREATE TABLE received (reader text, event_id text, line text)")
	return w
}

func (w *trip) startReader(language string, line []string, env ...string) {
	group := w.name + "-" + language
	w.t.Cleanup(func() {
		_, _ = w.admin.DeleteTopics(context.Background(), group+".dead", group+".replay")
		_, _ = w.admin.DeleteGroup(context.Background(), group)
	})
	w.language, w.groups = language, append(w.groups, group)
	w.launchLine(line, append(env, "CONSUMER_GROUP="+group, "POSTRIDER_KEYFILE="+tripKeys)...)
}

// publish runs a relay that encrypts the field card of one type, until nothing is left.
func (w *trip) publish(registry, encryptedType, settings string) {
	file := filepath.Join(w.t.TempDir(), "relay.yaml")
	require.NoError(w.t, os.WriteFile(file, fmt.Appendf(nil, `{database.url: %q, kafka: {bootstrap.servers: %q}, topic: %s, relay.lanes: 1,
		http.listen: "127.0.0.1:0", schema_registry.url: %q, protect.encryption_key_file: %s, protect.rules: [{event_type: %s, encrypt: [card]}], %s}`,
		w.url, w.brokers, w.name, registry, tripKeys, encryptedType, settings), 0o600))
	cmd := w.postriderCommand("run", "--until-drained", "-c", file)
	cmd.Env = []string{}
	out, err := cmd.CombinedOutput()
	require.NoError(w.t, err, "%s", out)
	require.NotContains(w.t, string(out), "DEAD")
}

// received waits for n lines, and returns them by reader and event. An id from a JSON header keeps its wrapping.
func (w *trip) received(n int) map[string]string {
	w.await("the consumers", func() bool { return w.count("received")+w.count("inbox_parked") >= n })
	for _, group := range w.groups {
		for _, letter := range w.records(group + ".dead") {
			w.t.Errorf("%s refused %s: %s", group, header(letter, "postrider_dead_event_id"), header(letter, "postrider_dead_reason"))
		}
	}
	rows, err := w.db.Query(`SELECT reader || ' ' || coalesce(substring(event_id FROM 'format[\w-]+'), event_id), line FROM received`)
	require.NoError(w.t, err)
	defer rows.Close()
	lines := map[string]string{}
	for rows.Next() {
		var name, line string
		require.NoError(w.t, rows.Scan(&name, &line))
		lines[name] += line
	}
	require.NoError(w.t, rows.Err())
	return lines
}
