CREATE TABLE orders (order_no varchar(64) PRIMARY KEY, customer varchar(64) NOT NULL, amount numeric(12, 2) NOT NULL);
CREATE TABLE customer_totals (customer varchar(64) PRIMARY KEY, orders bigint NOT NULL, spent numeric(18, 2) NOT NULL);
CREATE TABLE items (name varchar(64) PRIMARY KEY, amount bigint NOT NULL);
CREATE TABLE faults (amount bigint PRIMARY KEY, kind text NOT NULL);
CREATE TABLE ledger (seq integer PRIMARY KEY, customer text, amount bigint);

-- RAISE always reports a violated constraint, so the other error comes from parsing a word as JSON.
CREATE TRIGGER refuse BEFORE INSERT ON ledger BEGIN
    SELECT CASE kind WHEN 'constraint' THEN RAISE(ABORT, 'no_fault') ELSE json(kind) END FROM faults WHERE amount = NEW.amount;
END;

CREATE TRIGGER book_first AFTER INSERT ON customer_totals BEGIN
    INSERT INTO ledger (customer, amount) VALUES (NEW.customer, NEW.spent);
END;
CREATE TRIGGER book_next AFTER UPDATE ON customer_totals BEGIN
    INSERT INTO ledger (customer, amount) VALUES (NEW.customer, NEW.spent - OLD.spent);
END;
