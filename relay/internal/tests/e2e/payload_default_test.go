package e2e

import (
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/outbox/outboxpgx"
	"github.com/postrider/postrider/relay/internal/tests/tier"
	"github.com/postrider/postrider/schema"
)

func TestManual_ReadmesPayloadArrivesUnchanged(t *testing.T) {
	t.Parallel()
	for _, server := range []string{onPostgres, onMySQL, onMariaDB, onSQLite} {
		for _, command := range []string{"apply", "print", "dev"} {
			t.Run(server+"/"+command, func(t *testing.T) {
				if command != "apply" {
					tier.Wide(t)
				}
				t.Parallel()
				r := newRig(t, server)
				insert := r.manual("README.md").blocks("sql")[0]
				const payload = `{"name": "艾达", "home": "C:\\new"}`
				require.Contains(t, insert, "'"+payload+"'")
				if command == "dev" {
					d := r.startDev("--database-url", r.url)
					r.exec(insert)
					r.awaitCount("status = 'SENT'", 1)
					require.Equal(t, payload, string(d.recordsIn("Customer-events")[0].Value))
					return
				}
				if out := r.ok("schema", command); command == "print" {
					r.exec(out)
				}
				r.exec(insert)
				require.NotRegexp(t, `"level":"(WARN|ERROR)"`, r.drainLog())
				require.Equal(t, payload, string(r.records()[0].Value))
			})
		}
	}
}

func (r *rig) payloadColumn(table string) string {
	r.t.Helper()
	return r.column("SELECT atttypid::regtype::text FROM pg_attribute WHERE attname = 'payload' AND attrelid = '" + table + "'::regclass")[0]
}

func TestPayloadDefault_LeavesAnExistingTableAlone(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	_, err := schema.Layout{Payload: outbox.Bytes}.Apply(t.Context(), r.db, outbox.Postgres)
	require.NoError(t, err)
	r.ownTable()
	r.exec(r.ok("schema", "print"))
	r.startDev("--database-url", r.url).interrupt()
	require.Equal(t, "bytea", r.payloadColumn("outbox_events"))
}

func TestPayloadDefault_NewTenantGetsTheTypeOfTheOthers(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"schemas", "databases"} {
		for first, want := range map[string]string{"--only=outbox": "json", "--payload=bytes": "bytea", "--payload=jsonb": "jsonb"} {
			t.Run(kind+"/"+want, func(t *testing.T) {
				t.Parallel()
				r := newRig(t, onPostgres)
				r.listOutboxes(fmt.Sprintf(`{discover.%s: "%s_*", outbox.name: "${tenant}"}`, kind, r.name))
				add := func(suffix string) (name string, column func() string) {
					if name = r.name + "_" + suffix; kind == "schemas" {
						r.exec("CREATE SCHEMA " + name)
						return name, func() string { return r.payloadColumn(name + ".outbox_events") }
					}
					tenant := &rig{t: t, server: onPostgres, name: name}
					tenant.createDatabase()
					return name, func() string { return tenant.payloadColumn("outbox_events") }
				}
				_, m := add("m")
				r.ok("schema", "apply", first)
				_, a := add("a") // It comes before the existing one.
				r.ok("schema", "apply")
				name, z := add("z")
				require.Regexp(t, "(?i)payload +"+want+",", r.ok("schema", "print", "--outbox", name))
				r.ok("schema", "apply", "--outbox", name)
				require.Equal(t, []string{want, want, want}, []string{a(), m(), z()})

				name, _ = add("text")
				r.ok("schema", "apply", "--outbox", name, "--payload=text")
				r.ok("schema", "apply")
				name, last := add("last")
				require.Contains(t, r.refusal(2, "schema", "apply"), "--outbox NAME --payload TYPE")
				r.ok("schema", "apply", "--outbox", name, "--payload=text")
				require.Equal(t, "text", last())
			})
		}
	}
}

func TestPayloadDefault_ListedOutboxGoesByThoseInItsDatabase(t *testing.T) {
	t.Parallel()
	r, other := newRig(t, onPostgres), newRig(t, onPostgres)
	r.ok("schema", "apply", "--payload=bytes")
	r.listOutboxes(r.entry(), other.entry(), "{outbox.name: second, outbox.table: second.events}")
	r.ok("schema", "apply")
	require.Equal(t, "bytea", r.payloadColumn("second.events"))
	require.Equal(t, "json", other.payloadColumn("outbox_events"))
}

func TestPayloadDefault_GoWriterArrivesUnchangedOrNamesPayloadType(t *testing.T) {
	t.Parallel()
	const binary = "\x00\xff"
	for _, c := range []struct {
		column, declared outbox.ColumnType
		mode             pgx.QueryExecMode
		payload, remedy  string
	}{
		{outbox.JSON, "", pgx.QueryExecModeCacheStatement, awkwardJSON, ""},
		{outbox.Bytes, "", pgx.QueryExecModeCacheStatement, awkwardJSON, ""},
		{outbox.Bytes, "", pgx.QueryExecModeExec, binary, ""},
		{outbox.JSONB, outbox.JSON, pgx.QueryExecModeExec, "[1]", ""},
		{outbox.Text, outbox.JSON, pgx.QueryExecModeCacheStatement, awkwardJSON, ""},
		{outbox.JSON, "", pgx.QueryExecModeExec, awkwardJSON, ""},
		{outbox.JSON, "", pgx.QueryExecModeSimpleProtocol, awkwardJSON, ""},
		{outbox.JSON, outbox.Bytes, pgx.QueryExecModeExec, awkwardJSON, "set Options.PayloadType to outbox.JSON"},
		{outbox.JSON, "", pgx.QueryExecModeCacheStatement, "text", "--payload bytes"},
		{outbox.JSON, "", pgx.QueryExecModeCacheStatement, binary, "--payload bytes"},
		{outbox.Bytes, outbox.JSON, pgx.QueryExecModeCacheStatement, `"C:\\new"`, "leave Options.PayloadType unset"},
		{outbox.Bytes, outbox.JSON, pgx.QueryExecModeSimpleProtocol, `"C:\\new"`, "leave Options.PayloadType unset"},
	} {
		t.Run(fmt.Sprintf("%s/%s/%s", c.column, c.declared, c.mode), func(t *testing.T) {
			t.Parallel()
			ctx, r := t.Context(), newRig(t, onPostgres)
			r.ok("schema", "apply", "--payload", string(c.column))
			config, err := pgx.ParseConfig(r.url)
			require.NoError(t, err)
			config.DefaultQueryExecMode = c.mode
			conn, err := pgx.ConnectConfig(ctx, config)
			require.NoError(t, err)
			defer conn.Close(ctx)
			writer := outboxpgx.New(outbox.Options{PayloadType: c.declared})
			event := outbox.Event{AggregateType: "Order", AggregateID: "1", Type: "T", Payload: []byte(c.payload)}
			err = pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error { return writer.Write(ctx, tx, event) })
			if c.remedy != "" {
				require.ErrorContains(t, err, c.remedy)
				return
			}
			require.NoError(t, err)
			require.Equal(t, [][]byte{event.Payload}, r.drainValues())
		})
	}
}

// A table that is created for a restore no longer has the type of most archives.
func TestUpgrade_RestoresAnArchiveIntoANewDefaultTable(t *testing.T) {
	eachRelease(t, "archive restore", func(t *testing.T, rel *release) {
		rel.on(t, []string{onPostgres}, onPostgres, func(t *testing.T, r *rig) {
			r.ownTable()
			r.archivable(2)
			r.exec("UPDATE outbox_events SET payload = $1", []byte(awkwardJSON))
			require.Equal(t, 2, r.pruned("--yes"))
			r.exec("DROP TABLE outbox_events, postrider_schema")

			r.upgrade()
			r.ownTable()
			r.ok("archive", "restore", "archive")
			require.Equal(t, []string{awkwardJSON, awkwardJSON}, r.column("SELECT payload::text FROM outbox_events"))
		})
	})
}
