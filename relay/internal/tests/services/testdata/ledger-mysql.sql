CREATE TABLE orders (order_no varchar(64) PRIMARY KEY, customer varchar(64) NOT NULL, amount numeric(12, 2) NOT NULL);
CREATE TABLE customer_totals (customer varchar(64) PRIMARY KEY, orders bigint NOT NULL, spent numeric(18, 2) NOT NULL);
CREATE TABLE items (name varchar(64) PRIMARY KEY, amount bigint NOT NULL);
CREATE TABLE faults (amount bigint PRIMARY KEY, kind text NOT NULL);
CREATE TABLE ledger (seq serial PRIMARY KEY, customer text, amount bigint, fault text, CONSTRAINT no_fault CHECK (fault IS NULL));

CREATE PROCEDURE book(who varchar(64), added bigint)
BEGIN
    DECLARE found text;
    SELECT max(kind) INTO found FROM faults WHERE amount = added;
    IF found = 'error' THEN SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = who; END IF;
    IF found = 'deadlock' THEN SIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = 1213; END IF;
    INSERT INTO ledger (customer, amount, fault) VALUES (who, added, found);
END;

CREATE TRIGGER book_first AFTER INSERT ON customer_totals FOR EACH ROW CALL book(NEW.customer, NEW.spent);
CREATE TRIGGER book_next AFTER UPDATE ON customer_totals FOR EACH ROW CALL book(NEW.customer, NEW.spent - OLD.spent);
