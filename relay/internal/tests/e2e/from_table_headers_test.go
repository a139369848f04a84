package e2e

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFromTable_HeadersInTwoArraysArePublished(t *testing.T) {
	t.Parallel()
	for afterSend, flags := range map[string][]string{"delete": nil, "leave": {"--set", "relay.snapshot=initial"}} {
		t.Run(afterSend, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, onPostgres)
			r.dropSlotsAtEnd()
			r.exec(`CREATE TABLE outbox (id bigserial PRIMARY KEY, kafka_key text NOT NULL, kafka_value text,
				kafka_header_keys text[] NOT NULL, kafka_header_values varchar(100)[] NOT NULL)`)
			write := func() {
				r.exec(`INSERT INTO outbox VALUES (DEFAULT, 'k', '{}', ARRAY['x-a', 'x-b', 'x-c', 'x-d', 'x-e'], ARRAY['a, "b" \ {é}', '', 'NULL', NULL, 'null'])`)
			}
			write()
			r.initFromTable("postrider.yaml", "outbox", append(flags, "--set", "relay.after_send="+afterSend)...)
			r.set("config", "postrider.yaml")
			r.ok("schema", "apply")
			r.drainLog()
			write() // In log-only mode, this row comes from the log and the first from the snapshot.
			r.drainLog()
			records := r.records()
			require.Len(t, records, 2)
			for _, record := range records {
				got := map[string]string{}
				for _, h := range record.Headers {
					if h.Key[0] == 'x' {
						got[h.Key] = string(h.Value)
					}
				}
				require.Equal(t, map[string]string{"x-a": `a, "b" \ {é}`, "x-b": "", "x-c": "NULL", "x-d": "", "x-e": "null"}, got)
			}
		})
	}
}

func TestFromTable_AsksBeforeDeletingUnpublishedHeaders(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.table = "outbox"
	r.exec(`CREATE TABLE outbox (id bigserial PRIMARY KEY, kafka_key text NOT NULL, payload text, header_block bytea);
		INSERT INTO outbox VALUES (DEFAULT, 'k', '{}', '\x0102')`)
	require.Contains(t, r.asked("--set", "relay.after_send=delete"), "--ignore-column header_block")
	r.initFromTable("postrider.yaml", r.table, "--set", "relay.after_send=delete", "--ignore-column", "header_block")
}
