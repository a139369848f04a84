-- Postrider's inbox on MySQL 8.0.17 and later: for a consumer's database, with or without an outbox.
-- Plain SQL that any migration tool can run; running it twice changes nothing.
--
-- Every text compares by its bytes, trailing spaces included (utf8mb4_0900_bin). All times are UTC whatever
-- the session's time zone is.

-- Events that a consumer group has applied, written in the handler's transaction. Unique per group:
-- two groups on one table do not hide each other's work. Never partition it by processed_at: the same
-- event on two days would pass twice.
CREATE TABLE IF NOT EXISTS inbox_events (
    consumer_group  VARCHAR(255) NOT NULL,
    event_id        VARCHAR(255) NOT NULL,
    processed_at    DATETIME(6) NOT NULL DEFAULT (UTC_TIMESTAMP(6)),
    PRIMARY KEY (consumer_group, event_id),
    KEY inbox_events_processed_idx (processed_at)
) ENGINE = InnoDB DEFAULT CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin ROW_FORMAT = DYNAMIC;

-- What has been pruned: of this group notes from before the horizon are gone or about to go, so an event
-- from before it can no longer be told from a repetition.
CREATE TABLE IF NOT EXISTS inbox_horizon (
    consumer_group  VARCHAR(255) NOT NULL PRIMARY KEY,
    horizon         DATETIME(6) NOT NULL,
    pruned_to       DATETIME(6),                 -- notes from before this are gone; NULL: none yet
    updated_at      DATETIME(6) NOT NULL DEFAULT (UTC_TIMESTAMP(6))
) ENGINE = InnoDB DEFAULT CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin ROW_FORMAT = DYNAMIC;

-- Events that went to a retry or dead-letter topic and are not applied. As long as one of a key is
-- here, later events of the key may have to follow it.
CREATE TABLE IF NOT EXISTS inbox_parked (
    consumer_group  VARCHAR(255) NOT NULL,
    event_id        VARCHAR(255) NOT NULL,
    topic           VARCHAR(249) NOT NULL,       -- where the event stood first
    record_key      VARCHAR(191),                -- the key, or sha256:HEX of one that is long or no text; NULL: none
    kafka_partition INT NOT NULL,
    kafka_offset    BIGINT NOT NULL,
    parked_at       DATETIME(6) NOT NULL DEFAULT (UTC_TIMESTAMP(6)),
    PRIMARY KEY (consumer_group, event_id),
    KEY inbox_parked_key_idx (consumer_group, topic, record_key)
) ENGINE = InnoDB DEFAULT CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin ROW_FORMAT = DYNAMIC;

-- The alternative to inbox_events where every event of a key has a growing version: one row a key.
CREATE TABLE IF NOT EXISTS inbox_watermarks (
    consumer_group  VARCHAR(255) NOT NULL,
    stream          VARCHAR(255) NOT NULL,       -- whose versions these are: a topic, or topic:partition
    record_key      VARCHAR(191) NOT NULL,       -- as in inbox_parked
    version         BIGINT NOT NULL,             -- the newest that was applied
    updated_at      DATETIME(6) NOT NULL DEFAULT (UTC_TIMESTAMP(6)),
    PRIMARY KEY (consumer_group, stream, record_key)
) ENGINE = InnoDB DEFAULT CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_bin ROW_FORMAT = DYNAMIC;

-- The files that were run. Each makes this table, so that one part can be had without the other.
CREATE TABLE IF NOT EXISTS postrider_schema (
    version         INT NOT NULL PRIMARY KEY,
    applied_at      DATETIME(6) NOT NULL DEFAULT (UTC_TIMESTAMP(6))
) ENGINE = InnoDB;

INSERT IGNORE INTO postrider_schema (version) VALUES (2);
