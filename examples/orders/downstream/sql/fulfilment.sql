CREATE TABLE IF NOT EXISTS shipments (
    order_no VARCHAR(64) NOT NULL PRIMARY KEY,
    parcels  BIGINT NOT NULL,
    state    VARCHAR(16) NOT NULL
);
CREATE TABLE IF NOT EXISTS shipment_contacts (
    order_no VARCHAR(64) NOT NULL PRIMARY KEY,
    phone    VARCHAR(32) NOT NULL
);
