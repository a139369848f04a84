package config

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/postrider/postrider/relay/internal/record"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
	"github.com/postrider/postrider/relay/internal/text/credential"
)

// docs says what each key is for, as `postrider config init --annotated` prints it above the key. Every key has
// a line here.
var docs = map[string]string{
	"kafka_properties_file": "Path of a Java or librdkafka client.properties. The kafka section overrides it.",

	"database":                 "The database that contains the outbox table.",
	"database.url":             "postgres://user@host:5432/name, mysql://user@host:3306/name, mariadb://… or sqlite:file.db.\nJDBC, SQLAlchemy, libpq and Go MySQL connection strings also work.",
	"database.user":            "Overrides the user in the URL, unless the URL is set at a higher level: flags over variables over the file.",
	"database.password":        "Overrides the password in the same way, and needs no percent-encoding.\nPrefer POSTRIDER_DATABASE_PASSWORD or POSTRIDER_DATABASE_PASSWORD_FILE.",
	"database.known_addresses": "Hosts that the database may move to without a confirming command, such as [db2:5432, \"*.prod.internal\"].\nNone of them may ever lead to a copy, such as staging.",
	"kafka":                    "Kafka client properties, named as in the Java client. For secrets such as sasl.jaas.config, use\nPOSTRIDER_KAFKA_SASL_JAAS_CONFIG or POSTRIDER_KAFKA_SASL_JAAS_CONFIG_FILE.",
	"outbox":                   "The outbox table.",
	"outbox.name":              "Shared by all relays of this table. Each outbox on a Kafka cluster needs its own name.",
	"outbox.preset":            "Table layout: " + strings.Join(Presets(), ", ") + ".",
	"outbox.table":             "Table name, optionally with a schema: billing.outbox_events. With preset: none, the default is outbox.",
	"outbox.columns":           "Column names. Use - for an absent column, \"a|b\" for the first that exists, \"a?\" for an optional one.\nid can list several columns. A record field can be a JSON path, such as body$.orderId, or a constant, such as =Order.",
	"outbox.states":            "Values of the status column. new can list several, including null. sending, failed and dead are optional.",
	"outbox.time_zone":         "Time zone of timestamp columns that store none, such as Asia/Shanghai. Empty: the session's.",
	"outbox.order_by":          "Columns that order the events, or none. A first start needs it unless the database numbers the rows' ids.",
	"outbox.event_id_prefix":   "Text put before every event ID, or none. A first start needs it if the IDs are numbers, which other outboxes also use.",
	"outbox.where":             "Relay only the rows with these values, such as {tenant: [eu, us], deleted_at: null}.",
	"outbox.on_sent":           "Further columns to set when a row is marked as sent, such as {expires_at: now + 24h}.",
	"outbox.schedule_margin":   "In a mapped table, an event that is due more than this long after it was written is ordered by its due time. Any other holds its key.\nnever: the table has no schedules, so every event keeps its place.",
	"outbox.shares_topics":     "Lets a new outbox publish to a topic that another outbox writes to, as shards do. The entries of one outboxes list need not set it.",
	"outbox.cascade":           "refuse: delete no outbox row if a foreign key or trigger would delete other rows with it. allow: delete those too.",

	"routes": "Topics for events whose row has none. The first matching route applies. For example:\n" +
		"  - {match: {aggregate_type: Order}, topic: orders}\n" +
		"  - {match: {event_type: UserDeleted}, topic: \"users-${event_type}\", key: \"${aggregate_id}\", partition: 0}",
	"topic":                                  "Topic for events that match no route. Variables: ${" + strings.Join(record.TemplateVariables, "}, ${") + "}.",
	"record":                                 "The Kafka record format.",
	"record.profile":                         "postrider: headers event_id, event_type, aggregate_type, aggregate_id and content-type.\ndebezium: header id, and the default topic outbox.event.${aggregate_type}.\ncloudevents-binary, cloudevents-structured: CloudEvents 1.0, with the attributes in ce_ headers or in the value.",
	"record.source":                          "The CloudEvents source attribute, a URI reference. Empty: / followed by outbox.name.",
	"record.empty_payload":                   "keep: publish an empty or blank payload as it is. tombstone: publish a null value.",
	"record.json":                            "keep: publish JSON as the database returns it. compact: remove whitespace between tokens.\nauto: compact for a MySQL JSON column with profile debezium, as Debezium does; otherwise keep.",
	"record.headers.add":                     "Headers added to every record, such as [{name: eventType, value: \"${event_type}\"}, {name: tenant, column: tenant_id}].",
	"record.headers.omit":                    "Headers of the profile to leave out.",
	"record.headers.format":                  "raw, or string, json or json-with-schema, as Kafka Connect's converters write them.",
	"record.key":                             "",
	"record.key.format":                      "The formats are those of record.value.format.",
	"record.key.subject":                     "Subject of the key's schema. Takes ${topic} and the variables of topic.",
	"record.key.version":                     "Version of the key's subject. 0: the version that the topic's newest keys use, or the latest if the topic is empty.\nAnother version changes each key's bytes, and so its partition.",
	"record.value":                           "",
	"record.value.format":                    "raw: the payload's bytes. avro, json-schema: the JSON payload under the subject's newest schema that it fits.\nstring, json, json-with-schema, connect-avro: as Kafka Connect's converters write the column.",
	"record.value.subject":                   "Subject of the value's schema. Takes ${topic} and the variables of topic.",
	"record.value.payload":                   "text: a string. expand: a struct made of its JSON, as Debezium does. expand-with-nulls: with its null fields.",
	"record.value.bytes":                     "convert: the format applies to a binary payload too. keep: publish its bytes.",
	"record.value.fields":                    "Columns to put beside the payload in the value, such as [{name: eventType, column: type}].",
	"record.value.name":                      "Schema name of the struct that holds the payload and record.value.fields. Takes the variables of topic.",
	"record.types":                           "How Kafka Connect's formats type a column.",
	"record.types.binary":                    "Binary columns in Kafka Connect's formats: bytes, base64, base64-url-safe or hex.",
	"record.types.decimal":                   "Decimal columns in Kafka Connect's formats: precise, double or string.",
	"record.types.time":                      "Time columns in Kafka Connect's formats. adaptive: the column's precision. connect: milliseconds.",
	"record.partitioner":                     "How a key chooses its partition: murmur2 (Java), crc32 (librdkafka) or fnv1a (sarama). Changing it moves keys.",
	"record.partition":                       "Column that holds the partition. NULL: by key.",
	"record.timestamp":                       "Column that holds the record's timestamp, in UTC unless it has a zone. NULL: the time of publishing.",
	"record.trace_context":                   "Column that holds a trace context as Java properties, such as Debezium's tracingspancontext.",
	"record.rename_topics":                   "Regular expressions that rename the topic chosen by routes or topic, applied in order, such as [{match: \"(.*)Event\", to: \"events.${1}\"}].",
	"schema_registry":                        "A registry with Confluent's API, for the formats avro, json-schema and connect-avro.",
	"schema_registry.url":                    "One or more URLs, separated by commas. The default is the Kafka property schema.registry.url.",
	"schema_registry.user":                   "User for basic authentication.",
	"schema_registry.password":               "Prefer POSTRIDER_SCHEMA_REGISTRY_PASSWORD or POSTRIDER_SCHEMA_REGISTRY_PASSWORD_FILE.",
	"schema_registry.token":                  "Bearer token, instead of a user. Prefer POSTRIDER_SCHEMA_REGISTRY_TOKEN_FILE, which is read for each request.",
	"schema_registry.ca_file":                "PEM certificates to trust instead of the system's.",
	"schema_registry.cert_file":              "PEM client certificate.",
	"schema_registry.key_file":               "PEM key of the client certificate.",
	"schema_registry.new_schemas":            "register: connect-avro registers a schema for each new shape of payload. refuse: such an event becomes DEAD.",
	"record.envelope":                        "none: the value is the payload. json: {eventId, eventType, aggregateId, occurredAt, payload}.\neventuate: {headers, payload}, for Eventuate Tram consumers.",
	"record.content_type":                    "Default content-type header.",
	"record.headers":                         "",
	"record.headers.deny":                    "Row headers that are not published. Case is ignored, and * and ? are wildcards.\nThey add to the names of credentials, such as authorization, cookie, api_key and access_token.",
	"record.headers.allow":                   "Whole names of row headers that are published although they are denied.",
	"catalog":                                "",
	"catalog.dir":                            "Directory of JSON Schemas named <event_type>.json. Events that do not match their schema become DEAD.",
	"protect":                                "Field rules, applied before a payload is published or displayed.",
	"protect.encryption_key_file":            "Keys for encrypt rules, from postrider keys create.",
	"protect.hash_key_file":                  "Key for hash rules, from postrider keys create --hash.",
	"protect.shared":                         "Under outboxes: add or replace. Whether an entry's protect.rules and record.headers.deny add to the shared ones. Required if an entry would lose one.",
	"protect.removed":                        "Fields that earlier rules protected, and that may now be published in clear, such as OrderCreated$.card.number. Without a type, a path applies to all.",
	"protect.rules":                          "JSON paths to keep, drop, mask, hash or encrypt, per event type (\"*\" for all). For example:\n  - {event_type: OrderCreated, encrypt: [card.number], drop: [\"items[*].note\"]}",
	"relay":                                  "Polling, publishing and retries.",
	"relay.name":                             "This instance's name in locks and logs. Empty: the host name.",
	"relay.source":                           "poll: query the table. tail: follow PostgreSQL's WAL or MySQL's binlog, which removes the idle delay.",
	"relay.claim":                            "lanes: relays share the keys through a consumer group; ordered per key.\nsingle: one active relay, others on standby; ordered per key; needs no consumer group.\nrows: relays claim individual rows; unordered across relays and after a crash.",
	"relay.lanes":                            "Number of lanes in lanes mode. To change it later, run postrider lanes reset.\nIn an outboxes list, the default is the control topic's partition count, or 6 for a new outbox.",
	"relay.min_active":                       "Relays that always hold lanes. The others stand by without polling, and help with a lasting backlog if that is faster.",
	"relay.batch_interval":                   "Least time between batches that are not full. 70ms spares the brokers under steady traffic, and adds about half of it to the latency.",
	"relay.flows":                            "Concurrent publishing pipelines, each with a share of the keys. Light traffic uses one. Under outboxes: 1.",
	"relay.session_timeout":                  "How long an unresponsive relay keeps its lanes. Brokers require at least 6s by default.\nWith kafka.group.protocol: consumer, the brokers set it instead.",
	"relay.delivery":                         "exactly-once: read_committed consumers see each event once. Requires lanes mode and Kafka 3.7 or later.\nat-least-once: a crash can cause duplicates with the same ID. The default in single and rows modes.",
	"relay.batch":                            "Maximum events per read and per batch. While it is unset, exactly-once batches of a backlog may be four times as large.",
	"relay.batch_bytes":                      "Maximum bytes per read.",
	"relay.poll_interval":                    "Delay between polls while idle. Unless it is set, the relay polls more often when that is cheap.",
	"relay.retry":                            "Retries of events that Kafka rejects. A Kafka outage does not count as an attempt.",
	"relay.retry.backoff":                    "",
	"relay.retry.backoff.initial":            "Delay before the first retry.",
	"relay.retry.backoff.factor":             "Multiplier for each further retry.",
	"relay.retry.backoff.max":                "Maximum delay.",
	"relay.retry.backoff.jitter":             "Random fraction of the delay, 0 to 1.",
	"relay.retry.schedule":                   "Fixed retry delays, such as [10s, 5m, 1d]. Replaces backoff and max_attempts.",
	"relay.retry.max_attempts":               "Attempts before an event becomes DEAD.",
	"relay.retry.on_dead":                    "hold: a dead event blocks its key until an operator resolves it. skip: later events continue.",
	"relay.retry.dead_letter_topic":          "Topic that receives a copy of each dead event. Empty: none.",
	"relay.claim_timeout":                    "Age at which a row left in SENDING is reclaimed.",
	"relay.after_send":                       "mark: keep published rows as SENT. delete: delete them.\nleave: publish from the log, and mark no rows; only retention deletes them. Requires source: tail.",
	"relay.snapshot":                         "Existing rows at the first start with after_send: leave. initial: publish them. never: skip them.\nEmpty: refuse to start if there are any.",
	"relay.shutdown_timeout":                 "Maximum time to shut down after SIGTERM.",
	"relay.transaction_protocol":             "auto: exactly-once uses the newest protocol the cluster enables, and requires Apache Kafka 3.7 or later.\nv1: use the protocol of Kafka 3, and accept untested brokers such as Kafka 3.0 to 3.6 or Redpanda.",
	"relay.unknown_topic_grace":              "How long an event waits for a missing topic before it becomes DEAD.",
	"relay.create_topics":                    "Set both values to create missing topics.",
	"relay.create_topics.partitions":         "Partitions of created topics. 0: create no topics. -1: the broker's default.",
	"relay.create_topics.replication_factor": "Replicas of created topics; required with partitions. -1: the broker's default.",
	"consumers":                              "The consumer groups that must keep up with this outbox, in any language.",
	"consumers.groups":                       "Exact group names, such as [inventory, points]. The relay exports their delay and open dead letters.",
	"consumers.max_delay":                    "How long a record may wait for one of these groups before that is a problem.",
	"retention":                              "Removal of old rows by the relays and by postrider prune.",
	"retention.sent":                         "Deletes rows this long after they were sent, such as 7d, including those already in the table. 0: keep them.",
	"retention.dead":                         "How long a dead or discarded row is kept. A row that blocks its key is never removed. 0: forever.",
	"retention.mode":                         "delete: delete rows in batches. archive: write them to archive_dir first. partition: drop whole partitions.",
	"retention.batch":                        "Maximum rows per delete, up to 10000.",
	"retention.archive_dir":                  "Directory for the files of archive mode.",
	"http":                                   "",
	"http.listen":                            "Address for health checks, metrics, the console and the API, or off. Health, metrics and status need no token.",
	"http.path_prefix":                       "Path of the console behind a reverse proxy, such as /outbox. Health, metrics and status move below it only in an embedded relay's Handler.",
	"http.allowed_hosts":                     "Host names that the console answers to, besides localhost and IP addresses. Accepts *.example.com and *.",
	"http.auth":                              "Access to the console and its API. Without it, they show only the overview's totals.",
	"http.auth.viewer_token_file":            "Tokens for read-only access, one per line, optionally as name: token. Changes apply without a restart.",
	"http.auth.operator_token_file":          "Tokens that may also retry, discard and replay events.",
	"http.auth.proxy":                        "An authenticating reverse proxy. It must overwrite both headers on every request.",
	"http.auth.proxy.addresses":              "IP addresses or CIDR ranges of the proxy. The headers are ignored from any other address.",
	"http.auth.proxy.user_header":            "Header with the user's name, which the audit log records.",
	"http.auth.proxy.role_header":            "Header with comma-separated roles or groups, such as X-Forwarded-Groups. Without it, every user is a viewer.",
	"http.auth.proxy.viewers":                "Values of role_header that grant the viewer role, or * for every user.",
	"http.auth.proxy.operators":              "Values of role_header that grant the operator role, or * for every user.",
	"log":                                    "",
	"log.level":                              "debug, info, warn or error.",
	"log.format":                             "json, text or auto (text on a terminal, otherwise json).",
	"outboxes":                               "Several outboxes in one process. Each entry overrides the sections above, except http, log and tracing.",
	"tracing":                                "",
	"tracing.endpoint":                       "OTLP/HTTP collector, such as http://collector:4318. Overrides OTEL_EXPORTER_OTLP_ENDPOINT; with neither, tracing is off.",
}

// Template returns a commented configuration file that starts from a preset: what must be set is
// set, to examples; every other key stands as a comment with its default. It loads as it is. An
// unknown preset is an error.
func Template(presetName string) (string, error) {
	p, ok := mapping.Presets[presetName]
	if !ok {
		return "", fmt.Errorf("preset %s is not recognized; use %s", show(presetName), strings.Join(Presets(), ", "))
	}
	c := Loaded{Config: Default(), Origins: map[string]Origin{}}
	c.Outbox.Preset = presetName
	c.Outbox.startFrom(p)
	t := templateWriter{set: map[string]string{
		"database.url":            "postgres://app@localhost:5432/app",
		"kafka.bootstrap.servers": "localhost:9092",
		"outbox.preset":           presetName,
	}}
	if presetName == "article-mysql" {
		t.set["database.url"] = "mysql://app@localhost:3306/app"
	}
	if presetName == mapping.NoPreset {
		t.set["outbox.table"], t.set["outbox.columns.id"] = p.Name, "id"
		t.set["outbox.columns.payload"], t.set["outbox.columns.sent_at"] = "payload", "sent_at"
	}
	if p.Columns.AggregateType == "" && p.Columns.Topic == "" {
		t.set["topic"] = "events"
	}
	c.Database.URL = NewSecret(t.set["database.url"])
	c.presetDefaults()
	c.Kafka = Properties{"bootstrap.servers": NewSecret("localhost:9092")}
	t.lines("# Postrider configuration. Commented-out keys show their defaults.\n" +
		"# Flags (--set relay.poll_interval=1s) override variables (POSTRIDER_RELAY_POLL_INTERVAL),\n" +
		"# which override this file. In a value, ${env:NAME} reads an environment variable.\n")
	t.mapping(tree(reflect.ValueOf(c.Config), ""), "", 0)
	t.lines("\n# " + docs[outboxesKey] + "\n# outboxes:\n" +
		"#   - {outbox: {name: billing}, database: {url: \"mysql://relay@db2/billing\"}}\n" +
		"#   - {outbox: {name: \"shop-${tenant}\"}, discover: {schemas: \"tenant_*\"}}\n")
	return t.b.String(), nil
}

// templateWriter writes a tree as a commented file.
type templateWriter struct {
	b   strings.Builder
	set map[string]string // keys that are set rather than commented out
}

func (t *templateWriter) lines(text string) { t.b.WriteString(text) }

func (t *templateWriter) mapping(p pairs, path string, depth int) {
	indent := strings.Repeat("  ", depth)
	for _, f := range p {
		at := join(path, f.key)
		if depth == 0 {
			t.lines("\n")
		}
		if doc := docs[at]; doc != "" {
			t.lines(indent + "# " + strings.ReplaceAll(doc, "\n", "\n"+indent+"# ") + "\n")
		}
		if below, ok := f.value.(pairs); ok {
			t.lines(indent + f.key + ":\n")
			t.mapping(below, at, depth+1)
			continue
		}
		if at == "record.headers.deny" {
			t.lines(indent + f.key + ": " + credential.YAML() + "\n")
			continue
		}
		if value, ok := t.set[at]; ok {
			t.lines(indent + f.key + ": " + quote(value) + "\n")
			continue
		}
		t.lines(indent + "#" + f.key + ": " + flow(f.value) + "\n")
	}
}
