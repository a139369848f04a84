-- The service's own tables. `postrider schema apply` creates outbox_events and inbox_events.

CREATE TABLE IF NOT EXISTS orders (
    order_no VARCHAR(64) PRIMARY KEY,
    customer VARCHAR(64) NOT NULL,
    amount   DECIMAL(12, 2) NOT NULL
) COLLATE utf8mb4_bin;

CREATE TABLE IF NOT EXISTS customer_totals (
    customer VARCHAR(64) PRIMARY KEY,
    orders   BIGINT NOT NULL,
    spent    DECIMAL(18, 2) NOT NULL
) COLLATE utf8mb4_bin;
