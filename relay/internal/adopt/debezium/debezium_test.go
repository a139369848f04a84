package debezium

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
)

func fixture(t testing.TB, extension string) string {
	text, err := os.ReadFile("testdata/orders." + extension)
	require.NoError(t, err)
	return string(text)
}

func translate(text string) (string, []string, error) {
	settings, worker, err := Read(strings.NewReader(text), "")
	if err != nil {
		return "", nil, err
	}
	return Import(settings, Options{Worker: worker, Environ: []string{"YES=true"}})
}

func load(t *testing.T, file string) *config.Config {
	t.Helper()
	l, err := config.Load(config.Options{File: "-", Stdin: strings.NewReader(file)})
	require.NoError(t, err, file)
	return &l.Config
}

func TestImportReadsEveryFormat(t *testing.T) {
	rest, properties := fixture(t, "json"), fixture(t, "properties")
	settings, _, err := Read(strings.NewReader(rest), "")
	require.NoError(t, err)
	bare, err := json.Marshal(settings)
	require.NoError(t, err)
	for _, text := range []string{rest, string(bare), properties, fixture(t, "yaml"), strings.ReplaceAll(fixture(t, "yaml"), "\n", "\r\n"), "\ufeff" + rest, strings.ReplaceAll(properties, "\n", "\r\n")} {
		file, _, err := translate(text)
		require.NoError(t, err)
		require.NotContains(t, file, differs)
		c := load(t, file)
		require.Equal(t, "postgres://cdc@db.example:6543/shop?sslmode=require", c.DatabaseURL())
		require.Equal(t, []string{"orders", "sales.outboxevent", "tail", "leave", "never"},
			[]string{c.Outbox.Name, c.Outbox.Table, c.Relay.Source, c.Relay.AfterSend, c.Relay.Snapshot})
		require.Equal(t, []string{"${aggregate_type}.events", "tombstone", "string", "string"}, []string{c.Topic, c.Record.EmptyPayload, c.Record.Key.Format, c.Record.Value.Format})
		require.Equal(t, []config.Header{{Name: "eventType", Column: "type"}, {Name: "eventId", Column: "id"}}, c.Record.Headers.Add)
	}
}

const (
	routerOption = "transforms.box."
	placement    = routerOption + "table.fields.additional.placement="
)

func TestImportTranslatesWithoutAMark(t *testing.T) {
	for setting, want := range map[string]string{
		"value.converter=" + jsonConverter:                                                              "value:\n    format: json-with-schema",
		"key.converter=JsonConverter\nkey.converter.schemas.enable=false":                               "key:\n    format: json\n",
		routerOption + "table.expand.json.payload=${env:YES}":                                           "payload: expand\n",
		routerOption + "table.field.payload=typo":                                                       "ignored, as Debezium 3.6 does: transforms.box.table.field.payload",
		routerOption + "route.topic.regex=(.*)Event\n" + routerOption + "route.topic.replacement=t.$1x": `{match: "(.*)Event", to: "t.${1}x"}`,
		routerOption + "route.topic.replacement=${env:STAGE}.${routedByValue}":                          `topic: "${env:STAGE}.${aggregate_type}"`,
		routerOption + "route.by.field=${file:/a:b}":                                                    `aggregate_type: "${env:TRANSFORMS_BOX_ROUTE_BY_FIELD}"`,
		placement + "id:header,p:partition":                                                             `{name: "id", column: "id"}`,
		"database.user=${DB_USER}":                                                                      `user: "${env:DB_USER}"`,
		"database.user=${file:/secrets:user}":                                                           "replace ${env:DATABASE_USER}",
		"producer.override.sasl.jaas.config=x\nhunter2":                                                 "not copied",
		"topic.creation.default.partitions=3\ntopic.creation.default.replication.factor=-1":             "create_topics: {partitions: 3, replication_factor: -1}",
		"name=订单":                          "outbox.name is outbox-",
		"table.include.list=a.OutboxEvent": "ignores case",
		"value.converter=" + confluentAvro + "\nvalue.converter.schema.registry.url=https://u:hunter2@r:1": "url: \"https://r:1\"\n  user: \"u\"",
		"value.converter=" + confluentAvro + "\nvalue.converter.basic.auth.user.info=u:hunter2":            "POSTRIDER_SCHEMA_REGISTRY_PASSWORD",
	} {
		file, _, err := translate(fixture(t, "properties") + setting)
		require.NoError(t, err, setting)
		require.Contains(t, file, want)
		require.NotContains(t, file, differs)
		require.NotContains(t, file, "hunter2")
	}
}

func TestImportMarksWhatIsNotKnownToBeReproduced(t *testing.T) {
	for setting, want := range map[string]string{
		"value.converter=": "JsonConverter with schemas",
		"value.converter=com.example.StringConverter":                        "not supported",
		"value.converter.converter.encoding=UTF-16BE":                        "UTF-8",
		"value.converter=" + apicurioAvro:                                    "wire format",
		"column.mask.with.3.chars=sales.outboxevent.payload":                 "in clear",
		"some.new.option=1":                                                  "not known to be harmless",
		"producer.override.partitioner.class=X":                              "partitioners",
		"time.precision.mode=nanoseconds":                                    "not supported",
		routerOption + "type=com.example.EventRouter":                        "not Debezium's router",
		routerOption + "table.expand.json.payload=${env:X}":                  "set X",
		routerOption + "route.topic.regex=" + strings.Repeat("a{1000}", 200): "the limit is",
		routerOption + "route.topic.regex=(?!a)(.*)":                         "lookaround",
		"transforms.m.type=MaskField\ntransforms=box, m":                     "not applied",
		"transforms.m.type=RegexRouter\ntransforms=m, box":                   "before the router",
		`table.include.list=a.outbox,t\\d+.outbox`:                           "not relayed by this file: any other table that matches;",
		"table.include.list=.*outbox":                                        "names no table",
		placement + "type":                                                   "is left out",
	} {
		file, _, err := translate(fixture(t, "properties") + setting)
		require.NoError(t, err, setting)
		key, _, _ := strings.Cut(setting, "=")
		require.Regexp(t, "# - "+key+": "+differs+".*"+want, file)
	}
}

func TestImportInheritsAConverterWithTheWorkersOptionsOnly(t *testing.T) {
	worker, err := ReadWorker(strings.NewReader("CONNECT_KEY_CONVERTER=" + jsonConverter + "\nvalue.converter=" + jsonConverter + "\nvalue.converter.schemas.enable=false"))
	require.NoError(t, err)
	settings, _, err := Read(strings.NewReader(fixture(t, "properties")+"key.converter=\nkey.converter.schemas.enable=false\nvalue.converter="), "")
	require.NoError(t, err)
	file, _, err := Import(settings, Options{Worker: worker})
	require.NoError(t, err)
	require.NotContains(t, file, differs)
	record := load(t, file).Record
	require.Equal(t, []string{"json-with-schema", "json"}, []string{record.Key.Format, record.Value.Format})
}

func TestImportRejectsOtherFiles(t *testing.T) {
	for text, want := range map[string]string{
		"": "no connector.class", "[]": "one JSON object", "{\n\"a\": hunter2}": "line 2", `{"config": 1}`: "not an object",
		`connector.class="PostgresConnector"`: "quotes",
		"connector.class=MongoDbConnector":    "other than", "connector.class=" + mysqlConnector: "no EventRouter",
	} {
		_, _, err := translate(text)
		require.ErrorContains(t, err, want)
	}
}

func TestExportRoundTripsWithoutThePassword(t *testing.T) {
	for _, address := range []string{"postgres://u:hunter2@[::1]:1/shop?sslmode=verify-full", "mysql://u:hunter2@h:1/shop?tls=true", "mariadb://u:hunter2@h:1/shop?tls=skip-verify"} {
		c := load(t, "kafka: {bootstrap.servers: 'k:1'}\nrecord: {profile: debezium}\ndatabase: {url: '"+address+"'}")
		connector, _, err := Export(c)
		require.NoError(t, err)
		require.Equal(t, "outbox.event."+routedByValue, connector.Config[routerPrefix+"route.topic.replacement"])
		file, _, err := Import(connector.Config, Options{})
		require.NoError(t, err)
		back := load(t, strings.Replace(file, "${env:POSTRIDER_DATABASE_PASSWORD}", "hunter2", 1))
		require.Equal(t, c.DatabaseURL(), back.DatabaseURL())
		require.Equal(t, c.Topic, back.Topic)
	}
}

func TestExportRejectsWhatDebeziumCannotDo(t *testing.T) {
	_, _, err := Export(load(t, "database: {url: 'sqlite:a.db'}\ntopic: ${aggregate_type}.${event_type}"))
	require.ErrorContains(t, err, "not SQLite")
	require.ErrorContains(t, err, "at most one variable")
}

func FuzzImport(f *testing.F) {
	f.Add(fixture(f, "json"))
	f.Add(fixture(f, "properties"))
	f.Add(fixture(f, "yaml"))
	f.Fuzz(func(t *testing.T, text string) {
		file, notes, _ := translate(text)
		require.False(t, strings.ContainsAny(strings.Join(notes, ""), "\n\r\x1b"))
		require.False(t, strings.ContainsAny(file, "\x00\r\x1b"))
	})
}

func TestImportLimitsNamesAndLists(t *testing.T) {
	connector := func(router string, placements int) string {
		return "connector.class=" + postgresConnector + "\ntransforms=" + router + "\ntransforms." + router + ".type=" + eventRouter +
			"\ntransforms." + router + ".table.fields.additional.placement=" + strings.Repeat("a,", placements)
	}
	_, _, err := translate(connector(strings.Repeat("r", 2000), 1))
	require.ErrorContains(t, err, "a key longer than 1024 bytes")
	_, _, err = translate(connector("outbox", 2000))
	require.ErrorContains(t, err, "more than 1000 items")
}

func TestExportWarnsOnlyIfKeysWouldMove(t *testing.T) {
	for name, moves := range map[string]bool{"murmur2": false, "crc32": true} {
		_, notes, err := Export(load(t, "database: {url: 'postgres://u@h/shop'}\nrecord: {partitioner: "+name+"}"))
		require.NoError(t, err)
		require.Equal(t, moves, strings.Contains(strings.Join(notes, "\n"), "record.partitioner"))
	}
}
