package debezium

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/text/envref"
)

var (
	// harmless matches the settings that are known not to affect an outbox record.
	harmless = regexp.MustCompile(`^(tasks\.max(\.enforce)?|plugin\.name|topic\.(prefix|delimiter|naming\.strategy|transaction|heartbeat\.prefix)|` +
		`database\.server\.(id|name)|tombstones\.on\.delete|include\.(schema\.\w+|query|unknown\.datatypes)|poll\.interval\.ms|` +
		`(schema|database)\.(include\.list|whitelist)|(schema|database|table)\.(exclude\.list|blacklist)|table\.ignore\.builtin|` +
		`provide\.transaction\.metadata|message\.key\.columns|exactly\.once\.support|offsets\.storage\.topic|read\.only|` +
		`(schema\.refresh|lsn\.flush|hstore\.handling|interval\.handling|inconsistent\.schema\.handling)\.mode|flush\.lsn\.source|` +
		`replica\.identity\.autoset\.values|custom\.metric\.tags|query\.fetch\.size|predicates|plugin\.path|skip\.messages\.without\.change|` +
		`internal\.(key|value)\.converter.*|config\.(action\.reload|providers.*)|` +
		`(slot|publication|publish|heartbeat|max\.batch|max\.queue|offset|errors|schema\.history|database\.history|snapshot|incremental\.snapshot|` +
		`signal|notification|retriable|status\.update|connect|event\.(processing|deserialization)|gtid|binlog|xmin|transaction\.boundary|predicates)\..*)$`)
	settingName  = regexp.MustCompile(`^[a-z][\w-]*(\.[\w-]+)+$|^(converters|predicates)$`)
	notTopicText = regexp.MustCompile(`[^\w.-]+`)
)

// differs marks the notes that consumers would notice.
const differs = "RECORDS WILL DIFFER: "

// Options holds what a connector's own settings do not say.
type Options struct {
	Brokers string            // overrides the connector's and the worker's
	Worker  map[string]string // nil if unknown
	Table   string            // which of the connector's tables to relay; empty for all
	Environ []string
}

// importer removes each setting as it translates it, so that what remains can be reported.
type importer struct {
	Options
	settings map[string]string
	scheme   string
	router   string   // prefix of the event router's settings
	lines    []string // of YAML
	notes    []string

	// predicate is the prefix of the settings of the router's TopicNameMatches predicate, if it has one.
	predicate string
	negated   bool

	patterns    int // how many have been translated
	topicPrefix string
	version1    bool // the connector is for Debezium 1
}

// Import returns a configuration file for a connector's settings, and a note for everything that it could not
// translate. Neither contains secrets. The file loads once the environment variables that it names are set.
func Import(settings map[string]string, o Options) (file string, notes []string, err error) {
	if err := cmp.Or(checkLimits(settings), checkLimits(o.Worker)); err != nil {
		return "", nil, err
	}
	m := &importer{Options: o, settings: maps.Clone(settings), topicPrefix: cmp.Or(settings["topic.prefix"], settings["database.server.name"]),
		version1: settings["topic.prefix"] == ""}
	if err := m.connectorClass(); err != nil {
		return "", nil, err
	}
	later, err := m.findRouter()
	if err != nil {
		return "", nil, err
	}
	if tables := m.outboxes(); tables != nil {
		m.writeOutboxes(tables, later)
	} else if table, err := m.table(); err == nil {
		m.write(table, later)
	} else {
		return "", nil, err
	}

	var b strings.Builder
	b.WriteString("# Translated from a Debezium connector. Follow docs/migrate/debezium.md to cut over.\n")
	for _, note := range m.notes {
		b.WriteString("# - " + note + "\n")
	}
	file = b.String() + strings.Join(m.lines, "\n") + "\n"
	if err := checkLoads(file); err != nil {
		return "", nil, err
	}
	return file, m.notes, nil
}

// write translates the connector for one table. later holds the transforms after the router.
func (m *importer) write(table chosenTable, later []string) {
	database, name := "", table.qualified
	if before, after, found := strings.Cut(name, "."); found && table.discover != "" {
		if name = after; m.scheme != "postgres" {
			database = "information_schema" // discovery replaces it
		}
	} else if found && m.scheme != "postgres" {
		database, name = before, after
	}
	m.database(database)
	m.kafka()
	m.line("outbox:\n  preset: debezium")
	m.line("  name: %q\n  table: %q", m.name()+table.suffix, name)
	m.record(table.qualified, later)
	m.line("relay:\n  snapshot: never # the connector has published the existing rows; if it never ran, use initial")
	m.topicCreation()
	m.remaining()
}

func (m *importer) connectorClass() error {
	class := m.choice("connector.class")
	for scheme, known := range map[string]string{"postgres": postgresConnector, "mysql": mysqlConnector, "mariadb": mariadbConnector} {
		if isClass(class, known) {
			m.scheme = scheme
			return nil
		}
	}
	switch {
	case class == "":
		return errors.New("has no connector.class")
	case strings.ContainsAny(class, `"'`):
		return errors.New("has quotes around connector.class, which Java properties treat as part of the value")
	}
	return errors.New("has a connector.class other than Debezium's for PostgreSQL, MySQL or MariaDB")
}

// checkLoads finds values that Postrider does not accept, such as a topic name that Kafka would refuse.
func checkLoads(file string) error {
	// The variables are set below. Under their own names, some would also override settings.
	file = strings.ReplaceAll(file, "${env:POSTRIDER_", "${env:IMPORTED_")
	var environ []string
	for _, reference := range envref.Pattern.FindAllStringSubmatch(file, -1) {
		environ = append(environ, reference[1]+"=1")
	}
	_, err := config.Load(config.Options{File: "-", Stdin: strings.NewReader(file), Environ: environ})
	problems, _ := errors.AsType[config.Problems](err)
	for _, p := range problems {
		if !strings.HasSuffix(p.Thing, ".url") || len(environ) == 0 {
			return fmt.Errorf("cannot be translated: %s: %s", p.Thing, p.Reason)
		}
	}
	if problems == nil {
		return err
	}
	return nil
}

// checkLimits bounds the notes, which repeat a key for each item of its list.
func checkLimits(settings map[string]string) error {
	const maxKey, maxItems, maxSettings = 1024, 1000, 5000
	if len(settings) > maxSettings {
		return fmt.Errorf("has more than %d settings", maxSettings)
	}
	for key, value := range settings {
		if len(key) > maxKey {
			return fmt.Errorf("has a key longer than %d bytes", maxKey)
		}
		if (key == "transforms" || strings.HasSuffix(key, ".placement")) && len(list(value)) > maxItems {
			return fmt.Errorf("has more than %d items in a list of transforms or placements", maxItems)
		}
	}
	return nil
}

// take consumes a setting and its former names, and returns the first value.
func (m *importer) take(keys ...string) (value string) {
	for _, key := range keys {
		value = cmp.Or(value, m.settings[key])
		delete(m.settings, key)
	}
	return value
}

func (m *importer) line(format string, args ...any) {
	m.lines = append(m.lines, strings.Split(fmt.Sprintf(format, args...), "\n")...)
}

// note escapes control characters, since notes go to terminals and YAML comments.
func (m *importer) note(key, text string) {
	quoted := strconv.Quote(key + ": " + text)
	m.notes = append(m.notes, quoted[1:len(quoted)-1])
}

func (m *importer) name() string {
	name := cmp.Or(m.take("name"), m.topicPrefix, "outbox")
	if notTopicText.MatchString(name) { // a hash keeps different connectors apart
		name = fmt.Sprintf("outbox-%08x", crc32.ChecksumIEEE([]byte(name)))
		m.note("name", "cannot be part of a topic name; outbox.name is "+name)
	}
	return name
}

func (m *importer) database(name string) {
	port, tls := "5432", []string{"sslmode", "sslrootcert", "sslcert", "sslkey"}
	if m.scheme != "postgres" {
		port, tls = "3306", []string{"ssl.mode"}
		m.take("database.dbname") // the MySQL connector ignores it
	}
	host := m.required("database.hostname", "", func(host string) string {
		return strings.TrimSuffix(net.JoinHostPort(strings.Trim(host, "[]"), ""), ":")
	})
	address := m.scheme + "://" + host + ":" + m.required("database.port", port, url.PathEscape) +
		"/" + m.required("database.dbname", name, url.PathEscape)
	separator := "?"
	for _, option := range tls {
		if key := "database." + option; m.settings[key] != "" {
			address += separator + strings.Replace(option, "ssl.mode", "sslMode", 1) + "=" + m.required(key, "", url.QueryEscape)
			separator = "&"
		}
	}
	m.line("database:\n  url: %q\n  user: %q", address, m.required("database.user", "", strings.TrimSpace))
	if password := m.take("database.password"); variable(password) != "" {
		m.line("  password: %q", "${env:"+variable(password)+"}")
	} else if password != "" {
		m.note("database.password", "not copied; set POSTRIDER_DATABASE_PASSWORD or POSTRIDER_DATABASE_PASSWORD_FILE")
	}
}

func (m *importer) kafka() {
	const key = "bootstrap.servers"
	own := m.take("producer.override."+key, key)
	brokers := cmp.Or(own, m.Worker[key], m.take("schema.history.internal.kafka."+key, "database.history.kafka."+key), "localhost:9092")
	if m.Brokers != "" {
		brokers = m.Brokers
	}
	m.line("kafka:\n  bootstrap.servers: %q", m.carry(key, brokers))
	m.note("kafka", "compare bootstrap.servers and the security settings with the Connect worker's configuration")
	for _, name := range []string{"security.protocol", "compression.type", "max.request.size", "sasl.mechanism"} {
		if value := cmp.Or(m.take("producer.override."+name), m.Worker["producer."+name]); value != "" {
			m.line("  %s: %q", name, m.carry(name, value))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(m.Worker)) {
		if name, ok := strings.CutPrefix(key, "producer."); ok && changesRecords(name) {
			m.note("worker's "+key, differs+"partitioners and interceptors are not applied")
		}
	}
}

// topicCreation continues the relay section. Groups of topics with their own settings are left for remaining.
func (m *importer) topicCreation() {
	const partitionsKey, replicasKey = "topic.creation.default.partitions", "topic.creation.default.replication.factor"
	partitions, errPartitions := strconv.Atoi(m.settings[partitionsKey])
	replicas, errReplicas := strconv.Atoi(m.settings[replicasKey])
	if errPartitions != nil || errReplicas != nil || m.settings["topic.creation.groups"] != "" || m.Worker["topic.creation.enable"] == "false" {
		return
	}
	m.take(partitionsKey, replicasKey, "topic.creation.enable")
	m.line("  create_topics: {partitions: %d, replication_factor: %d}", partitions, replicas)
}

func changesRecords(producerSetting string) bool {
	return slices.Contains([]string{"partitioner.class", "partitioner.ignore.keys", "interceptor.classes"}, producerSetting)
}

func (m *importer) remaining() {
	var unneeded []string
	for _, key := range slices.Sorted(maps.Keys(m.settings)) {
		producerSetting, producer := strings.CutPrefix(key, "producer.override.")
		switch {
		case !settingName.MatchString(key): // possibly the rest of a secret that was broken over two lines
			m.note("connector", "ignored an entry that does not look like a setting")
		case key == "heartbeat.action.query" && m.settings[key] != "":
			m.note(key, "this query stops running with the connector; if it deletes old outbox rows, set retention.sent instead")
		case harmless.MatchString(key), key == "skipped.operations" && !strings.ContainsAny(m.settings[key], "c$"):
			unneeded = append(unneeded, key)
		case producer && changesRecords(producerSetting):
			m.note(key, differs+"partitioners and interceptors are not applied")
		case producer:
			m.note(key, "not copied; if needed, set kafka."+producerSetting)
		case strings.HasPrefix(key, "topic.creation."):
			m.note(key, "not translated; create such topics yourself")
		case strings.HasPrefix(key, "database."), strings.HasPrefix(key, "driver."):
			m.note(key, "not copied; if needed, add it to database.url")
		case strings.HasPrefix(key, "column.mask."), strings.HasPrefix(key, "column.truncate."):
			m.note(key, differs+"columns are published whole and in clear; for fields of the payload, see protect.rules")
		default:
			m.note(key, differs+"not translated, and not known to be harmless")
		}
	}
	if len(unneeded) > 0 {
		m.note("not needed", strings.Join(unneeded, ", "))
	}
}

// takeAll consumes the settings under a prefix, and returns them without it.
func (m *importer) takeAll(prefix string) map[string]string {
	taken := under(m.settings, prefix)
	for name := range taken {
		delete(m.settings, prefix+name)
	}
	return taken
}

func under(settings map[string]string, prefix string) map[string]string {
	found := map[string]string{}
	for key, value := range settings {
		if name, ok := strings.CutPrefix(key, prefix); ok {
			found[name] = value
		}
	}
	return found
}

// isClass also accepts the short names that Connect resolves, but not another package's class of the same name.
func isClass(name, class string) bool {
	short := class[strings.LastIndex(class, ".")+1:]
	return name == class || name == short || name+"Converter" == short || name+"Connector" == short
}

func list(value string) (items []string) {
	for item := range strings.SplitSeq(value, ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}
