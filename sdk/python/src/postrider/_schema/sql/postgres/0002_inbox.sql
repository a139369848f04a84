-- Postrider's inbox on PostgreSQL 13 and later: for a consumer's database, with or without an outbox.
-- Plain SQL that any migration tool can run; running it twice changes nothing.

-- Events that a consumer group has applied, written in the handler's transaction. Unique per group:
-- two groups on one table do not hide each other's work. Never partition it by processed_at: the same
-- event on two days would pass twice.
CREATE TABLE IF NOT EXISTS inbox_events (
    consumer_group  TEXT COLLATE "C" NOT NULL,
    event_id        TEXT COLLATE "C" NOT NULL,
    processed_at    TIMESTAMPTZ NOT NULL DEFAULT clock_timestamp(),
    PRIMARY KEY (consumer_group, event_id)
);

-- For retention by time; rows come in the order of processed_at, so a few bytes a page range do.
CREATE INDEX IF NOT EXISTS inbox_events_processed_idx ON inbox_events USING brin (processed_at);

-- What has been pruned: of this group notes from before the horizon are gone or about to go, so an event
-- from before it can no longer be told from a repetition.
CREATE TABLE IF NOT EXISTS inbox_horizon (
    consumer_group  TEXT COLLATE "C" PRIMARY KEY,
    horizon         TIMESTAMPTZ NOT NULL,
    pruned_to       TIMESTAMPTZ,                 -- notes from before this are gone; NULL: none yet
    updated_at      TIMESTAMPTZ NOT NULL DEFAULT clock_timestamp()
);

-- Events that went to a retry or dead-letter topic and are not applied. As long as one of a key is
-- here, later events of the key may have to follow it.
CREATE TABLE IF NOT EXISTS inbox_parked (
    consumer_group  TEXT COLLATE "C" NOT NULL,
    event_id        TEXT COLLATE "C" NOT NULL,
    topic           TEXT COLLATE "C" NOT NULL,   -- where the event stood first
    record_key      TEXT COLLATE "C",            -- the key, or sha256:HEX of one that is long or no text; NULL: none
    kafka_partition INTEGER NOT NULL,
    kafka_offset    BIGINT NOT NULL,
    parked_at       TIMESTAMPTZ NOT NULL DEFAULT clock_timestamp(),
    PRIMARY KEY (consumer_group, event_id)
);

CREATE INDEX IF NOT EXISTS inbox_parked_key_idx ON inbox_parked (consumer_group, topic, record_key);

-- The alternative to inbox_events where every event of a key has a growing version: one row a key.
-- A move of the version must be a heap-only (HOT) update, so half of each page is left free and no
-- index is over version or updated_at.
CREATE TABLE IF NOT EXISTS inbox_watermarks (
    consumer_group  TEXT COLLATE "C" NOT NULL,
    stream          TEXT COLLATE "C" NOT NULL,   -- whose versions these are: a topic, or topic:partition
    record_key      TEXT COLLATE "C" NOT NULL,   -- as in inbox_parked
    version         BIGINT NOT NULL,             -- the newest that was applied
    updated_at      TIMESTAMPTZ NOT NULL DEFAULT clock_timestamp(),
    PRIMARY KEY (consumer_group, stream, record_key)
) WITH (fillfactor = 50);

-- The files that were run. Each makes this table, so that one part can be had without the other.
CREATE TABLE IF NOT EXISTS postrider_schema (
    version         INTEGER PRIMARY KEY,
    applied_at      TIMESTAMPTZ NOT NULL DEFAULT clock_timestamp()
);

INSERT INTO postrider_schema (version) VALUES (2) ON CONFLICT DO NOTHING;
