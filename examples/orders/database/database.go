// Package database opens the databases of the order service and of those behind it, and makes their tables. It
// refuses to know what is in them.
package database

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/schema"
)

// maxConns bounds the pool of one process. On SQLite each file has one connection, since it has one writer.
const maxConns = 24

// Set is where every service has its database. With PostgreSQL, MySQL and MariaDB all share one database and one pool, and
// each service has tables of its own in it. With SQLite each service has a file of its own in a directory, since a
// file has one writer at a time.
type Set struct {
	// Partition makes a new outbox table partitioned, except on SQLite. Set it before calling Of.
	Partition bool

	url     string
	dialect outbox.Dialect

	mu     sync.Mutex
	opened map[string]*DB // by file, or by "" for a server
}

// DB is a service's database.
type DB struct {
	*sql.DB
	Dialect outbox.Dialect
	// Partitioned reports that Set.Partition took effect.
	Partitioned bool
}

// Open returns the databases at a URL: postgres://…, mysql://…, mariadb://…, or sqlite:DIRECTORY, which is made
// if it is not there. Nothing is connected yet.
func Open(url string) (*Set, error) {
	s := &Set{url: url, opened: map[string]*DB{}}
	var err error
	if s.dialect, err = dialectOf(url); err != nil {
		return nil, fmt.Errorf("open databases: %w", err)
	}
	if dir := s.Directory(); dir != "" {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return nil, fmt.Errorf("open databases: %w", err)
		}
	}
	return s, nil
}

// Dialect says which database it is.
func (s *Set) Dialect() outbox.Dialect { return s.dialect }

// Directory is where the files are, empty when it is not SQLite.
func (s *Set) Directory() string {
	if s.dialect != outbox.SQLite {
		return ""
	}
	return strings.TrimPrefix(s.url, "sqlite:")
}

// URL is a service's database in the form that the relay takes. It may hold a password.
func (s *Set) URL(service string) string {
	if s.dialect != outbox.SQLite {
		return s.url
	}
	return "sqlite:" + s.file(service)
}

func (s *Set) file(service string) string { return s.Directory() + "/" + service + ".db" }

// Of opens a service's database with its tables in it, making them where they are missing. Tables are the
// service's own; those of outbox and inbox are made too. Of may be called again, and from several processes at once.
func (s *Set) Of(ctx context.Context, service string, tables Tables) (*DB, error) {
	db, err := s.open(service)
	if err != nil {
		return nil, fmt.Errorf("open the database of %s: %w", service, err)
	}
	layout := schema.Layout{Partitioned: s.Partition && db.Dialect != outbox.SQLite}
	if _, err = layout.Apply(ctx, db.DB, db.Dialect); errors.Is(err, schema.ErrNotPartitioned) {
		layout.Partitioned = false // an earlier stage created the table
		_, err = layout.Apply(ctx, db.DB, db.Dialect)
	}
	if err != nil {
		return nil, fmt.Errorf("prepare the database of %s: %w", service, err)
	}
	if err := tables.apply(ctx, db); err != nil {
		return nil, fmt.Errorf("prepare the tables of %s: %w", service, err)
	}
	return &DB{DB: db.DB, Dialect: db.Dialect, Partitioned: layout.Partitioned}, nil
}

func (s *Set) open(service string) (*DB, error) {
	name := ""
	if s.dialect == outbox.SQLite {
		name = s.file(service)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if db := s.opened[name]; db != nil {
		return db, nil
	}
	driver, source, err := connection(s.dialect, s.URL(service))
	if err != nil {
		return nil, err
	}
	pool, err := sql.Open(driver, source)
	if err != nil {
		return nil, err
	}
	limit := maxConns
	if s.dialect == outbox.SQLite {
		limit = 1
	}
	pool.SetMaxOpenConns(limit)
	pool.SetMaxIdleConns(limit)
	db := &DB{DB: pool, Dialect: s.dialect}
	s.opened[name] = db
	return db, nil
}

// Close closes every database.
func (s *Set) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, db := range s.opened {
		_ = db.Close()
		delete(s.opened, name)
	}
}

// In runs work in a transaction, which commits when work returns nil and rolls back otherwise. An error of the commit
// itself says that the outcome is not known: repeat the whole under the same idempotency key.
func (db *DB) In(ctx context.Context, work func(tx *sql.Tx) error) error {
	// A canceled COMMIT stops waiting for a synchronous standby, so ctx ends the transaction only until then.
	txCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	detach := context.AfterFunc(ctx, cancel)
	defer detach()
	tx, err := db.BeginTx(txCtx, nil)
	if err != nil {
		return fmt.Errorf("begin: %w", err)
	}
	defer tx.Rollback()
	if err := work(tx); err != nil {
		return err
	}
	if !detach() {
		return ctx.Err()
	}
	if err := tx.Commit(); err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	return nil
}
