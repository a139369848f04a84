package e2e

import (
	"regexp"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/outbox/outboxpgx"
	"github.com/postrider/postrider/outbox/outboxtest"
	"github.com/postrider/postrider/relay/internal/tests/tier"
	"github.com/postrider/postrider/schema"
)

// awkwardJSON is the payload of the examples in docs/write/other-languages.md.
const awkwardJSON = `{"path":"C:\\new","note":"it's \"中文\""}`

func payloadTypesOn(server string) []outbox.ColumnType {
	types := []outbox.ColumnType{outbox.Bytes, outbox.Text, outbox.JSON}
	if server == onPostgres {
		types = append(types, outbox.JSONB)
	}
	return types
}

// eachPayloadType runs f on a new table of each type. The wide tier covers json on PostgreSQL and MySQL.
func eachPayloadType(t *testing.T, f func(t *testing.T, r *rig, payload outbox.ColumnType)) {
	for _, server := range []string{onPostgres, onMySQL, onMariaDB, onSQLite} {
		for _, payload := range payloadTypesOn(server) {
			t.Run(server+"/"+string(payload), func(t *testing.T) {
				if payload != outbox.JSON || server == onMariaDB || server == onSQLite {
					tier.Full(t)
				}
				t.Parallel()
				r := newRig(t, server)
				r.ok("schema", "apply", "--payload", string(payload))
				f(t, r, payload)
			})
		}
	}
}

// storedJSON returns what a column makes of any spelling of awkwardJSON.
func (r *rig) storedJSON(payload outbox.ColumnType, written string) []byte {
	if payload == outbox.JSONB || payload == outbox.JSON && r.server == onMySQL {
		return []byte(`{"note": "it's \"中文\"", "path": "C:\\new"}`)
	}
	return []byte(written)
}

// drainValues relays all pending events and returns the values in the topic.
func (r *rig) drainValues() (values [][]byte) {
	r.ok("run", "--until-drained")
	for _, record := range r.records() {
		values = append(values, record.Value)
	}
	return values
}

func TestPayloadTypes_GoWritersReachKafka(t *testing.T) {
	t.Parallel()
	for _, claim := range tier.Pick([]string{"lanes"}, []string{"lanes", "single", "rows"}) {
		t.Run(claim, func(t *testing.T) {
			t.Parallel()
			eachPayloadType(t, func(t *testing.T, r *rig, payload outbox.ColumnType) {
				r.set("relay.claim", claim)
				want := r.writeFromGo(payload)
				require.Equal(t, want, r.drainValues())
			})
		})
	}
}

// writeFromGo writes an event and a tombstone with each Go writer, and returns the values that Kafka must receive.
func (r *rig) writeFromGo(payload outbox.ColumnType) (want [][]byte) {
	t, ctx := r.t, r.t.Context()
	dialect, options := outbox.Dialect(r.server), outbox.Options{PayloadType: payload}
	events := []outbox.Event{
		{AggregateType: "Order", AggregateID: "o-1", Type: "OrderCreated", Payload: []byte(awkwardJSON)},
		{AggregateType: "Order", AggregateID: "o-1", Type: "OrderDeleted"},
	}
	values := [][]byte{r.storedJSON(payload, awkwardJSON), nil}

	tx, err := r.db.BeginTx(ctx, nil)
	require.NoError(t, err)
	defer tx.Rollback()
	require.NoError(t, outbox.New(dialect, options).Write(ctx, tx, events...))
	outboxtest.Table{Dialect: dialect, Options: options}.Require(t, tx, events...)
	// With the drivers' default settings, a writer that does not know the type works too.
	require.NoError(t, outbox.New(dialect, outbox.Options{}).Write(ctx, tx, events...))
	require.NoError(t, tx.Commit())
	want = append(append(want, values...), values...)
	if !r.isPostgres() {
		return want
	}
	for _, mode := range []pgx.QueryExecMode{pgx.QueryExecModeCacheStatement, pgx.QueryExecModeExec, pgx.QueryExecModeSimpleProtocol} {
		config, err := pgx.ParseConfig(r.url)
		require.NoError(t, err)
		config.DefaultQueryExecMode = mode
		conn, err := pgx.ConnectConfig(ctx, config)
		require.NoError(t, err)
		err = pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error { return outboxpgx.New(options).Write(ctx, tx, events...) })
		require.NoError(t, conn.Close(ctx))
		require.NoError(t, err, mode)
		want = append(want, values...)
	}
	return want
}

func TestPayloadTypes_ApplyRejectsAnotherType(t *testing.T) {
	t.Parallel()
	eachPayloadType(t, func(t *testing.T, r *rig, have outbox.ColumnType) {
		for _, want := range append(payloadTypesOn(r.server), "") {
			applied, err := schema.Layout{Payload: want}.Apply(t.Context(), r.db, outbox.Dialect(r.server))
			require.Empty(t, applied)
			if want == have || want == "" {
				require.NoError(t, err)
				continue
			}
			var got *schema.PayloadError
			require.ErrorAs(t, err, &got)
			require.Equal(t, &schema.PayloadError{Table: r.table, Have: have, Want: want}, got)
		}
	})
}

func TestPayloadTypes_DocumentedConversionKeepsEvents(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for server, row := range map[string]string{onPostgres: "PostgreSQL", onMySQL: "MySQL, MariaDB", onMariaDB: "MySQL, MariaDB"} {
		t.Run(server, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, server)
			r.ok("schema", "apply", "--payload=bytes")
			want := r.writeFromGo(outbox.Bytes)
			for i := 0; i < len(want); i += 2 { // every other value is a tombstone
				want[i] = r.storedJSON(outbox.JSON, awkwardJSON)
			}
			r.exec(fromManual(t, "reference/tables.md", regexp.QuoteMeta(row+" | ")+"`(ALTER .*)`"))
			r.ok("schema", "apply", "--payload", "json")
			require.Equal(t, want, r.drainValues())
		})
	}
}
