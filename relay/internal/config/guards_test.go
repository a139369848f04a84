package config_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/record"
)

func TestDeniedHeadersAreMatchedAsMeant(t *testing.T) {
	t.Parallel()
	for _, deny := range []string{`["x-*-key"]`, `["cookie, x-partner-key"]`, `"cookie x-partner-key"`, `["cookie|x-partner-key"]`,
		`[" x-partner-key "]`, `["X-Partner-Key:"]`, `["'x-*'"]`, `["x-partner-ke?"]`} {
		l, problems := load(t, "record.headers.deny: "+deny, config.Options{})
		require.Empty(t, problems, deny)
		encoder := l.Encoder()
		rec, _ := encoder.Encode(&event.Event{Headers: []event.Header{{Name: "x-partner-key"}, {Name: "tenant"}}}, record.Destination{})
		assert.Equal(t, []event.Header{{Name: "tenant"}}, rec.Headers[5:], deny)
	}
	for _, pattern := range []string{"^x-", "x-.*", ".*token", "x-.+-key", "x-(a|b)-key", "x-[a-z]*", "x-{a,b}", "x-%", `x-\w+`, "token$", " "} {
		_, problems := load(t, "record.headers.deny: ['"+pattern+"']", config.Options{})
		assert.Contains(t, problems, "record.headers.deny[0]", pattern)
	}
	l, problems := load(t, "record.headers.deny: ['app.*', 'Trace Id', 'ids[0]', '$type']", config.Options{})
	require.Empty(t, problems)
	require.Equal(t, []string{"app.*", "Trace Id", "ids[0]", "$type"}, l.Record.Headers.Deny)
}

func TestExpansionIsLimited(t *testing.T) {
	t.Parallel()
	large := strings.Repeat("x", 100_000)
	rules := func(paths, aliases int) string {
		return "protect: {rules: [&r {event_type: A, drop: [a" + strings.Repeat(",a", paths) + "]}" + strings.Repeat(",*r", aliases) + "]}"
	}
	var nested strings.Builder
	nested.WriteString("a0: &a0 [x]\n")
	for n := range 80 {
		fmt.Fprintf(&nested, "a%d: &a%[1]d [*a%d, *a%[2]d]\n", n+1, n)
	}
	properties := secretFile(t, "client.id="+strings.Repeat("${env:SMALL}", 2000))
	for text, want := range map[string]string{
		"log:\n" + strings.Repeat("  a: 1\n", 2001):     "more than 2000 keys",
		"log: {" + strings.Repeat("a: 1, ", 2001) + "}": "more than 2000 keys",
		large[:2000] + ": [1]":                          "path longer than 1024 bytes",
		rules(600, 600):                                 "once its aliases are expanded",
		nested.String():                                 "once its aliases are expanded",
		"record.headers.deny: [&a " + large + strings.Repeat(",*a", 100) + "]": "once its aliases are expanded",
		"topic: " + strings.Repeat("${env:LARGE}", 100):                        "once its variables are expanded",
		"outbox.columns.payload: " + strings.Repeat("a|", 3000) + "a":          "longer than 4096 bytes",
		"kafka_properties_file: " + properties:                                 "more than 100 placeholders",
	} {
		_, problems := load(t, text, config.Options{Environ: []string{"SMALL=x", "LARGE=" + large}})
		assert.Contains(t, problems[:min(len(problems), 500)], want, text[:30])
	}
	l, problems := load(t, rules(100, 200), config.Options{})
	require.Empty(t, problems)
	require.Len(t, l.Protect.Rules, 201)
	l, problems = load(t, "protect.rules:\n"+strings.Repeat("- event_type: A\n  drop: a\n- {event_type: B, drop: b}\n", 1100), config.Options{})
	require.Empty(t, problems)
	require.Len(t, l.Protect.Rules, 2200)
}

func TestVariablesOfOtherToolsAreIgnored(t *testing.T) {
	t.Parallel()
	for _, name := range strings.Fields("PROJECT_ID PROJECT_DIR PRODUCT_NAME TRACKING_ID TRADING_DESK SCHEMA SCHEMAS SCHEME SCHEMA_NAME SCHEMA_FILE DISCORD_TOKEN " +
		"HOME VERSION IMAGE TAG URL HOST ENV CONSUMER_GROUP " +
		"GROUP START BATCH CONCURRENCY CONTINUE_ON_LOSS CREATE_TOPICS IGNORED_TYPES INITIALIZE_SCHEMA KEY_FILE ON_FAILURE RETRY_FOR UNKNOWN_TYPE_FOR") {
		l, problems := load(t, "", config.Options{Environ: []string{"POSTRIDER_" + name + "=shop"}})
		if assert.Empty(t, problems) {
			assert.Equal(t, []string{"POSTRIDER_" + name + ": not a setting, ignored"}, l.Notices)
		}
	}
	for _, variable := range []string{"PROTECT_RULE=x", "PROTCET_RULES=x", "PROJECT_RULES=x", "PROTECTION_RULES=x", "PROTECTRULES=x",
		"PROTECT_RULES_0_DROP=x", "PROTECT_RULES_FILE=x", "PROTECT_KEY_FILE=x", "PROTEC={rules: [{event_type: A}]}", "FIELD_RULES=[{event_type: A, drop: b}]",
		"CATALOG_DIRECTORY=x", "CATALGO_DIR=x", "RETENTON_SENT=7d", "RETENTION_DAYS=7", "TRACING_URL=x"} {
		_, problems := load(t, "", config.Options{Environ: []string{"POSTRIDER_" + variable}})
		assert.NotEmpty(t, problems, variable)
	}
}

func TestAnUnsetReferenceNamesItsEscape(t *testing.T) {
	t.Parallel()
	_, problems := load(t, `database.password: "a${env:b}c"`, config.Options{})
	require.Contains(t, problems, "$${env:b}")
	l, _ := load(t, `database.password: "a$${env:b}c"`, config.Options{})
	require.Equal(t, "a${env:b}c", l.Database.Password.Reveal())
}
