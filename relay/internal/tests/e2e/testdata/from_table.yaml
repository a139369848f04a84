# Outbox tables modeled on public projects. Each gets six pending rows, and a sent one if its row has a <sent|pending> choice.
# want lists inferred settings by the last part of their keys; "" means unset. asks lists the keys that the user has to supply.
- name: Prisma with a text status
  server: postgres
  table: '"OutboxEvent"'
  columns: >
    id text PRIMARY KEY, "eventName" text NOT NULL, "aggregateId" text NOT NULL, payload text NOT NULL,
    status text NOT NULL DEFAULT 'PENDING', "occurredAt" timestamp(3) NOT NULL DEFAULT now(), "publishedAt" timestamp(3)
  row: $uuid, 'OrderPaid', $key, $payload, <'PUBLISHED'|'PENDING'>, $time, <$time|NULL>
  want: {aggregate_id: aggregateId, event_type: eventName, order_by: occurredAt, sent: PUBLISHED, sent_at: publishedAt, event_id_prefix: ""}
- name: Prisma with nothing sent yet
  server: postgres
  table: outbox
  columns: >
    id text PRIMARY KEY, event_type text NOT NULL, payload jsonb NOT NULL, status text NOT NULL DEFAULT 'pending',
    created_at timestamp(3) NOT NULL DEFAULT now(), processed_at timestamp(3)
  row: $uuid, 'OrderPaid', $payload, 'pending', $time, NULL
  want: {message_key: payload$.orderId, new: pending, sent: processed}
- name: TypeORM with an enum
  server: postgres
  table: event_outbox
  before: CREATE TYPE state AS ENUM ('PENDING', 'PROCESSING', 'PROCESSED', 'FAILED')
  columns: >
    id uuid PRIMARY KEY, event_type varchar NOT NULL, exchange varchar NOT NULL, routing_key varchar NOT NULL, payload jsonb NOT NULL,
    status state NOT NULL DEFAULT 'PENDING', created_at timestamp NOT NULL DEFAULT now()
  row: $uuid, 'OrderPaid', '$topic', $key, $payload, 'PENDING', $time
  want: {topic: exchange, message_key: routing_key, sent: PROCESSED, dead: FAILED}
- name: TypeORM with a sent time
  server: mariadb
  table: outbox
  columns: >
    id varchar(36) PRIMARY KEY, created_at datetime(6) NOT NULL DEFAULT now(6), sent_at datetime, topic varchar(255) NOT NULL,
    event_type varchar(255) NOT NULL, aggregate_id varchar(255) NOT NULL, payload text NOT NULL
  row: $uuid, $time, <$time|NULL>, '$topic', 'OrderPaid', $key, $payload
  want: {topic: topic, sent_at: sent_at, order_by: created_at}
- name: node-pg-migrate with phrases as states
  server: postgres
  table: outbox
  before: CREATE TYPE state AS ENUM ('never-published', 'to-republish', 'published', 'failed-but-will-retry', 'failed-to-many-times', 'in-process')
  columns: id uuid PRIMARY KEY, occurred_at timestamptz NOT NULL, was_quarantined boolean DEFAULT false, topic text NOT NULL, payload jsonb NOT NULL, status state NOT NULL
  row: $uuid, $time, false, '$topic', $payload, <'published'|'never-published'>
  want: {sent: published, dead: failed-to-many-times}
- name: Django with a flag
  server: sqlite
  table: outbox_outboxevent
  columns: >
    id char(32) NOT NULL PRIMARY KEY, aggregate_type varchar(50) NOT NULL, aggregate_id char(32) NOT NULL, event_type varchar(100) NOT NULL,
    payload text NOT NULL, schema_version integer NOT NULL, published bool NOT NULL, created_at datetime NOT NULL
  row: $uuid, 'Order', $key, 'OrderPaid', $payload, 1, <1|0>, $time
  want: {status: published, order_by: created_at}
- name: django-outbox-pattern
  server: postgres
  table: published
  columns: >
    id uuid PRIMARY KEY, version varchar(100), destination varchar(255) NOT NULL, body jsonb NOT NULL, added timestamptz NOT NULL,
    expires_at timestamptz NOT NULL, retry int NOT NULL CHECK (retry >= 0), status int NOT NULL, headers jsonb NOT NULL
  row: $uuid, NULL, '/topic/$topic', $payload, $time, $time, 0, <2|1>, '{}'
  asks: [outbox.states.new=1, outbox.states.sent=2]
  want: {topic: last_segment(destination), headers: headers, order_by: added}
- name: Laravel
  server: mysql
  table: outbound_message
  columns: >
    id int unsigned AUTO_INCREMENT PRIMARY KEY, message_id varchar(255) NOT NULL, message_body text NOT NULL, message_attributes text NOT NULL,
    status varchar(255) NOT NULL, created_at timestamp NOT NULL, updated_at timestamp NOT NULL
  row: NULL, $uuid, $payload, '{"tenant":"t1"}', <'sent'|'pending'>, $time, $time
  want: {event_id: message_id, headers: message_attributes, message_key: message_body$.orderId}
- name: Symfony Messenger
  server: mariadb
  table: messenger_messages
  columns: >
    id bigint AUTO_INCREMENT PRIMARY KEY, body longtext NOT NULL, headers longtext NOT NULL, queue_name varchar(190) NOT NULL,
    created_at datetime NOT NULL, available_at datetime NOT NULL, delivered_at datetime
  row: NULL, $payload, '{"type":"OrderPaid"}', '$topic', $time, $time, <'9999-12-31 23:59:59'|NULL>
  want: {topic: queue_name, next_retry_at: available_at, sent_at: delivered_at}
- name: Ecto with a position
  server: postgres
  table: outbox
  columns: >
    event_id uuid PRIMARY KEY, position bigint GENERATED ALWAYS AS IDENTITY, subject text NOT NULL, payload bytea NOT NULL,
    occurred_at timestamp NOT NULL DEFAULT now(), published_at timestamp
  row: $uuid, DEFAULT, '$topic', $payload, $time, <$time|NULL>
  want: {order_by: position, topic: subject}
- name: Ecto with resources
  server: postgres
  table: outbox_events
  columns: >
    id uuid PRIMARY KEY, event varchar NOT NULL, contract_version smallint NOT NULL DEFAULT 1, resource_type varchar NOT NULL, resource_id varchar NOT NULL,
    command_id uuid NOT NULL, data jsonb NOT NULL DEFAULT '{}', status varchar NOT NULL DEFAULT 'pending', inserted_at timestamp NOT NULL
  row: $uuid, 'order.paid', 1, 'order', $key, $uuid, $payload, <'completed'|'pending'>, $time
  want: {event_type: event, aggregate_id: resource_id, payload: data}
- name: Brighter
  server: postgres
  table: BrighterOutbox
  columns: >
    Id bigserial PRIMARY KEY, MessageId uuid NOT NULL UNIQUE, Topic varchar(255), MessageType varchar(32), Timestamp timestamptz, CorrelationId uuid,
    ReplyTo varchar(255), ContentType varchar(128), Dispatched timestamptz, HeaderBag text, Body text
  row: DEFAULT, $uuid, '$topic', 'MT_EVENT', $time, $uuid, NULL, 'application/json', <$time|NULL>, '{}', $payload
  want: {event_id: messageid, sent_at: dispatched, headers: headerbag, content_type: contenttype, message_key: body$.orderId}
- name: Wolverine
  server: postgres
  table: wolverine_outgoing_envelopes
  columns: id uuid PRIMARY KEY, owner_id int NOT NULL, destination varchar NOT NULL, deliver_by timestamptz, body bytea NOT NULL, attempts int DEFAULT 0, message_type varchar NOT NULL
  row: $uuid, 0, 'kafka://topic/$topic', NULL, $payload, 0, 'OrderPaid'
  want: {topic: last_segment(destination), after_send: leave}
- name: gruelbox
  server: mysql
  table: TXNO_OUTBOX
  columns: >
    id varchar(36) PRIMARY KEY, invocation mediumtext, lastAttemptTime timestamp(6) NULL, nextAttemptTime timestamp(6) NULL, attempts int, blocked varchar(250),
    version int, uniqueRequestId varchar(250) UNIQUE, processed boolean, topic varchar(250) NOT NULL DEFAULT '*', seq bigint
  row: $uuid, $payload, NULL, $time, 0, '0', 1, NULL, <1|0>, '*', NULL
  asks: [outbox.order_by=nextAttemptTime]
  want: {payload: invocation, status: processed, topic: ""}
- name: ABP
  server: postgres
  table: '"AbpEventOutbox"'
  columns: >
    "Id" uuid PRIMARY KEY, "ExtraProperties" text NOT NULL, "EventName" varchar(256) NOT NULL, "EventData" bytea NOT NULL, "CreationTime" timestamp NOT NULL
  row: $uuid, '{}', 'OrderPaid', $payload, $time
  asks: [relay.after_send=delete]
  want: {after_send: delete, order_by: CreationTime, event_type: EventName}
- name: goharvest
  server: postgres
  table: outbox
  columns: >
    id bigserial PRIMARY KEY, create_time timestamptz NOT NULL, kafka_topic varchar(249) NOT NULL, kafka_key varchar(100) NOT NULL,
    kafka_value varchar(10000), kafka_header_keys text[] NOT NULL, kafka_header_values text[] NOT NULL, leader_id uuid
  row: DEFAULT, $time, '$topic', $key, $payload, '{}', '{}', NULL
  asks: [relay.after_send=delete]
  want: {after_send: delete, topic: kafka_topic, message_key: kafka_key, headers: "json_object(kafka_header_keys, kafka_header_values)"}
- name: eShop
  server: postgres
  table: ordering."IntegrationEventLog"
  before: CREATE SCHEMA ordering
  columns: >
    "EventId" uuid PRIMARY KEY, "EventTypeName" text NOT NULL, "State" int NOT NULL, "TimesSent" int NOT NULL,
    "CreationTime" timestamptz NOT NULL, "Content" text NOT NULL, "TransactionId" uuid NOT NULL
  row: $uuid, 'OrderPaid', <2, 1|0, 0>, $time, $payload, $uuid
  want: {sent: "2", event_type: EventTypeName, message_key: Content$.orderId}
- name: Zamin
  server: mysql
  table: OutBoxEventItems
  columns: >
    OutBoxEventItemId bigint AUTO_INCREMENT PRIMARY KEY, EventId char(36) NOT NULL, AccuredByUserId text, AccuredOn datetime(6) NOT NULL, AggregateName text,
    AggregateTypeName text, AggregateId text, EventName text, EventTypeName text, EventPayload text, IsProcessed bit(1) NOT NULL
  row: NULL, $uuid, 'u1', $time, 'Order', 'Shop.Order', $key, 'OrderPaid', 'Shop.OrderPaid', $payload, <1|0>
  want: {status: IsProcessed, event_id: EventId, created_at: AccuredOn}
- name: EF Core with a flag and a time
  server: sqlite
  table: OutboxEvents
  columns: Id TEXT NOT NULL PRIMARY KEY, EventType TEXT NOT NULL, EventData TEXT NOT NULL, CreatedAt TEXT NOT NULL, IsProcessed INTEGER NOT NULL, ProcessedAt TEXT
  row: $uuid, 'OrderPaid', $payload, $time, <1, $time|0, NULL>
  want: {status: IsProcessed, sent_at: ProcessedAt, order_by: CreatedAt}
- name: JPA with ids in blocks
  server: postgres
  table: outbox_event
  columns: >
    id bigint PRIMARY KEY, aggregate_id text NOT NULL, aggregate_type text NOT NULL, event_type text NOT NULL, payload text NOT NULL,
    created_at timestamp NOT NULL, processed boolean NOT NULL DEFAULT false
  row: $n + $n % 3 * 50, $key, 'Order', 'OrderPaid', $payload, $time, <true|false>
  want: {order_by: created_at, status: processed}
- name: JPA saga
  server: mysql
  table: payment_outbox
  columns: >
    id binary(16) PRIMARY KEY, saga_id varchar(36) NOT NULL, created_at datetime(6), processed_at datetime(6), type varchar(255), payload text,
    saga_status enum('STARTED', 'FAILED', 'SUCCEEDED', 'PROCESSING'), outbox_status enum('STARTED', 'COMPLETED', 'FAILED'), version int NOT NULL
  row: UUID_TO_BIN($uuid), $key, $time, NULL, 'OrderSaga', $payload, 'STARTED', <'COMPLETED'|'STARTED'>, 0
  want: {status: outbox_status, sent: COMPLETED}
- name: JPA with a CHECK
  server: mysql
  table: outbox_events
  columns: >
    id bigint AUTO_INCREMENT PRIMARY KEY, topic varchar(100) NOT NULL, payload text NOT NULL, status varchar(50) NOT NULL DEFAULT 'PENDING',
    retry_count int NOT NULL DEFAULT 0, max_retries int NOT NULL DEFAULT 3, error_message text, created_at timestamp NOT NULL DEFAULT now(),
    published_at timestamp NULL, CHECK (status IN ('PENDING', 'PUBLISHED', 'FAILED'))
  row: NULL, '$topic', $payload, 'PENDING', 0, 3, NULL, $time, NULL
  want: {sent: PUBLISHED, dead: FAILED}
- name: Java with an epoch
  server: postgres
  table: outbox
  columns: uuid text PRIMARY KEY, metadata jsonb NOT NULL, payload jsonb NOT NULL, type text NOT NULL, tenant_id text, epoch bigint NOT NULL, partition_key text, partition int NOT NULL
  row: $uuid, '{}', $payload, 'OrderPaid', 't1', $epoch000, $key, 3
  asks: [relay.after_send=delete]
  want: {order_by: epoch, message_key: partition_key}
- name: pgx-outbox
  server: postgres
  table: outbox_messages
  columns: >
    id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, broker text NOT NULL, topic text NOT NULL, metadata jsonb, payload jsonb NOT NULL,
    created_at timestamp NOT NULL DEFAULT now(), published_at timestamp
  row: DEFAULT, 'kafka', '$topic', NULL, $payload, $time, <$time|NULL>
  want: {headers: metadata, sent_at: published_at}
- name: custom headers
  server: postgres
  table: outbox
  columns: message_id text PRIMARY KEY, message_type text NOT NULL, aggregate_id text NOT NULL, custom_headers text, payload text NOT NULL, created_at timestamp NOT NULL, sent_at timestamp
  row: $uuid, 'OrderPaid', $key, '{"tenant":"t1"}', $payload, $time, <$time|NULL>
  want: {headers: custom_headers}
- name: times with units
  server: sqlite
  table: outbox_messages
  columns: >
    id INTEGER PRIMARY KEY AUTOINCREMENT, message_id TEXT NOT NULL UNIQUE, message_type TEXT NOT NULL, payload_json TEXT NOT NULL,
    attempt_count INTEGER NOT NULL DEFAULT 0, next_attempt_at_utc_msc INTEGER, created_at_utc_msc INTEGER NOT NULL, acked_at_utc_msc INTEGER
  row: NULL, $uuid, 'OrderPaid', $payload, 0, NULL, $epoch000, <$epoch000|NULL>
  want: {sent_at: acked_at_utc_msc}
- name: jksoa
  server: mysql
  table: local_mq
  columns: >
    id int unsigned AUTO_INCREMENT PRIMARY KEY COMMENT '消息编号', biz_type varchar(30) NOT NULL, biz_id varchar(255) NOT NULL, topic varchar(255) NOT NULL,
    msg blob NOT NULL, created int unsigned NOT NULL DEFAULT 0, try_times int NOT NULL DEFAULT 0
  row: NULL, 'order', $key, '$topic', $payload, $epoch, 0
  asks: [relay.after_send=delete]
  want: {after_send: delete, aggregate_id: biz_id, created_at: created}
- name: codes explained in a comment
  server: mariadb
  table: t_mq_send
  columns: >
    id bigint unsigned AUTO_INCREMENT PRIMARY KEY, msg_id varchar(36) NOT NULL DEFAULT '', search_key varchar(128) NOT NULL DEFAULT '',
    business_type varchar(32) NOT NULL DEFAULT '', status int unsigned NOT NULL DEFAULT 0 COMMENT '0.初始, 1.失败, 2.成功(需要重试则改为 1)',
    retry_count int unsigned NOT NULL DEFAULT 0, msg longtext, remark longtext, create_time datetime NOT NULL DEFAULT now(), update_time datetime NOT NULL DEFAULT now()
  row: NULL, $uuid, $key, 'order', 0, 0, $payload, NULL, $time, $time
  want: {new: "0", sent: "2", event_id: msg_id}
- name: codes in a text column
  server: mysql
  table: broker_message
  columns: >
    message_id varchar(128) PRIMARY KEY, message varchar(4000), try_count int DEFAULT 0, status varchar(10) DEFAULT '',
    next_retry timestamp NOT NULL, create_time timestamp NOT NULL, update_time timestamp NOT NULL
  row: $uuid, $payload, 0, <'1'|'0'>, $time, $time, $time
  want: {sent: "1", order_by: create_time}
- name: gmt columns
  server: mysql
  table: local_message
  columns: >
    id bigint AUTO_INCREMENT PRIMARY KEY, gmt_create datetime NOT NULL, gmt_modified datetime NOT NULL, message_key varchar(64), message_id varchar(64),
    message_type varchar(64), topic varchar(64), message_body text, state varchar(16), is_deleted tinyint NOT NULL DEFAULT 0
  row: NULL, $time, $time, $key, <$uuid|NULL>, 'OrderPaid', '$topic', $payload, <'SUCCESS'|'INIT'>, 0
  want: {created_at: gmt_create, updated_at: gmt_modified, event_id: id, sent: SUCCESS}

# Variations that come from no particular project.
- name: zero time
  server: postgres
  table: outbox
  columns: id bigserial PRIMARY KEY, key text, data bytea, created_at timestamptz, sent_at timestamptz NOT NULL
  row: DEFAULT, $key, $payload, $time, <$time|'0001-01-01 00:00:00+00'>
- name: zero epoch and prefixes
  server: mysql
  table: t_event
  columns: f_id bigint AUTO_INCREMENT PRIMARY KEY, f_order_no varchar(20), f_content json, f_ctime bigint, f_send_time bigint NOT NULL DEFAULT 0
  row: NULL, $key, $payload, $epoch, <$epoch|0>
  want: {message_key: f_order_no}
- name: only comments
  server: mariadb
  table: xxb
  columns: >
    bh bigint AUTO_INCREMENT PRIMARY KEY, ywh varchar(20) COMMENT '业务单号', nr text COMMENT '消息内容',
    zt tinyint NOT NULL COMMENT '状态 10:待发送 20:发送失败 30:已发送' CHECK (zt IN (10, 20, 30))
  row: NULL, $key, $payload, 10
  want: {aggregate_id: ywh, sent: "30"}
- name: nullable flag and a composite key
  server: postgres
  table: outbox
  columns: >
    id bigserial, created_at timestamp, source text, subject text, data json, published boolean, PRIMARY KEY (id, created_at)
  row: DEFAULT, $time, '/shop', $key, $payload, <true|NULL>
  want: {aggregate_id: subject, order_by: id}
- name: every state and receipts
  server: postgres
  table: outbox
  columns: >
    id bigserial PRIMARY KEY, partition_key text, payload jsonb, attempts int, available_at timestamptz, kafka_topic text, kafka_offset bigint,
    status varchar(12) CHECK (status IN ('ready', 'in_flight', 'retry', 'done', 'dead'))
  row: DEFAULT, $key, $payload, 0, NULL, NULL, NULL, <'done'|'ready'>
  want: {sending: in_flight, failed: retry, dead: dead, topic: ""}
