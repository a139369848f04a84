-- Postrider's outbox on PostgreSQL 13 and later.
-- Plain SQL that any migration tool can run; running it twice changes nothing.

-- Events of the services, written in their own transactions.
-- next_retry_at is also set for a scheduled event: it holds the time at which the event is due.
--
-- payload is BYTEA because what a service wrote is what Kafka gets: Avro, Protobuf and NUL pass as
-- well as JSON, nothing is parsed on the way in and nothing is normalised. To read it in psql:
-- convert_from(payload, 'UTF8'). To write it in SQL: convert_to('{"a": 1}', 'UTF8').
-- For a json, jsonb or text column, print this file with --payload.
-- headers is JSON, not JSONB: the text is kept, order and U+0000 included.
--
-- Marking an event as sent must be a heap-only (HOT) update. Do not index status, updated_at,
-- sent_at or the kafka_ columns, or use them in an index's WHERE clause, and keep the fillfactor.
--
-- status is NEW, SENDING, SENT, FAILED or DEAD. It has no CHECK, which would slow every insert.
--
-- event_id compares by bytes (COLLATE "C"): faster, and safe from a change of the system's locale.
CREATE TABLE IF NOT EXISTS outbox_events (
    id              BIGINT GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    event_id        TEXT COLLATE "C" NOT NULL,
    aggregate_type  TEXT NOT NULL,
    aggregate_id    TEXT NOT NULL,
    event_type      TEXT NOT NULL,
    topic           TEXT,                        -- NULL: the relay routes
    message_key     TEXT,                        -- NULL: aggregate_id is the key
    payload         BYTEA,                       -- NULL: a tombstone
    headers         JSON,                        -- an object; strings go as they are
    status          TEXT NOT NULL DEFAULT 'NEW',
    retry_count     INTEGER NOT NULL DEFAULT 0,
    next_retry_at   TIMESTAMPTZ,                 -- NULL but for FAILED rows, and 'infinity' for DEAD ones
    last_error      TEXT,
    created_at      TIMESTAMPTZ NOT NULL DEFAULT clock_timestamp(),
    updated_at      TIMESTAMPTZ NOT NULL DEFAULT clock_timestamp(),
    sent_at         TIMESTAMPTZ,
    kafka_topic     TEXT,                        -- the receipt: where Kafka acknowledged the record
    kafka_partition INTEGER,
    kafka_offset    BIGINT,
    CONSTRAINT outbox_events_event_id_key UNIQUE (event_id)
) WITH (
    fillfactor = 45,
    autovacuum_vacuum_scale_factor = 0.02,
    autovacuum_vacuum_insert_scale_factor = 0.05,
    autovacuum_analyze_scale_factor = 0.05,
    autovacuum_vacuum_cost_delay = 0,
    -- Giving pages back takes an exclusive lock, which would stall every writer for a moment.
    vacuum_truncate = false
);

-- Small: it holds the rows that failed, and sent rows never enter it.
CREATE INDEX IF NOT EXISTS outbox_events_retry_idx
    ON outbox_events (next_retry_at, id) WHERE next_retry_at IS NOT NULL;

-- Where a relay's scan of outbox_events begins, so that neither a restart nor the first relay of another
-- name reads the history: every event below low_id is settled, of the whole table or of one lane.
CREATE TABLE IF NOT EXISTS outbox_cursor (
    name            TEXT COLLATE "C" PRIMARY KEY,
    low_id          BIGINT NOT NULL,
    updated_at      TIMESTAMPTZ NOT NULL DEFAULT clock_timestamp()
) WITH (fillfactor = 10);

-- The files that were run. Each makes this table, so that one part can be had without the other.
CREATE TABLE IF NOT EXISTS postrider_schema (
    version         INTEGER PRIMARY KEY,
    applied_at      TIMESTAMPTZ NOT NULL DEFAULT clock_timestamp()
);

INSERT INTO postrider_schema (version) VALUES (1) ON CONFLICT DO NOTHING;
