-- Postrider's audit table on MySQL and MariaDB: one row for each retry, discard or replay.
-- This migration is optional and idempotent. It records no schema version, because older releases
-- refuse to apply their schema to a database with a newer one.
CREATE TABLE IF NOT EXISTS outbox_audit (
    id              VARCHAR(64) NOT NULL PRIMARY KEY,
    started_at      DATETIME(6) NOT NULL DEFAULT (UTC_TIMESTAMP(6)),
    actor           MEDIUMTEXT NOT NULL,
    database_user   MEDIUMTEXT NOT NULL,
    action          MEDIUMTEXT NOT NULL,
    table_name      MEDIUMTEXT NOT NULL,
    selection       MEDIUMTEXT NOT NULL, -- JSON: the filters and the first event ids
    reason          MEDIUMTEXT NOT NULL,
    events          BIGINT NOT NULL DEFAULT 0,
    outcome         VARCHAR(16) NOT NULL DEFAULT 'started',
    UNIQUE (started_at, id)
) ENGINE = InnoDB DEFAULT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin;
