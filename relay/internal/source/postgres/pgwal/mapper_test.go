package pgwal

import (
	"fmt"
	tables "github.com/postrider/postrider/relay/internal/source/table"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/source/postgres"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

func ageless(events ...*event.Event) []*event.Event {
	for _, e := range events {
		e.Age = 0
	}
	return events
}

// streamAndSnapshot reads the table both ways and requires the same events.
func (r *rig) streamAndSnapshot(at cdc.Position) (streamed []*event.Event) {
	for _, c := range r.drain(at) {
		streamed = append(streamed, ageless(c.Event)...)
	}
	var copied []*event.Event
	_, err := r.log().Init(r.ctx, func(events []*event.Event) error { copied = append(copied, ageless(events...)...); return nil })
	require.NoError(r, err)
	require.Equal(r, streamed, copied)
	return streamed
}

func TestEventsEqualPolledOnes(t *testing.T) {
	t.Parallel()
	const (
		texts = `''| ' a '| 'é😀"\'| E'a\nb'| '\x41'`
		blobs = `''| '\x00ff5c'| 'plain'`
		jsons = `'{"b": 1.50,  "a": "\u00e9", "a": 2}'| 'null'| '[]'| '{"h":"v"}'| to_json(repeat(md5('x'), 9000))`
		times = `'2024-03-31 02:30'| '2024-10-27 02:30:00.000001'| '2024-10-27 02:45'| '2024-04-07 01:45'| '2024-04-07 01:15'| '1880-01-01'| 'infinity'| '-infinity'`
	)
	corpus := []struct{ key, keys, payload, payloads, time, zone string }{
		{"text", texts, "bytea", blobs, "timestamptz", ""},
		{"bytea", blobs, "jsonb", jsons, "timestamp", "Europe/Berlin"},
		{"padded", texts, "blob", blobs, "wall", "UTC+3"},
		{"char(8)", texts, "json", jsons, "timestamp", "Australia/Lord_Howe"},
		{"varchar(8)", texts, "text", texts, "timestamp(0)", ""},
		{"uuid", "gen_random_uuid()", "varchar", texts, "timestamp", "CET"},
		{"bool", "true| false", "text", texts, "timestamptz", ""},
		{"inet", "'192.0.2.1'| '192.0.2.1/24'| '2001:db8::1'", "text", texts, "timestamptz", ""},
		{"numeric", "1.500| 'NaN'| -1e30", "text", texts, "timestamptz", ""},
		{"float8", "0.1| 1e300", "text", texts, "timestamptz", ""},
		{"bigint", "-9223372036854775807| 0", "text", texts, "timestamptz", ""},
		{"mood", "'so so'", "text", texts, "timestamptz", ""},
		{"timestamptz", times, "text", texts, "timestamptz", ""},
		{"text[]", `'{a,"b c",NULL}'`, "text", texts, "timestamptz", ""},
	}
	for _, c := range tier.Pick(corpus[:3], corpus) {
		ddl := fmt.Sprintf(`CREATE DOMAIN padded AS char(8); CREATE DOMAIN blob AS bytea; CREATE DOMAIN wall AS timestamp;
			CREATE TYPE mood AS ENUM ('so so');
			CREATE TABLE "Out'box.é" ("order" serial PRIMARY KEY, "K ""ey" %s, "键" text, "select" %s, h json, at %s, status text DEFAULT 'NEW',
				tries int DEFAULT 0, due timestamptz)`, c.key, c.payload, c.time)
		t.Run(c.key, func(t *testing.T) {
			eachServer(t, ddl, func(r *rig) {
				r.param("timezone", "Asia/Kathmandu")
				r.param("bytea_output", "escape")
				const key = `K "ey`
				table := &r.options.Table
				table.Name, table.TimeZone = `"Out'box.é"`, c.zone
				table.Columns = event.Columns{ID: "order", EventID: key, AggregateType: key, AggregateID: key, EventType: key, Topic: key,
					MessageKey: "键", Payload: "select", Headers: "h", CreatedAt: "at", Status: "status", RetryCount: "tries", NextRetryAt: "due"}
				at := r.init()
				const rows = 24
				for i := range rows {
					var row []string
					for _, list := range []string{c.keys, "NULL| NULL| NULL| NULL| ''| 'é'", c.payloads, jsons, times} {
						values := append(strings.Split(list, "|"), "NULL")
						row = append(row, values[i%len(values)])
					}
					r.exec(`INSERT INTO "Out'box.é" VALUES (DEFAULT, ` + strings.Join(row, ", ") + ")")
				}
				store, err := tables.Open(r.ctx, postgres.TableAccess, event.StoreOptions{URL: r.options.URL, Name: r.options.Name, Table: *table})
				require.NoError(r, err)
				defer func() { _ = store.Close() }()
				var polled []*event.Event
				for len(polled) < rows {
					got, err := store.Fetch(r.ctx, event.Fetch{Limit: 100, MaxBytes: 64 << 20})
					require.NoError(r, err)
					polled = append(polled, ageless(got.Events...)...)
				}
				require.Equal(r, polled, r.streamAndSnapshot(at))
			})
		})
	}
}

func TestOnlyUnsentRowsBecomeEvents(t *testing.T) {
	eachServer(t, "CREATE TABLE outbox (id serial, k text, payload text, status char(10), last_error text)", func(r *rig) {
		at := r.init()
		r.exec(`INSERT INTO outbox (status, last_error) VALUES ('NEW', NULL), ('SENT', NULL), ('FAILED', 'x'), ('SENDING', NULL),
			('DEAD', 'x'), ('DEAD', 'discarded: x'), ('DRAFT', NULL), (NULL, NULL)`)
		states := map[event.RowID]event.State{}
		for _, e := range r.streamAndSnapshot(at) {
			states[e.Row] = e.State
		}
		require.Equal(r, map[event.RowID]event.State{"1": "NEW", "3": "FAILED", "4": "NEW", "5": "DEAD", "7": "UNKNOWN", "8": "UNKNOWN"}, states)
	})
}

func TestBooleanStatus(t *testing.T) {
	eachServer(t, "CREATE TABLE outbox (id serial, k text, payload text, status bool)", func(r *rig) {
		r.options.Table.States = event.States{New: "f", Sent: "yes", Dead: "DEAD"}
		at := r.init()
		r.exec("INSERT INTO outbox (status) VALUES (true), (false)")
		require.Equal(r, []*event.Event{{Row: "2", ID: "2", State: event.StateNew}}, r.streamAndSnapshot(at))
	})
}
