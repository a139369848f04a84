package config_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
)

const sharedSettings = "database.url: postgres://relay@db/shop\nkafka: {bootstrap.servers: 'k:9092', linger.ms: 5}\nrelay: {batch: 7, claim_timeout: 2m}\n"

func TestOutboxes_EntriesOverrideSharedSettingsKeyByKey(t *testing.T) {
	t.Parallel()
	l, problems := load(t, sharedSettings+`outboxes:
  - outbox.name: shop
    outbox.table: eu.outbox_events
    relay:
  - outbox: {name: billing, preset: article-mysql}
    database: {url: "mysql://bill:own@db2/billing"}
    kafka: {linger.ms: 9}
    relay: {batch: 8, lanes: 3}
`, config.Options{
		Environ: []string{"POSTRIDER_DATABASE_PASSWORD=shared-secret"},
		Flags:   []config.Flag{{Name: "--set relay.batch", Key: "relay.batch", Value: "9"}},
	})
	require.Empty(t, problems)
	shop, billing := l.Outboxes()[0], l.Outboxes()[1]
	require.Equal(t, "postgres://relay:shared-secret@db/shop", shop.DatabaseURL())
	require.Equal(t, "mysql://bill:own@db2/billing", billing.DatabaseURL())
	require.Equal(t, []int{9, 8}, []int{shop.Relay.Batch, billing.Relay.Batch})
	require.Equal(t, []string{"eu.outbox_events", "outbox_event"}, []string{shop.Outbox.Table, billing.Outbox.Table})
	require.Equal(t, shop.Relay.ClaimTimeout, billing.Relay.ClaimTimeout)
	require.Equal(t, map[string]string{"bootstrap.servers": "k:9092", "linger.ms": "9"}, billing.Kafka.Reveal())
	require.Equal(t, "5", shop.Kafka.Reveal()["linger.ms"])
	require.Contains(t, strings.Join(l.Notices, "\n"), "--set relay.batch: ignored for the outboxes that set this key")

	printed := l.YAML(false) + fmt.Sprintf("%+v", l.Config)
	require.NotContains(t, printed, "shared-secret")
	require.NotContains(t, printed, "own@")
}

func TestOutboxes_AnExistingControlTopicDecidesTheLaneCount(t *testing.T) {
	t.Parallel()
	list, _ := load(t, "outboxes: [{outbox.name: a}, {outbox.name: b, relay.lanes: 6}]", config.Options{})
	unset, set := list.Outboxes()[0].Config, list.Outboxes()[1].Config
	alone, _ := load(t, "{}", config.Options{})
	listed := unset.Relay.Lanes
	require.Less(t, listed, alone.Relay.Lanes)
	topic := func(partitions int) func() int { return func() int { return partitions } }
	require.False(t, unset.AdoptLanes(topic(0)), "there is no topic")
	require.True(t, unset.AdoptLanes(topic(alone.Relay.Lanes)))
	require.False(t, set.AdoptLanes(nil), "Kafka is not asked")
	require.False(t, alone.AdoptLanes(topic(32)))
	require.True(t, alone.AdoptLanes(topic(listed)))
}

func TestOutboxes_AnUnknownVariableGetsTheLikeliestHint(t *testing.T) {
	t.Parallel()
	for variable, hint := range map[string]string{"schema": "use ${tenant}, ", "tennant": "did you mean ${tenant}?", "agregate_type": "did you mean ${aggregate_type}?"} {
		text := `outboxes: [{discover.schemas: "t*", outbox.name: "${tenant}", topic: "${` + variable + `}"}]`
		_, err := config.Load(config.Options{File: "-", Stdin: strings.NewReader(text)})
		require.ErrorContains(t, err, hint)
	}
}

func TestOutboxes_TenantNamesStayText(t *testing.T) {
	t.Parallel()
	const tenant = `t "${event_id}/é`
	l, problems := load(t, sharedSettings+`topic: ${tenant}.orders
record.headers.add: [{name: tenant, value: "${tenant}"}]
outboxes:
  - {discover: {schemas: "t*"}, outbox: {name: "shop-${tenant}", table: "${tenant}.events"}}
  - {discover.databases: "t*", outbox.name: "${tenant}", database.url: "jdbc:mysql://db2/?user=relay"}
`, config.Options{})
	require.Empty(t, problems)
	require.Empty(t, l.Notices)
	inSchema, err := l.Outboxes()[0].Tenant(tenant)
	require.NoError(t, err)
	require.Equal(t, "shop-t____event_id___", inSchema.Outbox.Name)
	require.Equal(t, "t____event_id___.orders", inSchema.Topic)
	require.Equal(t, `"t ""${event_id}/é".events`, inSchema.Outbox.Table)
	require.Equal(t, `t "_{event_id}/é`, inSchema.Record.Headers.Add[0].Value)
	inDatabase, err := l.Outboxes()[1].Tenant("t?x=1")
	require.NoError(t, err)
	require.Equal(t, "mysql://relay@db2/t%3Fx=1", inDatabase.DatabaseURL())

	again, problems := load(t, l.YAML(false), config.Options{})
	require.Empty(t, problems)
	require.Equal(t, l.YAML(false), again.YAML(false))
}

func TestOutboxes_ProblemsNameTheEntry(t *testing.T) {
	t.Parallel()
	const archive = "retention: {mode: archive, sent: 1d, archive_dir: /a}"
	for list, want := range map[string]string{
		"[{outbox: {name: a.b}}, {outbox: {name: a_b, table: t}}]":                                                                      `outboxes "a.b" (outboxes[0], line 4) and "a_b" (outboxes[1], line 4) have the same name`,
		"[{outbox.name: a}, {outbox.name: b}]":                                                                                          `"a" (outboxes[0], line 4) and "b" (outboxes[1], line 4) use the same table`,
		"[{outbox.name: a}, {outbox.name: b, database.url: 'postgresql://other@DB:5432/shop?sslmode=require'}]":                         "use the same table",
		"[{outbox.name: a, database.url: 'mysql://r@h/x'}, {outbox: {name: b, table: x.outbox_events}, database.url: 'mysql://r@h/y'}]": "use the same table",
		"[{outbox.name: a, " + archive + "}, {outbox: {name: b, table: t}, " + archive + "}]":                                           "use the same archive directory",
		"[{relay.bacth: 1}]":          "outboxes[0].relay.bacth: unknown key; did you mean relay.batch?",
		"[{discovery: {schemas: a}}]": "did you mean discover?",
		"[{name: a}]":                 "did you mean outbox.name?",
		"[{http.listen: ':1'}]":       "outboxes[0].http: applies to the whole process",
		"[{topic: '${tenant}'}]":      "outboxes[0].topic: ${tenant} is set only in an entry that discovers",
		"[{discover: {}}]":            "outboxes[0].discover: needs either schemas or databases",
		"[{discover.schemas: a}]":     "outboxes[0].outbox.name: is the same for every tenant",
		"[{discover.schemas: a, outbox: {name: '${tenant}', table: s.t}}]":                           "names a schema, which discovery chooses",
		"[{discover.databases: a, outbox.name: '${tenant}', database.url: 'mysql://r@h/${tenant}'}]": "cannot contain ${tenant}",
		"[{discover.schemas: a, outbox.name: '${tenant}', " + archive + "}]":                         "a restore would mix their events",
		"[{outbox.name: a}, {outbox: {name: b, table: public.outbox_events}}]":                       "use the same table",
		"[{outbox.name: a}, {outbox.table: t}]":                                                      "outboxes[1].outbox.name: is required",
		"[{discover: t*, outbox.name: '${tenant}'}]":                                                 "needs either schemas or databases",
		"[{discover.schemas: a, outbox.name: '${tenat}'}]":                                           "use ${tenant}",
		"[]":         "outboxes: is empty",
		"[shop]":     "outboxes[0]: must be a mapping",
		"{shop: {}}": "outboxes: must be a list",
		"[" + strings.Repeat("{},", config.MaxOutboxes+1) + "]": "the limit is 1000",
	} {
		_, problems := load(t, sharedSettings+"outboxes: "+list, config.Options{})
		require.Contains(t, problems, want)
	}
	_, problems := load(t, "relay.batch: 0\noutboxes: [{outbox.name: a}, {outbox.name: b}]", config.Options{Require: []string{"database.url"}})
	require.Equal(t, 1, strings.Count(problems, "relay.batch"), "a shared setting is reported once")
	require.Contains(t, problems, "outboxes[1].database.url")
}
