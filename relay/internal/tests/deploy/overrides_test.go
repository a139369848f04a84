package deploy

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

// dottedValues has the style of the released guides.
const dottedValues = `config:
  database.url: postgres://relay@db/shop
  kafka.bootstrap.servers: kafka:9092
  relay.lanes: 4
`

func TestDeploy_DocumentedValuesCanBeOverridden(t *testing.T) {
	text := read(t, guide)
	flags := []string{"--set", "config.database.url=postgres://relay@other/shop"}
	for _, set := range captures(`--set '?([\w.\\]+=[^\s']+)`, text) {
		flags = append(flags, "--set", set)
	}
	for name, values := range map[string]string{
		"guide":       captures("(?s)```yaml\n(.*?)```", text)[0],
		"values.yaml": regexp.MustCompile(`(?m)^# `).ReplaceAllString(captures(`(?m)^(# config:\n(?:#  .*\n)+)`, read(t, valuesFile))[0], ""),
	} {
		t.Run(name, func(t *testing.T) {
			loaded := render(t, values, flags...).load(t, "BILLING_PASSWORD=p")
			require.Equal(t, "postgres://relay@other/shop", loaded.DatabaseURL())
			require.Equal(t, "a:9092,b:9092", loaded.Kafka["bootstrap.servers"].Reveal())
			require.Equal(t, 500, loaded.Relay.Batch)
		})
	}
}

func TestDeploy_ChartRefusesOverridesThatTheRelayCannotRead(t *testing.T) {
	values := tempValues(t, dottedValues+"  outboxes: [{outbox.name: a}]")
	for set, want := range map[string]string{
		`config.relay.lanes=8`:                   `'config.relay\.lanes'`,
		`config.kafka.bootstrap.servers=b:9092`:  `'config.kafka\.bootstrap\.servers'`,
		`config.kafka.bootstrap\.servers=b:9092`: `'config.kafka\.bootstrap\.servers'`,
		`config.kafka.max.request.size=5`:        `'config.kafka.max\.request\.size=VALUE'`,
		`config.outboxes[0].outbox.name=b`:       `'config.outboxes[0].outbox\.name'`,
		`config.outboxes[0].kafka.linger.ms=5`:   `'config.outboxes[0].kafka.linger\.ms=VALUE'`,
	} {
		_, errs, err := helm(t, "template", "shop", chart, "-f", values, "--set", "image=postrider:1", "--set", set)
		require.Error(t, err, set)
		require.Contains(t, errs, want)
	}
}

func TestDeploy_ChartKeepsAcceptingDottedKeys(t *testing.T) {
	loaded := render(t, dottedValues+`  outbox: null
  outbox.where: {kafka: [a, null]}
  outboxes: [{outbox.name: a, relay: {lanes: 2}}, {outbox: {name: b, table: b}, kafka: {bootstrap.servers: ["c:1", "d:1"]}}]`,
		"--set", `config.relay\.lanes=8,config.relay.batch=5,config.kafka\.bootstrap\.servers=b:9092,config.kafka.linger\.ms=1,config.kafka.acks=all`).load(t)
	require.Equal(t, []int{8, 5, 2}, []int{loaded.Relay.Lanes, loaded.Relay.Batch, loaded.Outboxes()[0].Relay.Lanes})
	require.Equal(t, map[string]string{"bootstrap.servers": "b:9092", "linger.ms": "1", "acks": "all"}, loaded.Kafka.Reveal())
	render(t, "config: null")
}
