-- Postrider's audit table on SQLite: one row for each retry, discard or replay.
-- This migration is optional and idempotent. It records no schema version, because older releases
-- refuse to apply their schema to a database with a newer one.
CREATE TABLE IF NOT EXISTS outbox_audit (
    id              TEXT NOT NULL PRIMARY KEY,
    started_at      TEXT NOT NULL DEFAULT (strftime('%Y-%m-%dT%H:%M:%fZ', 'now')),
    actor           TEXT NOT NULL,
    database_user   TEXT NOT NULL,
    action          TEXT NOT NULL,
    table_name      TEXT NOT NULL,
    selection       TEXT NOT NULL, -- JSON: the filters and the first event ids
    reason          TEXT NOT NULL,
    events          BIGINT NOT NULL DEFAULT 0,
    outcome         VARCHAR(16) NOT NULL DEFAULT 'started',
    UNIQUE (started_at, id)
);
