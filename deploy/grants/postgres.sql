-- Privileges for a relay on the standard table. It can neither add events nor change their content.
-- Run `postrider schema apply` as the owner and create the role postrider_relay first. Replace shop with your database.
GRANT CONNECT ON DATABASE shop TO postrider_relay;
GRANT USAGE ON SCHEMA public TO postrider_relay;
GRANT SELECT ON outbox_events, postrider_schema TO postrider_relay;
GRANT UPDATE (status, retry_count, next_retry_at, last_error, updated_at, sent_at, kafka_topic, kafka_partition, kafka_offset)
    ON outbox_events TO postrider_relay;
GRANT SELECT, INSERT, UPDATE ON outbox_cursor TO postrider_relay;

-- For retention or after_send: delete, add:
-- GRANT DELETE ON outbox_events TO postrider_relay;

-- To redirect events with this role (events retry --to-topic, or the console), add:
-- GRANT UPDATE (topic) ON outbox_events TO postrider_relay;

-- To repair events with this role, by command or in the console, add these.
-- A replay adds a header; audit entries can be completed but not deleted.
-- GRANT UPDATE (headers) ON outbox_events TO postrider_relay;
-- GRANT SELECT, INSERT, UPDATE (events, outcome) ON outbox_audit TO postrider_relay;
