# Something of every kind.
database:
  url: postgres://app@db.internal:5432/shop?sslmode=verify-full
kafka:
  security.protocol: SASL_SSL
  sasl.mechanism: PLAIN
  ssl.truststore.location: /etc/ssl/ca.pem
outbox:
  name: billing
  preset: article-mysql
  table: billing.outbox_event
  columns: {sent_at: published_at, headers: -}
  states:
    dead: GIVEN_UP
  time_zone: Asia/Shanghai
routes:
  - match: {aggregate_type: Order}
    topic: orders
  - match: {event_type: UserDeleted}
    topic: "users-${event_type}"
    key: "${aggregate_id}"
    partition: 0
record:
  envelope: json
  headers: {deny: [authorization, cookie]}
relay:
  claim: rows
  batch: 100
  batch_bytes: 1MB
  retry:
    schedule: [1m, 5m, 30m, 2h]
    on_dead: skip
    dead_letter_topic: billing.dead
  create_topics: {partitions: 12, replication_factor: -1}
log: {level: debug, format: text}
