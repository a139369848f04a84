package debezium

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/config"
)

func fixture(t testing.TB, extension string) string {
	text, err := os.ReadFile("testdata/orders." + extension)
	require.NoError(t, err)
	return string(text)
}

func translate(text string) (string, []string, error) {
	settings, err := Read(strings.NewReader(text))
	if err != nil {
		return "", nil, err
	}
	return Import(settings, "")
}

func load(t *testing.T, file string) *config.Config {
	t.Helper()
	l, err := config.Load(config.Options{File: "-", Stdin: strings.NewReader(file)})
	require.NoError(t, err, file)
	return &l.Config
}

func TestImportReadsEveryFormat(t *testing.T) {
	rest, properties := fixture(t, "json"), fixture(t, "properties")
	settings, err := Read(strings.NewReader(rest))
	require.NoError(t, err)
	bare, err := json.Marshal(settings)
	require.NoError(t, err)
	for _, text := range []string{rest, string(bare), properties, "\ufeff" + rest, strings.ReplaceAll(properties, "\n", "\r\n")} {
		file, _, err := translate(text)
		require.NoError(t, err)
		require.NotContains(t, file, differs)
		c := load(t, file)
		require.Equal(t, "postgres://cdc@db.example:6543/shop?sslmode=require", c.DatabaseURL())
		require.Equal(t, []string{"orders", "sales.outboxevent", "tail", "leave", "never"},
			[]string{c.Outbox.Name, c.Outbox.Table, c.Relay.Source, c.Relay.AfterSend, c.Relay.Snapshot})

		event := &relay.Event{ID: "e1", AggregateType: "Order", Type: "Paid", Payload: []byte(" \n"),
			Headers: []relay.Header{{Name: "ID"}, {Name: "eventtype"}, {Name: "traceparent"}}}
		router, encoder := c.Router(), c.Encoder()
		destination, failure := router.Route(event)
		require.Nil(t, failure)
		record, failure := encoder.Encode(event, destination)
		require.Nil(t, failure)
		require.Equal(t, relay.Record{Topic: "Order.events", Headers: []relay.Header{{Name: "id", Value: []byte("e1")},
			{Name: "eventType", Value: []byte("Paid")}, {Name: "eventId", Value: []byte("e1")}, {Name: "traceparent"}}}, record)
	}
}

func TestImportNamesWhatItCannotTranslate(t *testing.T) {
	const placement = "transforms.box.table.fields.additional.placement="
	for setting, want := range map[string]string{
		"key.converter=org.apache.kafka.connect.json.JsonConverter":           "other partitions",
		"value.converter=JsonConverter\nvalue.converter.schemas.enable=false": "quoted JSON string",
		"value.converter=io.confluent.connect.avro.AvroConverter":             differs + "AvroConverter",
		"value.converter=": "set by the worker",
		"value.converter.basic.auth.user.info=a:hunter2": "not translated",
		"producer.override.sasl.jaas.config=x\nhunter2":  "not copied",
		"header.converter=JsonConverter":                 differs,
		"transforms.box.table.expand.json.payload=true":  differs,
		"transforms.box.route.topic.regex=(a|b).*":       "OUTBOX_TOPIC",
		"transforms.m.type=MaskField\ntransforms=box, m": differs,
		"name=订单":                               "outbox-[0-9a-f]{8}",
		"table.include.list=a.OutboxEvent":      "ignores case",
		"table.include.list=a.b,a.c":            "OUTBOX_TABLE",
		"database.user=${file:/secrets:user}":   "DATABASE_USER",
		placement + "type:envelope":             differs,
		placement + "tenant:header,type:header": differs + "tenant",
	} {
		file, _, err := translate(fixture(t, "properties") + setting)
		require.NoError(t, err)
		key, _, _ := strings.Cut(setting, "=")
		require.Regexp(t, "# - "+key+": .*"+want, file)
		require.NotContains(t, file, "hunter2")
	}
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
		file, _, err := Import(connector.Config, "")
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
