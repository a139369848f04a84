database:
  url: "postgres://app@db.internal:5432/shop?sslmode=verify-full"  # f.yaml:3:8
  user: ""                                        # default
  password: "********"                            # POSTRIDER_DATABASE_PASSWORD
  known_addresses: ""                             # default
kafka:
  bootstrap.servers: "a:9092,b:9092"              # --bootstrap-servers
  sasl.jaas.config: "********"                    # POSTRIDER_KAFKA_SASL_JAAS_CONFIG
  sasl.mechanism: PLAIN                           # f.yaml:6:19
  security.protocol: SASL_SSL                     # f.yaml:5:22
  ssl.keystore.key: "********"                    # POSTRIDER_KAFKA_SSL_KEYSTORE_KEY_FILE
  ssl.truststore.location: /etc/ssl/ca.pem        # f.yaml:7:28
kafka_properties_file: ""                         # default
outbox:
  name: billing                                   # f.yaml:9:9
  preset: article-mysql                           # f.yaml:10:11
  table: billing.outbox_event                     # f.yaml:11:10
  columns:
    id: id                                        # preset article-mysql
    event_id: event_id                            # preset article-mysql
    aggregate_type: aggregate_type                # preset article-mysql
    aggregate_id: aggregate_id                    # preset article-mysql
    event_type: event_type                        # preset article-mysql
    topic: "topic?"                               # preset article-mysql
    message_key: "message_key?"                   # preset article-mysql
    payload: payload                              # preset article-mysql
    headers: "-"                                  # f.yaml:12:45
    status: status                                # preset article-mysql
    retry_count: retry_count                      # preset article-mysql
    next_retry_at: next_retry_at|next_retry_time  # preset article-mysql
    last_error: "last_error?"                     # preset article-mysql
    created_at: "created_at?"                     # preset article-mysql
    updated_at: updated_at                        # preset article-mysql
    sent_at: published_at                         # f.yaml:12:22
    kafka_topic: "kafka_topic?"                   # preset article-mysql
    kafka_partition: "kafka_partition?"           # preset article-mysql
    kafka_offset: "kafka_offset?"                 # preset article-mysql
    content_type: "-"                             # preset article-mysql
  states:
    new: PENDING                                  # preset article-mysql
    sending: PROCESSING                           # preset article-mysql
    sent: SENT                                    # preset article-mysql
    failed: PENDING                               # preset article-mysql
    dead: GIVEN_UP                                # f.yaml:14:11
  time_zone: Asia/Shanghai                        # f.yaml:15:14
  schedule_margin: "1m"                           # default
  #order_by: ""                                   # default
  #event_id_prefix: ""                            # default
  where: {}                                       # default
  on_sent: {}                                     # preset article-mysql
  cascade: refuse                                 # default
  shares_topics: false                            # default
routes:                                           # f.yaml:17:3
  - {match: {aggregate_type: Order}, topic: orders}
  - {match: {event_type: UserDeleted}, topic: "users-${event_type}", key: "${aggregate_id}", partition: 0}
topic: "${aggregate_type}-events"                 # default
record:
  profile: postrider                              # default
  envelope: json                                  # f.yaml:24:13
  content_type: application/json                  # default
  headers:
    deny: [authorization, cookie]                 # f.yaml:25:19
    allow: []                                     # default
    add: []                                       # default
    omit: []                                      # default
    format: raw                                   # default
  empty_payload: keep                             # default
  json: auto                                      # default
  source: ""                                      # default
  key:
    format: raw                                   # default
    subject: "${topic}-key"                       # default
    version: 0                                    # default
  value:
    format: raw                                   # default
    subject: "${topic}-value"                     # default
    payload: text                                 # default
    bytes: convert                                # default
    fields: []                                    # default
    name: ""                                      # default
  types:
    binary: bytes                                 # default
    decimal: precise                              # default
    time: adaptive                                # default
  #partitioner: murmur2                           # default
  partition: ""                                   # default
  timestamp: ""                                   # default
  trace_context: ""                               # default
  rename_topics: []                               # default
schema_registry:
  url: ""                                         # default
  user: ""                                        # default
  password: ""                                    # default
  ca_file: ""                                     # default
  cert_file: ""                                   # default
  key_file: ""                                    # default
  new_schemas: register                           # default
  token: ""                                       # default
catalog:
  dir: ""                                         # default
protect:
  encryption_key_file: ""                         # default
  hash_key_file: ""                               # default
  rules: []                                       # default
  removed: []                                     # default
  #shared: ""                                     # default
relay:
  #name: host-1                                   # default
  source: poll                                    # default
  claim: rows                                     # f.yaml:27:10
  #lanes: 16                                      # default
  min_active: 1                                   # default
  flows: 2                                        # default
  #session_timeout: 10s                           # default
  #delivery: at-least-once                        # default
  batch: 500                                      # POSTRIDER_RELAY_BATCH
  batch_bytes: 1MB                                # f.yaml:29:16
  batch_interval: 0s                              # default
  #poll_interval: 500ms                           # default
  retry:
    schedule: [1m, 5m, 30m, 2h]                   # f.yaml:31:15
    max_attempts: 5                               # f.yaml:31:15
    on_dead: skip                                 # f.yaml:32:14
    dead_letter_topic: billing.dead               # f.yaml:33:24
  claim_timeout: 1m                               # default
  after_send: mark                                # default
  snapshot: ""                                    # default
  shutdown_timeout: 30s                           # default
  unknown_topic_grace: 5m                         # default
  create_topics:
    partitions: 12                                # f.yaml:34:31
    replication_factor: -1                        # f.yaml:34:55
  transaction_protocol: auto                      # default
retention:
  sent: 0s                                        # default
  dead: 0s                                        # default
  mode: delete                                    # default
  batch: 1000                                     # default
  archive_dir: ""                                 # default
consumers:
  groups: []                                      # default
  max_delay: 5m                                   # default
http:
  #listen: "127.0.0.1:8080"                       # default
  path_prefix: ""                                 # default
  allowed_hosts: ""                               # default
  auth:
    viewer_token_file: ""                         # default
    operator_token_file: ""                       # default
    proxy:
      addresses: ""                               # default
      user_header: X-Forwarded-User               # default
      role_header: ""                             # default
      viewers: viewer                             # default
      operators: operator                         # default
log:
  level: debug                                    # f.yaml:35:14
  format: text                                    # f.yaml:35:29
tracing:
  endpoint: ""                                    # default
