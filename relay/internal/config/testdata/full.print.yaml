database:
  url: "postgres://app@db.internal:5432/shop?sslmode=verify-full"
  user: ""
  password: "********"
  known_addresses: ""
kafka:
  bootstrap.servers: "a:9092,b:9092"
  sasl.jaas.config: "********"
  sasl.mechanism: PLAIN
  security.protocol: SASL_SSL
  ssl.keystore.key: "********"
  ssl.truststore.location: /etc/ssl/ca.pem
kafka_properties_file: ""
outbox:
  name: billing
  preset: article-mysql
  table: billing.outbox_event
  columns:
    id: id
    event_id: event_id
    aggregate_type: aggregate_type
    aggregate_id: aggregate_id
    event_type: event_type
    topic: "topic?"
    message_key: "message_key?"
    payload: payload
    headers: "-"
    status: status
    retry_count: retry_count
    next_retry_at: next_retry_at|next_retry_time
    last_error: "last_error?"
    created_at: "created_at?"
    updated_at: updated_at
    sent_at: published_at
    kafka_topic: "kafka_topic?"
    kafka_partition: "kafka_partition?"
    kafka_offset: "kafka_offset?"
    content_type: "-"
  states:
    new: PENDING
    sending: PROCESSING
    sent: SENT
    failed: PENDING
    dead: GIVEN_UP
  time_zone: Asia/Shanghai
  schedule_margin: "1m"
  #order_by: ""
  #event_id_prefix: ""
  where: {}
  on_sent: {}
  cascade: refuse
  shares_topics: false
routes:
  - {match: {aggregate_type: Order}, topic: orders}
  - {match: {event_type: UserDeleted}, topic: "users-${event_type}", key: "${aggregate_id}", partition: 0}
topic: "${aggregate_type}-events"
record:
  profile: postrider
  envelope: json
  content_type: application/json
  headers:
    deny: [authorization, cookie]
    allow: []
    add: []
    omit: []
    format: raw
  empty_payload: keep
  json: auto
  source: ""
  key:
    format: raw
    subject: "${topic}-key"
    version: 0
  value:
    format: raw
    subject: "${topic}-value"
    payload: text
    bytes: convert
    fields: []
    name: ""
  types:
    binary: bytes
    decimal: precise
    time: adaptive
  #partitioner: murmur2
  partition: ""
  timestamp: ""
  trace_context: ""
  rename_topics: []
schema_registry:
  url: ""
  user: ""
  password: ""
  ca_file: ""
  cert_file: ""
  key_file: ""
  new_schemas: register
  token: ""
catalog:
  dir: ""
protect:
  encryption_key_file: ""
  hash_key_file: ""
  rules: []
  removed: []
  #shared: ""
relay:
  #name: host-1
  source: poll
  claim: rows
  #lanes: 16
  min_active: 1
  flows: 2
  #session_timeout: 10s
  #delivery: at-least-once
  batch: 500
  batch_bytes: 1MB
  batch_interval: 0s
  #poll_interval: 500ms
  retry:
    schedule: [1m, 5m, 30m, 2h]
    max_attempts: 5
    on_dead: skip
    dead_letter_topic: billing.dead
  claim_timeout: 1m
  after_send: mark
  snapshot: ""
  shutdown_timeout: 30s
  unknown_topic_grace: 5m
  create_topics:
    partitions: 12
    replication_factor: -1
  transaction_protocol: auto
retention:
  sent: 0s
  dead: 0s
  mode: delete
  batch: 1000
  archive_dir: ""
consumers:
  groups: []
  max_delay: 5m
http:
  #listen: "127.0.0.1:8080"
  path_prefix: ""
  allowed_hosts: ""
  auth:
    viewer_token_file: ""
    operator_token_file: ""
    proxy:
      addresses: ""
      user_header: X-Forwarded-User
      role_header: ""
      viewers: viewer
      operators: operator
log:
  level: debug
  format: text
tracing:
  endpoint: ""
