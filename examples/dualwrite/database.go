package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/schema"
)

// tables says where a trial's tables are. The names are generated, and need no quoting.
type tables struct {
	URL            string
	Dialect        outbox.Dialect
	Orders, Outbox string
}

// database holds a trial's tables apart from everything else: in a new file on SQLite, in a new schema on
// PostgreSQL, and under unique names on MySQL and MariaDB, where few users may create a database.
type database struct {
	tables
	db    *sql.DB
	drops []string // statements that remove what was created
	dir   string   // of the SQLite file
}

// createDatabase takes a URL, or an empty one for SQLite in the temporary directory.
func createDatabase(ctx context.Context, rawURL, name string, withOutbox bool) (_ *database, err error) {
	d := &database{tables: tables{URL: rawURL, Orders: name + "_orders", Outbox: name + "_events"}}
	defer func() {
		if err != nil {
			err = errors.Join(err, d.remove(ctx))
		}
	}()
	switch scheme, rest, _ := strings.Cut(rawURL, ":"); scheme {
	case "postgres", "postgresql":
		d.Dialect, d.Orders, d.Outbox = outbox.Postgres, name+".orders", name+".outbox_events"
	case "mysql":
		d.Dialect = outbox.MySQL
	case "mariadb":
		d.Dialect = outbox.MariaDB
	default:
		if err := d.useFileBeside(rest, name); err != nil {
			return nil, err
		}
	}
	if d.db, err = openDatabase(ctx, d.URL); err != nil {
		return nil, err
	}
	if err := d.createTables(ctx, name, withOutbox); err != nil {
		return nil, fmt.Errorf("create tables: %w\ngive the user of -database the CREATE and DROP privileges", err)
	}
	return d, nil
}

// useFileBeside chooses a new SQLite file. The one that the URL names is never opened.
func (d *database) useFileBeside(location, name string) error {
	escaped, query, hasQuery := strings.Cut(strings.TrimPrefix(location, "//"), "?")
	path, err := url.PathUnescape(escaped)
	if err != nil {
		return errors.New("the SQLite file name has invalid percent-encoding\nwrite % as %25")
	}
	parent := os.TempDir()
	if path != "" {
		parent = filepath.Dir(path)
	}
	if d.dir, err = os.MkdirTemp(parent, name+"_"); err != nil {
		return fmt.Errorf("create a directory for SQLite: %w\nname a file in a writable directory with -database", err)
	}
	d.Dialect = outbox.SQLite
	d.URL = "sqlite:" + (&url.URL{Path: filepath.ToSlash(filepath.Join(d.dir, "shop.db"))}).EscapedPath()
	if hasQuery {
		d.URL += "?" + query
	}
	return nil
}

func (d *database) createTables(ctx context.Context, name string, withOutbox bool) error {
	var err error
	switch d.Dialect {
	case outbox.SQLite:
		_, err = d.db.ExecContext(ctx, "PRAGMA journal_mode = WAL")
	case outbox.Postgres:
		err = d.create(ctx, "CREATE SCHEMA "+name, "DROP SCHEMA "+name+" CASCADE")
	}
	if err != nil {
		return err
	}
	orders := fmt.Sprintf("CREATE TABLE %s (id VARCHAR(16) PRIMARY KEY, amount INTEGER NOT NULL CHECK (amount <= %d))",
		d.Orders, creditLimit)
	if err := d.create(ctx, orders, "DROP TABLE IF EXISTS "+d.Orders); err != nil || !withOutbox {
		return err
	}
	layout := schema.Layout{OutboxTable: d.Outbox}
	if d.Dialect == outbox.SQLite || d.Dialect == outbox.Postgres {
		_, err := layout.Apply(ctx, d.db, d.Dialect, schema.Outbox)
		return err
	}
	// Apply would also write to postrider_schema, which here may be the user's. The table is the first statement.
	script, err := layout.Print(d.Dialect, schema.Outbox)
	if err != nil {
		return err
	}
	_, statement, _ := strings.Cut(script, "\nCREATE TABLE IF NOT EXISTS ")
	statement, _, _ = strings.Cut(statement, ";\n")
	return d.create(ctx, "CREATE TABLE "+statement, "DROP TABLE "+d.Outbox)
}

// create records drop only if the statement succeeds, so that remove never drops what existed before.
func (d *database) create(ctx context.Context, statement, drop string) error {
	if _, err := d.db.ExecContext(ctx, statement); err != nil {
		return err
	}
	d.drops = append(d.drops, drop)
	return nil
}

// remove drops what was created, even if ctx is canceled.
func (d *database) remove(ctx context.Context) (err error) {
	ctx, cancel := uninterrupted(ctx)
	defer cancel()
	for _, drop := range d.drops {
		if _, failure := d.db.ExecContext(ctx, drop); failure != nil {
			err = errors.Join(err, fmt.Errorf("clean up the database: %w\nrun: %s", failure, drop))
		}
	}
	if d.db != nil {
		_ = d.db.Close()
	}
	if d.dir != "" {
		err = errors.Join(err, os.RemoveAll(d.dir))
	}
	return err
}

func (d *database) orderIDs(ctx context.Context) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, waitLimit)
	defer cancel()
	rows, err := d.db.QueryContext(ctx, "SELECT id FROM "+d.Orders)
	if err != nil {
		return nil, fmt.Errorf("read orders: %w", err)
	}
	defer rows.Close()
	var ids []string
	for rows.Next() {
		var id string
		if err := rows.Scan(&id); err != nil {
			return nil, fmt.Errorf("read orders: %w", err)
		}
		ids = append(ids, id)
	}
	if err := rows.Err(); err != nil {
		return nil, fmt.Errorf("read orders: %w", err)
	}
	return ids, nil
}

func (d *database) unsentEvents(ctx context.Context) (n int, err error) {
	err = d.db.QueryRowContext(ctx, "SELECT count(*) FROM "+d.Outbox+" WHERE status <> 'SENT'").Scan(&n)
	return n, err
}
