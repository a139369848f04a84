package config_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
)

// behaviour is what a relay can observe of an outbox's configuration.
func behaviour(l *config.Loaded) map[string]any {
	adopts, c := false, l.Config
	c.AdoptLanes(func() int { adopts = true; return 0 })
	_, listens := l.Origins["http.listen"]
	out := map[string]any{
		"adopts the lane count": adopts, "polls adaptively": l.AdaptivePolling(), "listens when embedded": listens,
		"properties": l.Kafka.Reveal(), "reloads credentials": l.Kafka.Reloadable(),
	}
	for _, e := range l.Entries() {
		out[e.Key] = e.Value
	}
	return out
}

// outboxesOf returns every outbox, with one tenant for an entry that discovers them.
func outboxesOf(t *testing.T, text string, o config.Options) (whole *config.Loaded, each []*config.Loaded) {
	t.Helper()
	whole, problems := load(t, text, o)
	require.Empty(t, problems, text)
	if len(whole.Outboxes()) == 0 {
		return whole, []*config.Loaded{whole}
	}
	for _, e := range whole.Outboxes() {
		if e.Discover != (config.Discover{}) {
			var err error
			e.Loaded, err = e.Tenant("acme")
			require.NoError(t, err)
		}
		each = append(each, e.Loaded)
	}
	return whole, each
}

// requirePrintsFaithfully prints the whole file and each outbox on one host, and loads them on another with environ.
func requirePrintsFaithfully(t *testing.T, source string, environ ...string) {
	t.Helper()
	there := config.Options{Hostname: "server", Environ: environ}
	whole, each := outboxesOf(t, source, config.Options{Hostname: "laptop"})
	_, want := outboxesOf(t, source, there)
	for _, origins := range []bool{false, true} {
		_, got := outboxesOf(t, whole.YAML(origins), there)
		require.Len(t, got, len(want))
		for i := range want {
			require.Equal(t, behaviour(want[i]), behaviour(got[i]), whole.YAML(origins))
			alone, _ := outboxesOf(t, each[i].YAML(origins), there)
			alone.AdoptLanes(func() int { return want[i].Relay.Lanes })
			require.Equal(t, behaviour(want[i]), behaviour(alone), each[i].YAML(origins))
		}
	}
}

func TestPrintedFile_BehavesLikeItsSource(t *testing.T) {
	t.Parallel()
	file := "kafka_properties_file: " + secretFile(t, "bootstrap.servers=a:1\nclient.id=shop\nsasl.username=u\nsasl.password=p\n"+
		"schema.registry.url=https://registry\nbasic.auth.user.info=u:p\n")
	const registry = `kafka: {schema.registry.url: "https://registry", schema.registry.ssl.truststore.location: /ca.pem}`
	settings := map[string]string{
		"defaults":              "topic: t",
		"defaults that are set": `relay: {lanes: 16, poll_interval: 500ms, name: laptop, session_timeout: 10s, delivery: exactly-once}`,
		"other values":          "relay: {lanes: 4, poll_interval: 2s, name: r, session_timeout: 20s, delivery: at-least-once}",
		"empty name":            `relay.name: ""`,
		"single":                "relay.claim: single",
		"rows":                  "relay: {claim: rows, after_send: delete}",
		"log-only":              "relay: {source: tail, after_send: leave, snapshot: never}",
		"retry schedule":        "relay.retry.schedule: [1m, 1h]",
		"consumer protocol":     "kafka.group.protocol: consumer",
		"properties file":       file,
		"removed property":      file + `, kafka.client.id: ""`,
		"another registry":      file + `, kafka.schema.registry.url: "https://other", schema_registry.url: "https://registry"`,
		"inherited registry":    registry + ", record.value.format: avro",
		"none":                  "topic: t, outbox.preset: none, outbox.columns: {id: id, payload: body, sent_at: sent}",
	}
	for _, preset := range config.Presets() {
		if settings[preset] == "" {
			settings[preset] = "topic: t, outbox.preset: " + preset
		}
	}
	sources := map[string]string{
		"listen address":          `http.listen: "127.0.0.1:8080"`,
		"entry with its own file": file + ", outboxes: [{outbox.name: a, kafka_properties_file: " + secretFile(t, "bootstrap.servers=b:1") + "}]",
		"entry uses the registry": registry + ", outboxes: [{outbox.name: a, record.value.format: avro}]",
		"entry unsets shared keys": `relay: {lanes: 8, poll_interval: 1s, name: r, retry.backoff.max: 1m}, routes: [{topic: t}], kafka.client.id: c, outbox.where: {a: b},
  outboxes: [{outbox: {name: a, where: {a: null}}, routes: null, kafka.client.id: null,
  relay: {lanes: null, poll_interval: null, name: "", retry: {backoff.max: null, schedule: [1m]}}}]`,
	}
	for name, keys := range settings {
		sources[name+"/alone"] = keys
		sources[name+"/shared"] = keys + ", outboxes: [{outbox.name: a}]"
		sources[name+"/entry"] = "outboxes: [{outbox.name: a, " + keys + "}, {outbox: {name: b, table: b}}]"
		sources[name+"/tenant"] = `outboxes: [{discover.databases: "*", outbox.name: "${tenant}", ` + keys + "}]"
	}
	for name, source := range sources {
		t.Run(name, func(t *testing.T) {
			requirePrintsFaithfully(t, `{database.url: "postgres://relay@db/shop", `+source+"}")
		})
	}
}

func TestPrintedFile_TakesVariablesLikeItsSource(t *testing.T) {
	t.Parallel()
	for variable, source := range map[string]string{
		"RELAY_CLAIM=rows": "{}", "KAFKA_GROUP_PROTOCOL=consumer": "{}", "DATABASE_URL=postgres://relay@db/shop": "outbox.preset: cap",
	} {
		name, _, _ := strings.Cut(variable, "=")
		t.Run(name, func(t *testing.T) { requirePrintsFaithfully(t, source, "POSTRIDER_"+variable) })
	}
}
