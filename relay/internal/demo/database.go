package demo

import (
	"context"
	"database/sql"
	"fmt"
	"net/url"
	"path/filepath"

	_ "modernc.org/sqlite" // the driver "sqlite"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
	"github.com/postrider/postrider/schema"
)

// openDatabase makes a SQLite file as a service would: one half of the product's tables beside its own.
func openDatabase(ctx context.Context, path string, half schema.Part, tables string) (*sql.DB, error) {
	db, err := openFile(path, url.Values{"_journal_mode": {"WAL"}, "_synchronous": {"NORMAL"}, "_txlock": {"immediate"}})
	if err != nil {
		return nil, err
	}
	// A file has one writer at a time, and the demo has one service a file.
	db.SetMaxOpenConns(1)
	if _, err := schema.Apply(ctx, db, outbox.SQLite, half); err != nil {
		_ = db.Close()
		return nil, fmt.Errorf("prepare %s: %w", path, err)
	}
	if _, err := db.ExecContext(ctx, tables); err != nil {
		_ = db.Close()
		return nil, fmt.Errorf("prepare %s: %w", path, err)
	}
	return db, nil
}

// openReader opens an existing file for looking only: snapshots, which wait for nobody.
func openReader(path string) (*sql.DB, error) {
	return openFile(path, url.Values{"_query_only": {"true"}})
}

func openFile(path string, settings url.Values) (*sql.DB, error) {
	settings.Set("_busy_timeout", "10000")
	db, err := sql.Open("sqlite", dburl.SQLiteURI(path, settings))
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	return db, nil
}

// databaseURL is the file in the form that the relay's store takes.
func databaseURL(path string) string {
	return "sqlite:" + (&url.URL{Path: filepath.ToSlash(path)}).EscapedPath()
}

// inTx runs work in a transaction that commits when work returns nil and rolls back otherwise.
func inTx(ctx context.Context, db *sql.DB, work func(tx *sql.Tx) error) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return fmt.Errorf("begin: %w", err)
	}
	if err := work(tx); err != nil {
		_ = tx.Rollback() // says only that the context has rolled it back already
		return err
	}
	if err := tx.Commit(); err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	return nil
}
