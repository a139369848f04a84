CREATE TABLE accounts (id VARCHAR(64) PRIMARY KEY, state VARCHAR(16) NOT NULL, points INT NOT NULL, CHECK (points >= 0));
CREATE TABLE effects (name VARCHAR(64) PRIMARY KEY, account VARCHAR(64), FOREIGN KEY (account) REFERENCES accounts (id));
CREATE TABLE staging (n INT);
