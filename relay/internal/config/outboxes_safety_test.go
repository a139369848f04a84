package config_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
)

func TestOutboxes_SharedEventIDPrefixLoadsWithAWarning(t *testing.T) {
	t.Parallel()
	const mapped = sharedSettings + "topic: orders\noutbox: {table: events, event_id_prefix: shop-, columns: {event_id: id}}\n"
	const tenants = `{discover.schemas: "t_*", outbox.name: "${tenant}"`
	for name, c := range map[string]struct{ entries, notice string }{
		"tenants in one topic":     {entries: tenants + "}", notice: "same for every tenant"},
		"listed in one topic":      {entries: "{outbox.name: a}, {outbox.name: b, outbox.table: other}", notice: "have the same outbox.event_id_prefix"},
		"a prefix for each tenant": {entries: tenants + `, outbox.event_id_prefix: "${tenant}-"}`},
		"a topic for each tenant":  {entries: tenants + `, topic: "${tenant}"}`, notice: "same for every tenant"},
		"listed in two topics":     {entries: "{outbox.name: a}, {outbox.name: b, outbox.table: other, topic: b}", notice: "have the same outbox.event_id_prefix"},
		"ids of their own":         {entries: tenants + ", outbox.columns.event_id: uuid}", notice: "same for every tenant"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l, problems := load(t, mapped+"outboxes: ["+c.entries+"]", config.Options{})
			require.Empty(t, problems)
			require.Contains(t, strings.Join(l.Notices, "\n"), c.notice)
			require.Equal(t, c.notice == "", len(l.Notices) == 0, l.Notices)
		})
	}
}

func TestOutboxes_EntrySaysWhetherItKeepsTheSharedProtection(t *testing.T) {
	t.Parallel()
	const shared = sharedSettings + `protect.rules: [{event_type: "*", drop: [password]}]` + "\nrecord.headers.deny: [x-secret]\n"
	const own = "protect.rules: [{event_type: Paid, mask: [card]}], record.headers.deny: [x-other]"
	for entry, lost := range map[string]string{own: `drop "password".*denied header "x-secret"`, "protect.rules: null": `drop "password"`, "record.headers.deny: []": "x-secret"} {
		_, problems := load(t, shared+"outboxes: [{outbox.name: a, "+entry+"}]", config.Options{})
		require.Regexp(t, lost+".*set protect.shared: add", problems)
	}
	for name, c := range map[string]struct {
		entry string
		rules int
		deny  []string
	}{
		"replace":         {own + ", protect.shared: replace", 1, []string{"x-other"}},
		"add":             {own + ", protect.shared: add", 2, []string{"x-secret", "x-other"}},
		"nothing to add":  {"protect.shared: add", 1, []string{"x-secret"}},
		"nothing is lost": {`protect.rules: [{event_type: "*", mask: [password, card]}]`, 1, []string{"x-secret"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l, problems := load(t, shared+"outboxes: [{outbox.name: a, "+c.entry+"}]", config.Options{})
			require.Empty(t, problems)
			require.Len(t, l.Outboxes()[0].Protect.Rules, c.rules)
			require.Equal(t, c.deny, l.Outboxes()[0].Record.Headers.Deny)
			require.Empty(t, l.Notices)
		})
	}
}
