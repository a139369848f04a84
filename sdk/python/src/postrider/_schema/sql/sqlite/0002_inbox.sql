-- Postrider's inbox on SQLite 3.38 and later: for a consumer's database, with or without an outbox.
-- Plain SQL that any migration tool can run; running it twice changes nothing.
--
-- Times are text in UTC with milliseconds and a fixed width, 2026-07-15T10:30:00.000Z, so that they
-- compare as text and read well.

-- Events that a consumer group has applied, written in the handler's transaction. Unique per group:
-- two groups on one table do not hide each other's work.
CREATE TABLE IF NOT EXISTS inbox_events (
    consumer_group  TEXT NOT NULL,
    event_id        TEXT NOT NULL,
    processed_at    TEXT NOT NULL DEFAULT (strftime('%Y-%m-%dT%H:%M:%fZ', 'now')),
    PRIMARY KEY (consumer_group, event_id)
) WITHOUT ROWID;

CREATE INDEX IF NOT EXISTS inbox_events_processed_idx ON inbox_events (processed_at);

-- What has been pruned: of this group notes from before the horizon are gone or about to go, so an event
-- from before it can no longer be told from a repetition.
CREATE TABLE IF NOT EXISTS inbox_horizon (
    consumer_group  TEXT NOT NULL PRIMARY KEY,
    horizon         TEXT NOT NULL,
    pruned_to       TEXT,                                      -- notes from before this are gone; NULL: none yet
    updated_at      TEXT NOT NULL DEFAULT (strftime('%Y-%m-%dT%H:%M:%fZ', 'now'))
) WITHOUT ROWID;

-- Events that went to a retry or dead-letter topic and are not applied. As long as one of a key is
-- here, later events of the key may have to follow it.
CREATE TABLE IF NOT EXISTS inbox_parked (
    consumer_group  TEXT NOT NULL,
    event_id        TEXT NOT NULL,
    topic           TEXT NOT NULL,                             -- where the event stood first
    record_key      TEXT,                                      -- the key, or sha256:HEX of one that is long or no text; NULL: none
    kafka_partition INTEGER NOT NULL,
    kafka_offset    INTEGER NOT NULL,
    parked_at       TEXT NOT NULL DEFAULT (strftime('%Y-%m-%dT%H:%M:%fZ', 'now')),
    PRIMARY KEY (consumer_group, event_id)
) WITHOUT ROWID;

CREATE INDEX IF NOT EXISTS inbox_parked_key_idx ON inbox_parked (consumer_group, topic, record_key);

-- The alternative to inbox_events where every event of a key has a growing version: one row a key.
CREATE TABLE IF NOT EXISTS inbox_watermarks (
    consumer_group  TEXT NOT NULL,
    stream          TEXT NOT NULL,                             -- whose versions these are: a topic, or topic:partition
    record_key      TEXT NOT NULL,                             -- as in inbox_parked
    version         INTEGER NOT NULL,                          -- the newest that was applied
    updated_at      TEXT NOT NULL DEFAULT (strftime('%Y-%m-%dT%H:%M:%fZ', 'now')),
    PRIMARY KEY (consumer_group, stream, record_key)
) WITHOUT ROWID;

-- The files that were run. Each makes this table, so that one part can be had without the other.
CREATE TABLE IF NOT EXISTS postrider_schema (
    version         INTEGER PRIMARY KEY,
    applied_at      TEXT NOT NULL DEFAULT (strftime('%Y-%m-%dT%H:%M:%fZ', 'now'))
);

INSERT OR IGNORE INTO postrider_schema (version) VALUES (2);
