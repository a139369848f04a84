package e2e

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

const largeObject = `lo_from_bytea(0, '{"a":1}')`

func TestLargeObject_NumberInATextPayloadIsDeadUntilConverted(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.numberedOutbox("text")
	r.adoptTable()
	r.exec("INSERT INTO outbox (aggregate_id, payload) VALUES ('a', " + largeObject + "), ('b', '4000000000'), ('b', '{}')")
	require.Contains(t, r.refusal(3, "run", "--dry-run"), "number of a large object")
	r.run("run", "--until-drained")
	require.Equal(t, []string{"4000000000", "{}"}, r.recordValues())
	require.Contains(t, r.ok("events", "list", "--status", "DEAD", "-o", "json"), "number of a large object")

	manual, err := os.ReadFile("../../../../docs/reference/mapping.md")
	require.NoError(t, err)
	r.exec(r.advised(string(manual), `(?s)(UPDATE outbox SET payload = convert_from.*?);`))
	r.ok("events", "retry", "--status", "DEAD", "--yes")
	r.drainLog()
	require.Contains(t, r.recordValues(), `{"a":1}`)
}

func TestLargeObject_RealNumbersArePublished(t *testing.T) {
	tier.Wide(t)
	t.Parallel()
	for _, kind := range []string{"json", "jsonb", "declared", "own"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, onPostgres)
			insert := "INSERT INTO outbox (aggregate_id, payload) VALUES ('a', '20936')"
			switch kind {
			case "own":
				r.ok("schema", "apply", "--payload", "text")
				insert = "INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload) VALUES ('e', 'a', '1', 't', '20936')"
			case "declared":
				r.numberedOutbox("text")
				r.adoptTable()
				r.set("outbox.columns.payload", "text(payload)")
			default:
				r.numberedOutbox(kind)
				r.adoptTable()
			}
			r.exec("SELECT lo_create(20936); " + insert)
			r.drainLog()
			require.Equal(t, []string{"20936"}, r.recordValues())
		})
	}
}

func TestLargeObject_NumberIsDeadIfTheRelayMayNotCheckIt(t *testing.T) {
	tier.Wide(t)
	t.Parallel()
	r := newRig(t, onPostgres)
	r.numberedOutbox("text")
	r.adoptTable()
	r.ok("schema", "apply")
	r.exec("GRANT ALL ON outbox, outbox_postrider TO " + r.unprivilegedUser() + "; REVOKE SELECT ON pg_largeobject_metadata FROM PUBLIC")
	r.exec("INSERT INTO outbox (aggregate_id, payload) VALUES ('a', " + largeObject + "), ('b', '7')")
	r.run("run", "--until-drained")
	require.Equal(t, []string{"7"}, r.recordValues())
	require.Contains(t, r.ok("events", "list", "--status", "DEAD", "-o", "json"), "GRANT SELECT ON pg_largeobject_metadata")
}

func TestLargeObject_LogOnlyParksTheNumber(t *testing.T) {
	tier.Wide(t)
	t.Parallel()
	for column, dead := range map[string]int{"text": 2, "json": 0} {
		t.Run(column, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, onPostgres)
			r.numberedOutbox(column)
			r.adoptTable()
			r.set("relay.source", "tail")
			r.set("relay.after_send", "leave")
			r.set("relay.snapshot", "initial")
			for _, key := range []string{"snapshot", "stream"} {
				r.exec("INSERT INTO outbox (aggregate_id, payload) VALUES ('" + key + "', " + largeObject + "::text::" + column + "), ('b', '4000000000')")
				r.run("run", "--until-drained")
			}
			require.Len(t, r.recordValues(), 4-dead)
			require.Len(t, r.column("SELECT id FROM outbox_parked WHERE status = 'DEAD' AND last_error LIKE '%large object%'"), dead)
		})
	}
}
