# Postrider configuration. Commented-out keys show their defaults.
# Flags (--set relay.poll_interval=1s) override variables (POSTRIDER_RELAY_POLL_INTERVAL),
# which override this file. In a value, ${env:NAME} reads an environment variable.

# The database that contains the outbox table.
database:
  # postgres://user@host:5432/name, mysql://user@host:3306/name, mariadb://… or sqlite:file.db.
  # JDBC, SQLAlchemy, libpq and Go MySQL connection strings also work.
  url: mysql://app@localhost:3306/app
  # Overrides the user in the URL, unless the URL is set at a higher level: flags over variables over the file.
  #user: ""
  # Overrides the password in the same way, and needs no percent-encoding.
  # Prefer POSTRIDER_DATABASE_PASSWORD or POSTRIDER_DATABASE_PASSWORD_FILE.
  #password: ""
  # Hosts that the database may move to without a confirming command, such as [db2:5432, "*.prod.internal"].
  # None of them may ever lead to a copy, such as staging.
  #known_addresses: ""

# Kafka client properties, named as in the Java client. For secrets such as sasl.jaas.config, use
# POSTRIDER_KAFKA_SASL_JAAS_CONFIG or POSTRIDER_KAFKA_SASL_JAAS_CONFIG_FILE.
kafka:
  bootstrap.servers: localhost:9092

# Path of a Java or librdkafka client.properties. The kafka section overrides it.
#kafka_properties_file: ""

# The outbox table.
outbox:
  # Shared by all relays of this table. Each outbox on a Kafka cluster needs its own name.
  #name: outbox
  # Table layout: article-mysql, article-postgres, cap, debezium, eventuate, none, postrider, spring-modulith.
  preset: article-mysql
  # Table name, optionally with a schema: billing.outbox_events. With preset: none, the default is outbox.
  #table: outbox_event
  # Column names. Use - for an absent column, "a|b" for the first that exists, "a?" for an optional one.
  # id can list several columns. A record field can be a JSON path, such as body$.orderId, or a constant, such as =Order.
  columns:
    #id: id
    #event_id: event_id
    #aggregate_type: aggregate_type
    #aggregate_id: aggregate_id
    #event_type: event_type
    #topic: "topic?"
    #message_key: "message_key?"
    #payload: payload
    #headers: "headers?"
    #status: status
    #retry_count: retry_count
    #next_retry_at: next_retry_at|next_retry_time
    #last_error: "last_error?"
    #created_at: "created_at?"
    #updated_at: updated_at
    #sent_at: "sent_at?"
    #kafka_topic: "kafka_topic?"
    #kafka_partition: "kafka_partition?"
    #kafka_offset: "kafka_offset?"
    #content_type: "-"
  # Values of the status column. new can list several, including null. sending, failed and dead are optional.
  states:
    #new: PENDING
    #sending: PROCESSING
    #sent: SENT
    #failed: PENDING
    #dead: FAILED
  # Time zone of timestamp columns that store none, such as Asia/Shanghai. Empty: the session's.
  #time_zone: ""
  # In a mapped table, an event that is due more than this long after it was written is ordered by its due time. Any other holds its key.
  # never: the table has no schedules, so every event keeps its place.
  #schedule_margin: "1m"
  # Columns that order the events, or none. A first start needs it unless the database numbers the rows' ids.
  #order_by: ""
  # Text put before every event ID, or none. A first start needs it if the IDs are numbers, which other outboxes also use.
  #event_id_prefix: ""
  # Relay only the rows with these values, such as {tenant: [eu, us], deleted_at: null}.
  #where: {}
  # Further columns to set when a row is marked as sent, such as {expires_at: now + 24h}.
  #on_sent: {}
  # refuse: delete no outbox row if a foreign key or trigger would delete other rows with it. allow: delete those too.
  #cascade: refuse
  # Lets a new outbox publish to a topic that another outbox writes to, as shards do. The entries of one outboxes list need not set it.
  #shares_topics: false

# Topics for events whose row has none. The first matching route applies. For example:
#   - {match: {aggregate_type: Order}, topic: orders}
#   - {match: {event_type: UserDeleted}, topic: "users-${event_type}", key: "${aggregate_id}", partition: 0}
#routes: []

# Topic for events that match no route. Variables: ${aggregate_type}, ${aggregate_id}, ${event_type}, ${message_key}, ${event_id}.
#topic: "${aggregate_type}-events"

# The Kafka record format.
record:
  # postrider: headers event_id, event_type, aggregate_type, aggregate_id and content-type.
  # debezium: header id, and the default topic outbox.event.${aggregate_type}.
  # cloudevents-binary, cloudevents-structured: CloudEvents 1.0, with the attributes in ce_ headers or in the value.
  #profile: postrider
  # none: the value is the payload. json: {eventId, eventType, aggregateId, occurredAt, payload}.
  # eventuate: {headers, payload}, for Eventuate Tram consumers.
  #envelope: none
  # Default content-type header.
  #content_type: application/json
  headers:
    # Row headers that are not published. Case is ignored, and * and ? are wildcards.
    # They add to the names of credentials, such as authorization, cookie, api_key and access_token.
    deny: ["*token", "*auth", "*authentication"]
    # Whole names of row headers that are published although they are denied.
    #allow: []
    # Headers added to every record, such as [{name: eventType, value: "${event_type}"}, {name: tenant, column: tenant_id}].
    #add: []
    # Headers of the profile to leave out.
    #omit: []
    # raw, or string, json or json-with-schema, as Kafka Connect's converters write them.
    #format: raw
  # keep: publish an empty or blank payload as it is. tombstone: publish a null value.
  #empty_payload: keep
  # keep: publish JSON as the database returns it. compact: remove whitespace between tokens.
  # auto: compact for a MySQL JSON column with profile debezium, as Debezium does; otherwise keep.
  #json: auto
  # The CloudEvents source attribute, a URI reference. Empty: / followed by outbox.name.
  #source: ""
  key:
    # The formats are those of record.value.format.
    #format: raw
    # Subject of the key's schema. Takes ${topic} and the variables of topic.
    #subject: "${topic}-key"
    # Version of the key's subject. 0: the version that the topic's newest keys use, or the latest if the topic is empty.
    # Another version changes each key's bytes, and so its partition.
    #version: 0
  value:
    # raw: the payload's bytes. avro, json-schema: the JSON payload under the subject's newest schema that it fits.
    # string, json, json-with-schema, connect-avro: as Kafka Connect's converters write the column.
    #format: raw
    # Subject of the value's schema. Takes ${topic} and the variables of topic.
    #subject: "${topic}-value"
    # text: a string. expand: a struct made of its JSON, as Debezium does. expand-with-nulls: with its null fields.
    #payload: text
    # convert: the format applies to a binary payload too. keep: publish its bytes.
    #bytes: convert
    # Columns to put beside the payload in the value, such as [{name: eventType, column: type}].
    #fields: []
    # Schema name of the struct that holds the payload and record.value.fields. Takes the variables of topic.
    #name: ""
  # How Kafka Connect's formats type a column.
  types:
    # Binary columns in Kafka Connect's formats: bytes, base64, base64-url-safe or hex.
    #binary: bytes
    # Decimal columns in Kafka Connect's formats: precise, double or string.
    #decimal: precise
    # Time columns in Kafka Connect's formats. adaptive: the column's precision. connect: milliseconds.
    #time: adaptive
  # How a key chooses its partition: murmur2 (Java), crc32 (librdkafka) or fnv1a (sarama). Changing it moves keys.
  #partitioner: murmur2
  # Column that holds the partition. NULL: by key.
  #partition: ""
  # Column that holds the record's timestamp, in UTC unless it has a zone. NULL: the time of publishing.
  #timestamp: ""
  # Column that holds a trace context as Java properties, such as Debezium's tracingspancontext.
  #trace_context: ""
  # Regular expressions that rename the topic chosen by routes or topic, applied in order, such as [{match: "(.*)Event", to: "events.${1}"}].
  #rename_topics: []

# A registry with Confluent's API, for the formats avro, json-schema and connect-avro.
schema_registry:
  # One or more URLs, separated by commas. The default is the Kafka property schema.registry.url.
  #url: ""
  # User for basic authentication.
  #user: ""
  # Prefer POSTRIDER_SCHEMA_REGISTRY_PASSWORD or POSTRIDER_SCHEMA_REGISTRY_PASSWORD_FILE.
  #password: ""
  # PEM certificates to trust instead of the system's.
  #ca_file: ""
  # PEM client certificate.
  #cert_file: ""
  # PEM key of the client certificate.
  #key_file: ""
  # register: connect-avro registers a schema for each new shape of payload. refuse: such an event becomes DEAD.
  #new_schemas: register
  # Bearer token, instead of a user. Prefer POSTRIDER_SCHEMA_REGISTRY_TOKEN_FILE, which is read for each request.
  #token: ""

catalog:
  # Directory of JSON Schemas named <event_type>.json. Events that do not match their schema become DEAD.
  #dir: ""

# Field rules, applied before a payload is published or displayed.
protect:
  # Keys for encrypt rules, from postrider keys create.
  #encryption_key_file: ""
  # Key for hash rules, from postrider keys create --hash.
  #hash_key_file: ""
  # JSON paths to keep, drop, mask, hash or encrypt, per event type ("*" for all). For example:
  #   - {event_type: OrderCreated, encrypt: [card.number], drop: ["items[*].note"]}
  #rules: []
  # Fields that earlier rules protected, and that may now be published in clear, such as OrderCreated$.card.number. Without a type, a path applies to all.
  #removed: []
  # Under outboxes: add or replace. Whether an entry's protect.rules and record.headers.deny add to the shared ones. Required if an entry would lose one.
  #shared: ""

# Polling, publishing and retries.
relay:
  # This instance's name in locks and logs. Empty: the host name.
  #name: ""
  # poll: query the table. tail: follow PostgreSQL's WAL or MySQL's binlog, which removes the idle delay.
  #source: poll
  # lanes: relays share the keys through a consumer group; ordered per key.
  # single: one active relay, others on standby; ordered per key; needs no consumer group.
  # rows: relays claim individual rows; unordered across relays and after a crash.
  #claim: lanes
  # Number of lanes in lanes mode. To change it later, run postrider lanes reset.
  # In an outboxes list, the default is the control topic's partition count, or 6 for a new outbox.
  #lanes: 16
  # Relays that always hold lanes. The others stand by without polling, and help with a lasting backlog if that is faster.
  #min_active: 1
  # Concurrent publishing pipelines, each with a share of the keys. Light traffic uses one. Under outboxes: 1.
  #flows: 2
  # How long an unresponsive relay keeps its lanes. Brokers require at least 6s by default.
  # With kafka.group.protocol: consumer, the brokers set it instead.
  #session_timeout: 10s
  # exactly-once: read_committed consumers see each event once. Requires lanes mode and Kafka 3.7 or later.
  # at-least-once: a crash can cause duplicates with the same ID. The default in single and rows modes.
  #delivery: exactly-once
  # Maximum events per read and per batch. While it is unset, exactly-once batches of a backlog may be four times as large.
  #batch: 3000
  # Maximum bytes per read.
  #batch_bytes: 8MiB
  # Least time between batches that are not full. 70ms spares the brokers under steady traffic, and adds about half of it to the latency.
  #batch_interval: 0s
  # Delay between polls while idle. Unless it is set, the relay polls more often when that is cheap.
  #poll_interval: 500ms
  # Retries of events that Kafka rejects. A Kafka outage does not count as an attempt.
  retry:
    backoff:
      # Delay before the first retry.
      #initial: 1s
      # Multiplier for each further retry.
      #factor: 2
      # Maximum delay.
      #max: 5m
      # Random fraction of the delay, 0 to 1.
      #jitter: 0.2
    # Fixed retry delays, such as [10s, 5m, 1d]. Replaces backoff and max_attempts.
    #schedule: []
    # Attempts before an event becomes DEAD.
    #max_attempts: 16
    # hold: a dead event blocks its key until an operator resolves it. skip: later events continue.
    #on_dead: hold
    # Topic that receives a copy of each dead event. Empty: none.
    #dead_letter_topic: ""
  # Age at which a row left in SENDING is reclaimed.
  #claim_timeout: 1m
  # mark: keep published rows as SENT. delete: delete them.
  # leave: publish from the log, and mark no rows; only retention deletes them. Requires source: tail.
  #after_send: mark
  # Existing rows at the first start with after_send: leave. initial: publish them. never: skip them.
  # Empty: refuse to start if there are any.
  #snapshot: ""
  # Maximum time to shut down after SIGTERM.
  #shutdown_timeout: 30s
  # How long an event waits for a missing topic before it becomes DEAD.
  #unknown_topic_grace: 5m
  # Set both values to create missing topics.
  create_topics:
    # Partitions of created topics. 0: create no topics. -1: the broker's default.
    #partitions: 0
    # Replicas of created topics; required with partitions. -1: the broker's default.
    #replication_factor: 0
  # auto: exactly-once uses the newest protocol the cluster enables, and requires Apache Kafka 3.7 or later.
  # v1: use the protocol of Kafka 3, and accept untested brokers such as Kafka 3.0 to 3.6 or Redpanda.
  #transaction_protocol: auto

# Removal of old rows by the relays and by postrider prune.
retention:
  # Deletes rows this long after they were sent, such as 7d, including those already in the table. 0: keep them.
  #sent: 0s
  # How long a dead or discarded row is kept. A row that blocks its key is never removed. 0: forever.
  #dead: 0s
  # delete: delete rows in batches. archive: write them to archive_dir first. partition: drop whole partitions.
  #mode: delete
  # Maximum rows per delete, up to 10000.
  #batch: 1000
  # Directory for the files of archive mode.
  #archive_dir: ""

# The consumer groups that must keep up with this outbox, in any language.
consumers:
  # Exact group names, such as [inventory, points]. The relay exports their delay and open dead letters.
  #groups: []
  # How long a record may wait for one of these groups before that is a problem.
  #max_delay: 5m

http:
  # Address for health checks, metrics, the console and the API, or off. Health, metrics and status need no token.
  #listen: "127.0.0.1:8080"
  # Path of the console behind a reverse proxy, such as /outbox. Health, metrics and status move below it only in an embedded relay's Handler.
  #path_prefix: ""
  # Host names that the console answers to, besides localhost and IP addresses. Accepts *.example.com and *.
  #allowed_hosts: ""
  # Access to the console and its API. Without it, they show only the overview's totals.
  auth:
    # Tokens for read-only access, one per line, optionally as name: token. Changes apply without a restart.
    #viewer_token_file: ""
    # Tokens that may also retry, discard and replay events.
    #operator_token_file: ""
    # An authenticating reverse proxy. It must overwrite both headers on every request.
    proxy:
      # IP addresses or CIDR ranges of the proxy. The headers are ignored from any other address.
      #addresses: ""
      # Header with the user's name, which the audit log records.
      #user_header: X-Forwarded-User
      # Header with comma-separated roles or groups, such as X-Forwarded-Groups. Without it, every user is a viewer.
      #role_header: ""
      # Values of role_header that grant the viewer role, or * for every user.
      #viewers: viewer
      # Values of role_header that grant the operator role, or * for every user.
      #operators: operator

log:
  # debug, info, warn or error.
  #level: info
  # json, text or auto (text on a terminal, otherwise json).
  #format: auto

tracing:
  # OTLP/HTTP collector, such as http://collector:4318. Overrides OTEL_EXPORTER_OTLP_ENDPOINT; with neither, tracing is off.
  #endpoint: ""

# Several outboxes in one process. Each entry overrides the sections above, except http, log and tracing.
# outboxes:
#   - {outbox: {name: billing}, database: {url: "mysql://relay@db2/billing"}}
#   - {outbox: {name: "shop-${tenant}"}, discover: {schemas: "tenant_*"}}
