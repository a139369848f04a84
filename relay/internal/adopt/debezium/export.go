package debezium

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"net/url"
	"regexp"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/record"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

const routerPrefix = "transforms.outbox."

var (
	templateVariable = regexp.MustCompile(`\$\{\w+\}`)
	notSlotText      = regexp.MustCompile(`[^a-z0-9_]`)
)

type exporter struct {
	*config.Config
	settings map[string]string
	notes    []string
}

// Export returns a connector for the configured table, without secrets, and notes on how it differs from the relay.
func Export(c *config.Config) (Connector, []string, error) {
	if len(c.Protect.Rules) > 0 {
		return Connector{}, nil, diagnosis.Usage.New("protect.rules",
			"Debezium would publish these fields in clear").Say("apply the rules in the writer and remove them here, or keep using the relay")
	}
	x := &exporter{Config: c, settings: map[string]string{
		"tasks.max":                "1",
		"topic.prefix":             c.Outbox.Name,
		"snapshot.mode":            "no_data", // a snapshot would republish sent rows
		"skipped.operations":       "u,d,t",
		"extended.headers.enabled": "false",
		"key.converter":            stringConverter,
		"value.converter":          binaryConverter,
		"transforms":               "outbox",
		routerPrefix + "type":      eventRouter,
		// For a payload column of a text or JSON type.
		"value.converter.delegate.converter.type": stringConverter,
	}}
	if err := errors.Join(x.checkMapping(), x.source(), x.router()); err != nil {
		return Connector{}, nil, err
	}
	columns := c.Outbox.Columns
	x.noteIf(true, "existing rows are skipped and no row is marked as sent; see docs/migrate/debezium.md before replacing a relay")
	x.noteIf(columns.Topic != "", "a row's own topic is ignored; if every row has one, set route.by.field to that column and route.topic.replacement to "+routedByValue)
	x.noteIf(columns.MessageKey != "" && columns.AggregateID != "", "a row's message_key is ignored; if every row has one, set table.field.event.key to that column")
	x.noteIf(columns.Headers != "", "a row's headers are not published")
	x.noteIf(c.Outbox.EventIDPrefix != "", "outbox.event_id_prefix is not translated; event ids lose their prefix")
	x.noteIf(len(c.Routes) > 0, "routes are not translated; every event goes to the default topic")
	x.noteIf(c.Record.Envelope != record.EnvelopeNone, "record.envelope is not translated; the value is the payload")
	x.noteIf(strings.HasPrefix(c.Record.Profile, "cloudevents"), "record.profile is not translated; records are not CloudEvents")
	x.noteIf(c.Catalog.Dir != "", "catalog.dir is not translated; invalid events are published")
	x.noteIf(c.Encoder().Convert != nil || len(c.Record.RenameTopics) > 0, "record formats, placements other than headers and record.rename_topics are not translated")
	x.noteIf(c.Record.Partitioner != "" && c.Record.Partitioner != "murmur2", "record.partitioner is not translated; the connector uses murmur2, which moves keys to other partitions")
	x.noteIf(c.Record.JSON == "compact", "record.json is not translated")
	x.noteIf(c.Record.Profile != record.ProfileDebezium, "records gain an id header and have no content-type header")
	return Connector{Name: c.Outbox.Name, Config: x.settings}, x.notes, nil
}

func (x *exporter) noteIf(condition bool, note string) {
	if condition {
		x.notes = append(x.notes, note)
	}
}

func (x *exporter) checkMapping() error {
	var keys []string
	for _, c := range mapping.Logical(&x.Outbox.Columns) {
		if c.Name != "id" && mapping.Computed(*c.Column) {
			keys = append(keys, "outbox.columns."+c.Name)
		}
	}
	if x.Outbox.Where != nil {
		keys = append(keys, "outbox.where")
	}
	if keys == nil {
		return nil
	}
	return diagnosis.Usage.New(strings.Join(keys, ", "),
		"Debezium's event router reads only whole columns, of every row").Say("map plain columns and remove any row filter")
}

func (x *exporter) source() error {
	u, err := url.Parse(x.DatabaseURL())
	if err != nil || u.Scheme == "sqlite" || u.Hostname() == "" || strings.Contains(u.Host, ",") || len(u.Path) < 2 {
		return errors.New("database.url must name one TCP host and a database of PostgreSQL, MySQL or MariaDB, not SQLite or a socket")
	}
	table, err := outbox.SplitTable(x.Outbox.Table)
	if err != nil {
		return err
	}
	s, query, database := x.settings, u.Query(), u.Path[1:]
	s["database.hostname"], s["database.user"] = u.Hostname(), cmp.Or(query.Get("user"), u.User.Username())
	if password, _ := u.User.Password(); password != "" || query.Has("password") {
		s["database.password"] = "${env:POSTRIDER_DATABASE_PASSWORD}"
		x.notes = append(x.notes, "database.password is a placeholder; replace it, or enable EnvVarConfigProvider as env on the worker")
	}
	postgres := strings.HasPrefix(u.Scheme, "postgres")
	schema := database
	if len(table) > 1 {
		schema = table[len(table)-2]
	} else if postgres {
		schema = append(list(query.Get("search_path")), "public")[0]
	}
	s["table.include.list"] = regexp.QuoteMeta(schema) + "." + regexp.QuoteMeta(table[len(table)-1])
	// Slots and server ids are server-wide, so they must differ between databases too.
	hash := crc32.ChecksumIEEE([]byte(database + "/" + x.Outbox.Name))
	if postgres {
		x.postgres(u, hash)
		return nil
	}
	s["database.include.list"] = regexp.QuoteMeta(schema)
	return x.mysql(u, hash)
}

func (x *exporter) postgres(u *url.URL, hash uint32) {
	s := x.settings
	slot := fmt.Sprintf("debezium_%.40s_%08x", notSlotText.ReplaceAllString(strings.ToLower(x.Outbox.Name), "_"), hash)
	s["connector.class"], s["plugin.name"] = postgresConnector, "pgoutput"
	s["database.port"], s["database.dbname"] = cmp.Or(u.Port(), "5432"), u.Path[1:]
	s["slot.name"], s["publication.name"] = slot, slot
	s["publication.autocreate.mode"], s["publish.via.partition.root"] = "filtered", "true"
	for _, name := range []string{"sslmode", "sslrootcert", "sslcert", "sslkey"} {
		if value := u.Query().Get(name); value != "" {
			s["database."+name] = value
		}
	}
}

func (x *exporter) mysql(u *url.URL, hash uint32) error {
	const history = "schema.history.internal."
	s, query := x.settings, u.Query()
	if x.Kafka["bootstrap.servers"].Empty() {
		return errors.New("the connector keeps its schema history in Kafka; set kafka.bootstrap.servers")
	}
	s["connector.class"] = mysqlConnector
	modes := map[string]string{"false": "disabled", "skip-verify": "required", "verify-ca": "verify_ca", "true": "verify_identity"}
	if u.Scheme == "mariadb" {
		s["connector.class"] = mariadbConnector
		modes = map[string]string{"false": "disable", "skip-verify": "trust", "verify-ca": "verify-ca", "true": "verify-full"}
	}
	if mode := modes[query.Get("tls")]; mode != "" {
		s["database.ssl.mode"] = mode
	}
	s["database.port"], s["database.server.id"] = cmp.Or(u.Port(), "3306"), fmt.Sprint(hash>>2|1<<30)
	s["include.schema.changes"] = "false"
	s[history+"kafka.bootstrap.servers"] = x.Kafka["bootstrap.servers"].Reveal()
	s[history+"kafka.topic"] = x.Outbox.Name + ".schema-history"
	s[history+"store.only.captured.tables.ddl"], s[history+"store.only.captured.databases.ddl"] = "true", "true"
	x.noteIf(query.Has("tls_ca") || query.Has("tls_cert"), "TLS files are not translated; set database.ssl.mode, database.ssl.truststore and database.ssl.keystore")
	x.noteIf(!x.Kafka["security.protocol"].Empty(), "add Kafka's security settings under "+history+"producer and "+history+"consumer")
	return nil
}

func (x *exporter) router() error {
	s, c := x.settings, x.Outbox.Columns
	key := column(cmp.Or(c.AggregateID, c.MessageKey))
	if key == "" {
		return errors.New("the event router needs a key; set outbox.columns.aggregate_id")
	}
	columns := map[string]string{
		"${event_id}": column(c.EventID), "${aggregate_type}": column(c.AggregateType),
		"${aggregate_id}": column(c.AggregateID), "${event_type}": column(c.EventType), "${message_key}": key,
	}
	route, topic := column(cmp.Or(c.AggregateType, c.EventID)), x.Topic
	if variable := templateVariable.FindString(topic); variable != "" {
		if strings.Count(topic, "${") != strings.Count(topic, variable) {
			return errors.New("the event router routes by one column; use at most one variable in topic")
		}
		route, topic = columns[variable], strings.ReplaceAll(topic, variable, routedByValue)
	}
	s[routerPrefix+"route.by.field"], s[routerPrefix+"route.topic.replacement"] = route, topic
	s[routerPrefix+"table.field.event.id"], s[routerPrefix+"table.field.event.key"] = column(c.EventID), key
	s[routerPrefix+"table.field.event.payload"] = column(c.Payload)
	if x.Record.EmptyPayload == "tombstone" {
		s[routerPrefix+"route.tombstone.on.empty.payload"] = "true"
	}
	var headers []config.Header
	if x.Record.Profile != record.ProfileDebezium {
		for _, name := range []string{"event_id", "event_type", "aggregate_type", "aggregate_id"} {
			headers = append(headers, config.Header{Name: name, Value: "${" + name + "}"})
		}
	}
	var placements []string
	for _, h := range append(headers, x.Record.Headers.Add...) {
		if from := cmp.Or(column(h.Column), columns[h.Value]); from != "" && !strings.ContainsAny(from+h.Name, ":,") {
			placements = append(placements, from+":header:"+h.Name)
		} else {
			x.notes = append(x.notes, fmt.Sprintf("header %q is left out; the event router can only copy a column", h.Name))
		}
	}
	if len(placements) > 0 {
		s[routerPrefix+"table.fields.additional.placement"] = strings.Join(placements, ",")
	}
	return nil
}

// column returns the first alternative of a column mapping.
func column(mapping string) string {
	name, _, _ := strings.Cut(strings.TrimSuffix(mapping, "?"), "|")
	return name
}
