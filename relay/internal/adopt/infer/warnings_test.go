package infer

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func warningsFor(t *testing.T, statements string, settings ...string) string {
	t.Helper()
	result, err := fromSQL(t, "outbox", statements, append(settings, "topic=orders")...)
	require.NoError(t, err, statements)
	return strings.Join(result.Warnings, "\n")
}

func TestWarnsOnlyOfEventIDsThatCanComeBack(t *testing.T) {
	t.Parallel()
	const random = "'90000000-0000-4000-8000-00000000000a'"
	for _, c := range []struct {
		columns, row string
		warns        bool
	}{
		{"id INTEGER PRIMARY KEY", "1", false}, // The relay stops instead.
		{"id BIGINT PRIMARY KEY", "1", true},
		{"tenant TEXT, id BIGINT, PRIMARY KEY (tenant, id)", "'a', 1", true},
		{"id INTEGER PRIMARY KEY AUTOINCREMENT", "1", false},
		{"id BIGINT PRIMARY KEY", "1740816000000000001", false},
		{"id BIGINT, PRIMARY KEY (id, created_at)", "1", false},
		{"id TEXT PRIMARY KEY", random, false},
		{"id INTEGER PRIMARY KEY, event_id TEXT", "1, " + random, false},
		{"id INTEGER PRIMARY KEY, event_id BIGINT", "1, 7", false},
	} {
		got := warningsFor(t, "CREATE TABLE outbox (payload TEXT, sent BOOL, created_at DATETIME, "+c.columns+");"+
			"INSERT INTO outbox VALUES ('{}', 0, "+someTime+", "+c.row+")", "outbox.event_id_prefix=a")
		require.Equal(t, c.warns, strings.Contains(got, "as duplicates"), c.columns)
	}
}

func TestEmptyKeysGetTheSettingsThatRemoveThem(t *testing.T) {
	t.Parallel()
	offer := regexp.MustCompile(`outbox\.columns\.(\w+): "(.*?)"`)
	for _, c := range []struct{ columns, first, second, want string }{
		{"key TEXT", "'k'", "NULL", ""},
		{"key TEXT", "'k'", "' '", ""},
		{"key TEXT, aggregate_id TEXT", "'k', 'a'", "'k', ''", ""},
		{"key TEXT", "'k'", "''", "message_key=coalesce(key)"},
		{"key TEXT", "''", "''", "message_key=coalesce(key)"},
		{"key BLOB", "x'01'", "x''", "message_key=coalesce(key)"},
		{"headers TEXT", `'{"key":"k"}'`, `'{"key":""}'`, "message_key=coalesce(headers$.key)"},
		{"key TEXT, aggregate_id TEXT", "'', 'a'", "'', 'b'", "message_key=coalesce(key)"},
		{"key TEXT, aggregate_id TEXT", "'k', 'a'", "NULL, ''", "aggregate_id=coalesce(aggregate_id)"},
		{"key TEXT, aggregate_id TEXT", "'k', 'a'", "'', ''", "message_key=coalesce(key) aggregate_id=coalesce(aggregate_id)"},
	} {
		table := outboxWith("sent BOOL, "+c.columns, "0, "+c.first, "0, "+c.second)
		offered := mapEach(offer.FindAllStringSubmatch(warningsFor(t, table), -1), func(m []string) string { return m[1] + "=" + m[2] })
		require.Equal(t, c.want, strings.Join(offered, " "), c)
		require.NotContains(t, warningsFor(t, table, mapEach(offered, func(s string) string { return columnKeys + s })...), "empty key", c)
	}
}

func TestTiesMatterOnSQLiteOnlyWithoutARowID(t *testing.T) {
	t.Parallel()
	const table = "CREATE TABLE outbox (id TEXT PRIMARY KEY, key TEXT, payload TEXT, sent BOOL, created_at DATETIME)"
	const rows = "; INSERT INTO outbox VALUES ('b', 'k', '{}', 0, " + someTime + "), ('a', 'k', '{}', 0, " + someTime + ")"
	require.NotContains(t, warningsFor(t, table+rows), "order is unknown")
	require.Contains(t, warningsFor(t, table+" WITHOUT ROWID"+rows, "outbox.order_by=created_at"), "set outbox.order_by to a sequence number")
}
