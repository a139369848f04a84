-- Privileges for a relay on the standard table, on MySQL or MariaDB. It can neither add events nor change their content.
-- Run `postrider schema apply` as the owner and create the user postrider_relay first. Replace shop with your database.
GRANT SELECT ON shop.outbox_events TO postrider_relay;
GRANT SELECT ON shop.postrider_schema TO postrider_relay;
GRANT UPDATE (status, retry_count, next_retry_at, last_error, updated_at, sent_at, kafka_topic, kafka_partition, kafka_offset, padding)
    ON shop.outbox_events TO postrider_relay;

-- For retention or after_send: delete, add these. REFERENCES shows the relay the foreign keys that would cascade a deletion.
-- GRANT DELETE ON shop.outbox_events TO postrider_relay;
-- GRANT REFERENCES ON shop.* TO postrider_relay;

-- To redirect events with this role (events retry --to-topic, or the console), add:
-- GRANT UPDATE (topic) ON shop.outbox_events TO postrider_relay;

-- To repair events with this role, by command or in the console, add these.
-- A replay adds a header; audit entries can be completed but not deleted.
-- GRANT UPDATE (headers) ON shop.outbox_events TO postrider_relay;
-- GRANT SELECT, INSERT, UPDATE (events, outcome) ON shop.outbox_audit TO postrider_relay;
