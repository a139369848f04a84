package debezium

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
)

// importTables adds settings to the fixture. Its value has a schema, whose name depends on the table.
func importTables(t *testing.T, class, patterns, more, table string) string {
	t.Helper()
	settings, _, err := Read(strings.NewReader(fixture(t, "properties")+"topic.prefix=db\nvalue.converter=JsonConverter\n"+placement+"type:envelope\n"+more), "")
	require.NoError(t, err)
	settings["connector.class"], settings[tableKey] = class, patterns
	if class != postgresConnector {
		delete(settings, "database.sslmode")
	}
	file, _, err := Import(settings, Options{Table: table})
	require.NoError(t, err)
	return file
}

func TestImportedEntriesEqualSingleImports(t *testing.T) {
	for _, class := range []string{postgresConnector, mysqlConnector, mariadbConnector} {
		for patterns, tables := range map[string][]string{
			`(shop|billing)\.outbox`:          {"shop.outbox", "billing.outbox"},
			`shop.outbox,shop.events`:         {"shop.outbox", "shop.events"},
			`tenant_.*\.outbox`:               {"tenant_a.outbox"},
			`tenant_(.*).outbox,shop\.events`: {"tenant_b-1.outbox", "shop.events"},
			`shop\.events,.*\.(outbox|audit)`: {"shop.events", "a.outbox", "a.audit"},
		} {
			file := importTables(t, class, patterns, "", "")
			require.NotContains(t, file, differs)
			require.Contains(t, file, "--outbox NAME")
			require.Equal(t, class == postgresConnector, strings.Contains(file, "replication slot"))
			entries := load(t, file).Outboxes()
			require.Len(t, entries, len(tables), file)
			for i, table := range tables {
				got, want := entries[i].Loaded, load(t, importTables(t, class, patterns, "", table))
				if schema, _, _ := strings.Cut(table, "."); entries[i].Discover != (config.Discover{}) {
					var err error
					got, err = entries[i].Tenant(schema)
					require.NoError(t, err)
					got.Outbox.Table = strings.ReplaceAll(got.Outbox.Table, `"`, "")
				}
				require.Equal(t, "db."+table+".${aggregate_type}.Value", got.Record.Value.Name)
				require.Equal(t, want.DatabaseURL(), got.DatabaseURL())
				got.Relay.Lanes, got.Relay.Flows = want.Relay.Lanes, want.Relay.Flows // a list has its own defaults
				require.Equal(t, []any{want.Outbox, want.Topic, want.Record, want.Relay, want.Kafka}, []any{got.Outbox, got.Topic, got.Record, got.Relay, got.Kafka})
			}
		}
	}
}

func TestImportListsOnlyWhatTheConnectorRoutes(t *testing.T) {
	const predicate = routerOption + "predicate=p\npredicates.p.type=TopicNameMatches\npredicates.p.pattern="
	for _, c := range []struct{ patterns, more, want, mark string }{
		{`t_.+\.outbox`, "", "t_?*.outbox", ""},
		{`^[^.]*[.]outbox$`, "", "*.outbox", ""},
		{`t_a.outbox,t_.*\.outbox,t_b.*\.outbox,t_c.outbox`, "", "t_*.outbox", ""},
		{`a.outbox,b.outbox,a.outbox,a.signals`, "signal.data.collection=a.signals", "a.outbox b.outbox", ""},
		{`a_b.c,a.b_c,a.订单,a.账单`, "", "a_b.c a.b_c a.订单 a.账单", ""},
		{`.*\.outbox`, "schema.include.list=shop,t_.*", "shop.outbox t_*.outbox", ""},
		{`[abc].outbox`, "schema.exclude.list=B", "a.outbox c.outbox", ""},
		{`t_.*\.outbox`, predicate + ".*outbox", "t_*.outbox", ""},
		{`t_\d+\.outbox`, "", "", "names no table"},
		{`a\.outbox_.*`, "", "", "names no table"},
		{`t%.*\.outbox`, "", "", "names no table"},
		{`.*\.outbox`, "schema.exclude.list=test", "", "names no table"},
		{`.*\.outbox`, `schema.include.list=t\\d+`, "", "names no table"},
		{`t_.*\.outbox`, predicate + "db.t_[0-9]+.outbox", "", "names no table"},
		{`[ab].outbox,t_\d+\.outbox`, "", "a.outbox b.outbox", "any other table that matches t_"},
		{`[ab].outbox,a.orders`, predicate + "db.*outbox", "a.outbox b.outbox", "not relayed by this file: a.orders;"},
		{`[ab].outbox`, predicate + "(?!x).*", "a.outbox b.outbox", "cannot be evaluated"},
		{`a.beat,a.outbox`, "heartbeat.action.query=UPDATE a.beat SET at = now()", "", "not relayed by this file: a.beat;"},
		{`.*\.outbox`, "schema.name.adjustment.mode=avro", "*.outbox", "hyphen"},
	} {
		file := importTables(t, postgresConnector, c.patterns, c.more, "")
		var tables []string
		for _, e := range load(t, file).Outboxes() {
			tables = append(tables, strings.TrimPrefix(e.Discover.Schemas+"."+e.Outbox.Table, "."))
		}
		require.Equal(t, c.want, strings.Join(tables, " "), file)
		if c.mark == "" {
			require.NotContains(t, file, differs)
		} else {
			require.Regexp(t, differs+".*"+c.mark, file)
		}
	}
}

func TestImportReadsAWildcardAsTheDatabase(t *testing.T) {
	file := importTables(t, mysqlConnector, ".*outbox", "database.include.list=shop1,shop2", "")
	require.NotContains(t, file, differs)
	entries := load(t, file).Outboxes()
	require.Len(t, entries, 2, file)
	for i, database := range []string{"/shop1", "/shop2"} {
		require.Contains(t, entries[i].DatabaseURL(), database)
		require.Equal(t, "outbox", entries[i].Outbox.Table)
	}
	for _, pattern := range []string{".*outbox", `.*\.outbox`} {
		file = importTables(t, mysqlConnector, pattern, "database.include.list=shop1", "")
		require.NotContains(t, file, differs)
		require.Contains(t, load(t, file).DatabaseURL(), "/shop1")
		require.Equal(t, "outbox", load(t, file).Outbox.Table)
	}
	require.Contains(t, importTables(t, mysqlConnector, ".*outbox", "", ""), "names no table")
	require.Contains(t, importTables(t, mysqlConnector, ".*_outbox", "database.include.list=shop1,shop2", ""), "names no table")
}
