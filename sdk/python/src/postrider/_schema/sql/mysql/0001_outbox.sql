-- Postrider's outbox on MySQL 8.0.17 and later.
-- Plain SQL that any migration tool can run; running it twice changes nothing.

-- Events of the services, written in their own transactions.
-- next_retry_at is also set for a scheduled event: it holds the time at which the event is due.
--
-- payload is LONGBLOB because what a service wrote is what Kafka gets: Avro, Protobuf and NUL pass as
-- well as JSON, and nothing is parsed or normalised. To read it in SQL: CONVERT(payload USING utf8mb4).
-- For a JSON or text column, print this file with --payload.
-- headers is text with a check, not JSON: MySQL would re-order its
-- names and re-write its numbers, and the binary log would show a third form.
--
-- Every text compares by its bytes, trailing spaces included (utf8mb4_0900_bin): event ids and keys that
-- differ in case are different. All times are UTC whatever the session's time zone is.
--
-- A row that grows is moved within its page, or to another one, and that costs as much as the rest of a
-- mark. So each row is written with padding, which the relay takes out as it fills in when and where the
-- event was sent. A table without the column works as well, only slower.
CREATE TABLE IF NOT EXISTS outbox_events (
    id              BIGINT NOT NULL AUTO_INCREMENT,
    event_id        VARCHAR(64) NOT NULL,
    aggregate_type  VARCHAR(255) NOT NULL,
    aggregate_id    VARCHAR(255) NOT NULL,
    event_type      VARCHAR(255) NOT NULL,
    topic           VARCHAR(249),                -- NULL: the relay routes
    message_key     VARCHAR(512),                -- NULL: aggregate_id is the key
    payload         LONGBLOB,                    -- NULL: a tombstone
    headers         MEDIUMTEXT,                  -- a JSON object; strings go as they are
    status          VARCHAR(16) NOT NULL DEFAULT 'NEW',
    retry_count     INT NOT NULL DEFAULT 0,
    next_retry_at   DATETIME(6),                 -- NULL but for FAILED and DEAD rows
    last_error      TEXT,
    created_at      DATETIME(6) NOT NULL DEFAULT (UTC_TIMESTAMP(6)),
    updated_at      DATETIME(6) NOT NULL DEFAULT (UTC_TIMESTAMP(6)),
    sent_at         DATETIME(6),
    kafka_topic     VARCHAR(249),                -- the receipt: where Kafka acknowledged the record
    kafka_partition INT,
    kafka_offset    BIGINT,
    padding         VARBINARY(64) NOT NULL DEFAULT (REPEAT('.', 64)), -- the receipt's room, empty once it is there
    PRIMARY KEY (id),
    UNIQUE KEY outbox_events_event_id_key (event_id),
    -- New rows in the order of id without a sort, however many sent or dead ones there are. A query
    -- with a LIMIT must name it (FORCE INDEX): the optimiser would walk the history by the primary key.
    KEY outbox_events_status_idx (status, id),
    -- Rows to retry. Nearly every row is NULL here, and a mark does not touch the index.
    KEY outbox_events_retry_idx (next_retry_at, id),
    CONSTRAINT outbox_events_status_check CHECK (status IN ('NEW', 'SENDING', 'SENT', 'FAILED', 'DEAD')),
    CONSTRAINT outbox_events_headers_check CHECK (headers IS NULL OR JSON_VALID(headers))
) ENGINE = InnoDB DEFAULT CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin ROW_FORMAT = DYNAMIC;

-- The files that were run. Each makes this table, so that one part can be had without the other.
CREATE TABLE IF NOT EXISTS postrider_schema (
    version         INT NOT NULL PRIMARY KEY,
    applied_at      DATETIME(6) NOT NULL DEFAULT (UTC_TIMESTAMP(6))
) ENGINE = InnoDB;

INSERT IGNORE INTO postrider_schema (version) VALUES (1);
