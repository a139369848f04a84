package e2e

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/payload/protect"
	"github.com/postrider/postrider/relay/app"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

const sensitivePayload = `{"n": 1, "card": "SECRET-1", "email": "SECRET-2", "cvv": "SECRET-3", "items": [{"note": "SECRET-4"}]}`

func (r *rig) fieldRules() {
	r.ok("keys", "create", "keys.json")
	r.ok("keys", "create", "--hash", "hash.json")
	r.set("protect.encryption_key_file", "keys.json")
	r.set("protect.hash_key_file", "hash.json")
	r.set("protect.rules", `[{event_type: Paid, encrypt: card, hash: email, drop: cvv, mask: "$.items[*].note"}]`)
}

func (r *rig) insertPaid(id, key, payload string) {
	r.exec(fmt.Sprintf(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload)
		VALUES ('%s', 'Order', '%s', 'Paid', '%s')`, id, key, payload))
}

func (r *rig) requireProtected(count int, records []*kgo.Record) {
	r.t.Helper()
	keys, err := protect.LoadEncryptionKeys(filepath.Join(r.dir, "keys.json"))
	require.NoError(r.t, err)
	require.Len(r.t, records, count)
	for _, record := range records {
		require.NotContains(r.t, string(record.Value), "SECRET")
		plain, err := keys.Decrypt(header(record, "event_id"), record.Value)
		require.NoError(r.t, err)
		require.Contains(r.t, string(plain), `"SECRET-1"`)
	}
}

func (r *rig) rotateKey() {
	var keys []struct{ ID uint32 }
	require.NoError(r.t, json.Unmarshal([]byte(r.ok("keys", "add", "keys.json", "-o", "json")), &keys))
	r.ok("keys", "promote", "keys.json", fmt.Sprint(keys[len(keys)-1].ID))
}

func (r *rig) deadLetterRecords() []*kgo.Record {
	dead := *r
	dead.name += ".dead"
	return dead.records()
}

func TestFieldRules_PublishReplayAndVerifyAcrossARotation(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onSQLite}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.fieldRules()
		r.insertPaid("e1", "k", sensitivePayload)
		misspelled := r.dryRun(0, "--set", "protect.rules=[{event_type: paid, drop: cvv}, {event_type: Paid, drop: card}]")
		require.Contains(t, strings.Join(diagnosis.Strings(misspelled.Notes), "\n"), `protect.rules for ["paid"]`)
		r.requireRunMatches(r.dryRun(0))
		r.rotateKey()
		require.Equal(t, "identical", r.traceOf("e1").Record.State)
		r.ok("events", "replay", "e1", "--yes")
		r.ok("run", "--until-drained")
		records := r.records()
		r.requireProtected(2, records)
		require.NotEqual(t, records[0].Value, records[1].Value)
		require.EqualValues(t, 1, r.verifyReport(0).Replayed)

		r.set("protect.rules", `[{event_type: Paid, encrypt: [card, n], hash: email, drop: cvv, mask: "$.items[*].note"}]`)
		require.Len(t, r.verifyReport(3).Altered, 1, "n was published in clear")

		r.set("protect.encryption_key_file", "absent.json") // masking needs no keys
		for _, format := range []string{"table", "json"} {
			shown := r.ok("events", "show", "e1", "--payload", "-o", format)
			require.Contains(t, shown, "***")
			require.NotContains(t, shown, "SECRET")
		}
	})
}

func TestFieldRules_VerifyInsideEnvelopes(t *testing.T) {
	tier.Full(t)
	for _, format := range []string{"{envelope: json}", "{envelope: eventuate}", "{profile: debezium, json: compact}",
		"{profile: cloudevents-structured}", "{profile: cloudevents-structured, content_type: application/octet-stream}"} {
		t.Run(format, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, onPostgres)
			r.ownTable()
			r.fieldRules()
			r.set("record", format)
			r.insertPaid("e1", "k", sensitivePayload)
			r.ok("run", "--until-drained")
			require.NotContains(t, string(r.records()[0].Value), "SECRET")
			r.rotateKey()
			require.Equal(t, "identical", r.traceOf("e1").Record.State)
			r.exec("UPDATE outbox_events SET payload = $1", strings.Replace(sensitivePayload, "SECRET-1", "SECRET-9", 1))
			require.Len(t, r.verifyReport(3).Altered, 1)
		})
	}
}

func TestFieldRules_DeadLettersAreProtectedOrWithheld(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.fieldRules()
	dead := r.name + ".dead"
	r.createTopic(dead, 1, nil)
	r.set("relay.retry.dead_letter_topic", dead)
	r.set("relay.retry.on_dead", "skip")
	r.limitRecords("20000")
	r.insertPaid("truncated", "k", `{"card": "SECRET-1"`)
	r.insertPaid("oversized", "k", fmt.Sprintf(`{"card": "SECRET-1", "filler": "%x"}`, incompressible(40_000)))
	r.insertPaid("malformed", "other", sensitivePayload)
	r.exec("UPDATE outbox_events SET headers = '[1]' WHERE event_id = 'malformed'")
	p := r.start("run")
	r.awaitCount("status = 'DEAD' AND last_error NOT LIKE '%SECRET%'", 3)
	require.Zero(t, p.stop())

	records := r.deadLetterRecords()
	require.Len(t, records, 3)
	for _, record := range records {
		id := header(record, "event_id")
		if id == "oversized" {
			r.requireProtected(1, []*kgo.Record{record})
		} else {
			require.Equal(t, []byte{}, record.Value)
			require.Contains(t, r.ok("events", "show", id, "--payload"), "not shown")
		}
		require.NotContains(t, r.ok("deadletters", "show", "--topic", dead, id, "--payload"), "SECRET")
	}
	for id, cause := range map[string]string{"truncated": "could not process", "oversized": "may predate", "malformed": "row is malformed"} {
		_, stderr, code := r.run("deadletters", "replay", "--topic", dead, id, "--to-origin", "--with-earlier", "--yes")
		require.NotZero(t, code)
		require.Contains(t, stderr, cause)
		require.Contains(t, stderr, "events retry")
	}
	r.ok("deadletters", "discard", "--topic", dead, "truncated", "--yes")
	require.Empty(t, r.records())
}

func TestFieldRules_LogOnly(t *testing.T) {
	eachLogRelay(t, nil, func(t *testing.T, r *rig) {
		r.ownTable()
		r.fieldRules()
		r.createTopic(r.name+".dead", 1, nil)
		r.set("relay.retry.dead_letter_topic", r.name+".dead")
		r.set("relay.snapshot", "initial")
		r.insertPaid("snapshot", "a", sensitivePayload)
		p := r.start("run")
		p.awaitLog(readingLog)
		r.insertPaid("log", "a", sensitivePayload)
		r.insertPaid("string", "b", `"SECRET"`)
		r.insertPaid("parked", "b", sensitivePayload)
		require.Empty(t, r.awaitDeadLetterRecord().Value)
		r.await("the dead event", func() bool { return strings.Contains(r.ok("events", "show", "string"), "DEAD") })
		r.ok("events", "discard", "string", "--reason", "not an object", "--yes")
		p.awaitMetric(`outbox_publish_success_total 3`)
		require.Zero(t, p.stop())
		r.requireProtected(3, r.records())
	})
}

func TestFieldRules_MappedTable(t *testing.T) {
	t.Parallel()
	eachDatabase(t, nil, func(t *testing.T, r *rig) {
		r.exec("CREATE TABLE messages (id VARCHAR(36) NOT NULL PRIMARY KEY, body TEXT, sent_at TIMESTAMP NULL)")
		r.exec(`INSERT INTO messages (id, body) VALUES ('e1', '{"type": "Paid", "data": ` + sensitivePayload + `}')`)
		r.set("outbox", `{preset: none, table: messages, order_by: none, columns: {id: id, event_id: id, sent_at: sent_at, `+
			`event_type: body$.type, payload: body$.data, message_key: body$.data.n}}`)
		r.fieldRules()
		r.ok("schema", "apply")
		r.ok("run", "--until-drained")
		r.requireProtected(1, r.records())
		require.NotContains(t, r.ok("events", "show", "e1", "--payload"), "SECRET")
	})
}

func TestFieldRules_RefusedWithoutKeysOrByDebezium(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.fieldRules()
	r.set("protect.encryption_key_file", "absent.json")
	for command, want := range map[string]int{"run": 2, "run --dry-run": 2, "config validate": 3, "doctor": 3, "verify": 2} {
		stdout, stderr, code := r.run(strings.Fields(command)...)
		require.Equal(t, want, code, command)
		require.Contains(t, stdout+stderr, "protect.encryption_key_file", command)
	}
	_, err := app.Embed(app.EmbedOptions{Settings: map[string]string{
		"database.url": r.url, "kafka.bootstrap.servers": r.brokers, "protect.encryption_key_file": "absent.json"}})
	require.ErrorContains(t, err, "protect.encryption_key_file")

	stdout, stderr, code := r.run("connect-config")
	require.Equal(t, 2, code)
	require.Empty(t, stdout)
	require.Contains(t, stderr, "protect.rules")
}

func TestFieldRules_Embedded(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.ok("keys", "create", "keys.json")
	r.insertPaid("e1", "k", sensitivePayload)
	embedded, err := app.Embed(app.EmbedOptions{Settings: map[string]string{
		"database.url": r.url, "kafka.bootstrap.servers": r.brokers, "outbox.name": r.name, "topic": r.name, "relay.claim": "rows",
		"protect.encryption_key_file": filepath.Join(r.dir, "keys.json"), "protect.rules": `[{event_type: "*", keep: card, encrypt: card}]`,
	}})
	require.NoError(t, err)
	done := make(chan error, 1)
	go func() { done <- embedded.Run(t.Context()) }()
	t.Cleanup(func() { require.NoError(t, <-done) })
	r.awaitCount("status = 'SENT'", 1)
	r.requireProtected(1, r.records())
}
