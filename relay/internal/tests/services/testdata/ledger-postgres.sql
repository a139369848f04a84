CREATE TABLE orders (order_no varchar(64) PRIMARY KEY, customer varchar(64) NOT NULL, amount numeric(12, 2) NOT NULL);
CREATE TABLE customer_totals (customer varchar(64) PRIMARY KEY, orders bigint NOT NULL, spent numeric(18, 2) NOT NULL);
CREATE TABLE items (name varchar(64) PRIMARY KEY, amount bigint NOT NULL);
CREATE TABLE faults (amount bigint PRIMARY KEY, kind text NOT NULL);
CREATE TABLE ledger (seq bigserial PRIMARY KEY, customer text, amount bigint, fault text, CONSTRAINT no_fault CHECK (fault IS NULL));

CREATE FUNCTION book() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    added bigint := NEW.spent - coalesce(OLD.spent, 0);
    fault text := (SELECT kind FROM faults WHERE amount = added);
BEGIN
    IF fault = 'error' THEN RAISE 'refused %', NEW.customer; END IF;
    IF fault = 'deadlock' THEN RAISE deadlock_detected; END IF;
    INSERT INTO ledger (customer, amount, fault) VALUES (NEW.customer, added, fault);
    RETURN NULL;
END $$;

CREATE TRIGGER book AFTER INSERT OR UPDATE ON customer_totals FOR EACH ROW EXECUTE FUNCTION book();
