package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/sr"
)

func TestUpgrade_PublishesTheSameRecords(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ format, always string }{
		{"{profile: postrider}", onSQLite},
		{"{envelope: json}", ""},
		{"{envelope: eventuate}", ""},
		{"{profile: debezium}", ""},
		{"{profile: cloudevents-binary}", ""},
		{"{profile: cloudevents-structured}", ""},
		{"{key.format: string, value.format: string, headers.format: string}", ""},
		{"{key.format: json, value: {format: json, payload: expand}, headers.format: json}", ""},
		{"{key.format: json-with-schema, value: {format: json-with-schema, fields: [{name: t, column: event_type}]}}", ""},
		{"{headers: {add: [{name: at, column: created_at}], omit: [aggregate_type]}}", ""},
	} {
		t.Run(c.format, func(t *testing.T) {
			withLastRelease(t, func(t *testing.T, rel *release) {
				rel.on(t, everyDatabase, c.always, func(t *testing.T, r *rig) {
					r.ownTable()
					r.set("record", c.format)
					const rows = `INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, message_key, payload, headers, created_at) VALUES
						('e1', 'Order', 'a', 'Created', NULL, '{"n": 1.50, "text": "订单 <&>"}', '{"tenant": "é", "traceparent": "00-1-2-01"}', '2026-03-01 12:00:00'),
						('e2', 'Order', 'b', 'Deleted', 'own key', NULL, NULL, '2026-03-01 12:00:01'),
						('e3', 'Order', '订单', 'Created', NULL, '[]', '{}', '2026-03-01 12:00:02')`
					r.exec(rows)
					r.drainLog()
					want := r.recordTexts()
					require.Len(t, want, 3)
					r.upgrade()
					r.exec("DELETE FROM outbox_events")
					r.forgetOutbox() // Otherwise the same events in new rows are a restore, which is not published again.
					r.exec(rows)
					r.drainLog()
					require.ElementsMatch(t, append(want, want...), r.recordTexts())
				})
			})
		})
	}
}

func TestUpgrade_PublishesTheSameValuesWithARegistry(t *testing.T) {
	t.Parallel()
	for format, schema := range map[string]sr.Schema{
		"avro": {Schema: `{"type": "record", "name": "Order", "fields": [{"name": "n", "type": "long"},
			{"name": "note", "type": ["null", "string"]}, {"name": "paid", "type": "boolean", "default": true}]}`},
		"json-schema":  {Type: sr.TypeJSON, Schema: `{"$schema": "http://json-schema.org/draft-07/schema#", "type": "object"}`},
		"connect-avro": {},
	} {
		t.Run(format, func(t *testing.T) {
			withLastRelease(t, func(t *testing.T, rel *release) {
				rel.on(t, []string{onPostgres}, "", func(t *testing.T, r *rig) {
					registry := r.useRegistry()
					registry.up.Store(true)
					if schema.Schema != "" {
						_, err := registry.RegisterSchema(t.Context(), r.name+"-value", schema, -1, -1)
						require.NoError(t, err)
					}
					r.set("record.value.format", format)
					r.ownTable()
					payload := []byte(`{"n": 9007199254740993, "note": "订单"}`)
					r.insertPayload("e1", payload)
					r.drainLog()
					r.upgrade()
					r.insertPayload("e2", payload)
					r.drainLog()
					records := r.records()
					require.Len(t, records, 2)
					require.Equal(t, records[0].Value, records[1].Value)
					r.ok("verify")
				})
			})
		})
	}
}

// recordTexts describes all that a consumer sees of each record, but for its offset and time.
func (r *rig) recordTexts() (texts []string) {
	for _, record := range r.records() {
		var text strings.Builder
		fmt.Fprintf(&text, "partition %d, key %q, value %q, tombstone %t", record.Partition, record.Key, record.Value, record.Value == nil)
		for _, h := range record.Headers {
			fmt.Fprintf(&text, ", %s: %q", h.Key, h.Value)
		}
		texts = append(texts, text.String())
	}
	return texts
}
