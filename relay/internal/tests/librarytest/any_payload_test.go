package librarytest

import (
	"context"
	"database/sql"
	"net/url"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/outbox/outboxpgx"
	"github.com/postrider/postrider/relay/internal/tests/testdb"
	"github.com/postrider/postrider/schema"
)

var awkwardPayloads = [][]byte{
	[]byte(`{"a":1}`), []byte(`"C:\\new"`), nil, []byte(`{"n": "艾达"}`), []byte("null"),
	[]byte(" {\"b\" : \"\\u003c\\u0000\\ud83d \\\"(%s,$1)\\\" it's\", \"b\": 1.10}\n"),
}

func eventsWith(payloads ...[]byte) (events []outbox.Event) {
	for _, payload := range payloads {
		events = append(events, outbox.Event{AggregateType: "Order", AggregateID: "1", Type: "T", Payload: payload})
	}
	return events
}

// takePayloads empties a table.
func (b *base) takePayloads(t *testing.T, table string) (payloads [][]byte) {
	t.Helper()
	rows, err := b.Query("WITH gone AS (DELETE FROM " + table + " RETURNING *) SELECT payload FROM gone ORDER BY id")
	require.NoError(t, err)
	defer rows.Close()
	for rows.Next() {
		var payload []byte
		require.NoError(t, rows.Scan(&payload))
		payloads = append(payloads, payload)
	}
	require.NoError(t, rows.Err())
	return payloads
}

func TestSchema_DefaultTableKeepsAString(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, b *base) {
		_, err := schema.Apply(t.Context(), b.DB, b.dialect)
		require.NoError(t, err)
		printed, err := schema.Layout{OutboxTable: "printed", Partitioned: true}.Print(b.dialect, schema.Outbox)
		require.NoError(t, err)
		b.exec(t, printed)
		for _, table := range []string{"outbox_events", "printed"} {
			b.exec(t, "INSERT INTO "+table+` (event_id, aggregate_type, aggregate_id, event_type, payload) VALUES ('e', 'a', '1', 't', '"C:\\new"')`)
			require.Equal(t, [][]byte{[]byte(`"C:\\new"`)}, b.takePayloads(t, table))
		}
	}, outbox.Postgres)
}

func TestWriter_DefaultKeepsPayloadsInEachTypeAndQueryMode(t *testing.T) {
	t.Parallel()
	w, native := outbox.New(outbox.Postgres, outbox.Options{}), outboxpgx.New(outbox.Options{}) // They serve all the tables.
	for name, alter := range map[string]string{
		"json":    "ALTER TABLE outbox_events ALTER payload TYPE json USING NULL",
		"text":    "ALTER TABLE outbox_events ALTER payload TYPE text",
		"bytea":   "SELECT 1",
		"domain":  "CREATE DOMAIN blob AS bytea; ALTER TABLE outbox_events ALTER payload TYPE blob",
		"altered": "ALTER TABLE outbox_events DROP payload, ADD tenant text NOT NULL DEFAULT 'a', ADD payload json",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			on(t, func(t *testing.T, b *base) {
				ctx, payloads := t.Context(), awkwardPayloads
				b.apply(t).exec(t, alter)
				_, err := schema.Apply(ctx, b.DB, b.dialect) // It accepts any type.
				require.NoError(t, err)
				if name == "bytea" || name == "domain" {
					payloads = append([][]byte{{}, []byte("\x00\xff"), []byte(`\x41`), []byte(`\101`)}, payloads...)
				}
				events := eventsWith(payloads...)
				for i, mode := range []string{"cache_statement", "cache_describe", "describe_exec", "exec", "simple_protocol"} {
					params := url.Values{"search_path": {b.name}}
					batch := &pgx.Batch{}
					require.NoError(t, native.Queue(ctx, batch, events...))
					conn := pgxConn(t, b, queryModes[i], params)
					require.NoError(t, conn.SendBatch(ctx, batch).Close(), mode)
					require.NoError(t, conn.Close(ctx))
					require.Equal(t, payloads, b.takePayloads(t, "outbox_events"), mode)

					params.Set("default_query_exec_mode", mode)
					service := base{DB: b.open(t, params)}
					service.inTx(t, func(ctx context.Context, tx *sql.Tx) {
						for _, e := range events {
							require.NoError(t, w.Write(ctx, tx, e), mode)
							e.NotBefore = time.Now().Add(time.Hour)
							_, err := w.Exec(ctx, tx, []outbox.Event{e}, "SELECT $1::int", 1)
							require.NoError(t, err, mode)
						}
					})
					require.NoError(t, service.Close())
					for i, stored := range b.takePayloads(t, "outbox_events") {
						require.Equal(t, payloads[i/2], stored, mode)
					}
				}
			}, outbox.Postgres)
		})
	}
}

func TestWriter_DefaultKeepsBytesInAnotherEncodingWithOnlyInsert(t *testing.T) {
	t.Parallel()
	b := servers[0].fresh(t)
	b.exec(t, "CREATE ROLE "+b.name+" LOGIN PASSWORD 'p'", "CREATE DATABASE "+b.name+" ENCODING LATIN1 LOCALE 'C' TEMPLATE template0")
	t.Cleanup(func() { b.exec(t, "DROP DATABASE "+b.name+" WITH (FORCE)", "DROP ROLE "+b.name) })
	u := *b.url
	u.Path = "/" + b.name
	latin, table := &base{server: b.server, url: &u, DB: testdb.Open(t, u.String())}, `"Out %s box"`
	_, err := schema.Layout{OutboxTable: table, Payload: outbox.Bytes}.Apply(t.Context(), latin.DB, b.dialect)
	require.NoError(t, err)
	latin.exec(t, "GRANT INSERT ON "+table+" TO "+b.name)
	service := base{DB: latin.openAs(t, url.UserPassword(b.name, "p"), url.Values{"client_encoding": {"UTF8"}, "default_query_exec_mode": {"exec"}})}
	payloads := [][]byte{[]byte(`"é"`), []byte(`"艾达"`)}
	service.inTx(t, func(ctx context.Context, tx *sql.Tx) {
		require.NoError(t, outbox.New(b.dialect, outbox.Options{Table: table}).Write(ctx, tx, eventsWith(payloads...)...))
	})
	require.Equal(t, payloads, latin.takePayloads(t, table))
}
