package dev

import (
	"context"
	"fmt"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/db"
	"github.com/postrider/postrider/relay/internal/db/dburl"
	"github.com/postrider/postrider/relay/internal/store"
)

const (
	countBound = 10_000

	useAnother = "use a development database, or omit --database-url"
)

var errOtherRelay = &relay.SetupError{Kind: relay.SetupConflict, Thing: "outbox table", Reason: "another relay is running on it",
	Fix: useAnother + "\nif that relay is your own and needs only a broker, run: postrider dev --no-relay"}

var errOtherServer = &relay.SetupError{Kind: relay.SetupConflict, Thing: "database", Reason: "was replaced or restarted, and may not be the one that postrider dev began with",
	Fix: "start postrider dev again, so that it checks this database"}

// Findings describe a database that dev does not recognize.
type Findings struct {
	Database string // It has no password.
	Tables   int
	Table    string
	Exists   bool // The outbox table does, and so the counts apply.
	Rows     relay.Count
	relay.Counts
}

// takeDatabase changes nothing until it knows, or has been told, that the database is for development.
func (s *session) takeDatabase(ctx context.Context) error {
	found := Findings{Database: s.at.Database, Table: s.loaded.Outbox.Table}
	recognized, err := s.inspect(ctx, &found)
	if err != nil {
		return err
	}
	if !recognized && !s.ownsDatabase() && (found.Tables > 0 || found.Exists) {
		if err := s.Confirm(ctx, found); err != nil {
			return err
		}
	}
	if err := s.CreateTables(ctx, s.loaded); err != nil || recognized {
		return err
	}
	s.recordNewestSent(ctx)
	_, err = store.ResetLanes(ctx, s.at.Config, nil, nil, false)
	return err
}

func (s *session) ownsDatabase() bool {
	_, file := dburl.Locate(s.loaded.DatabaseURL())
	return db.EngineOf(s.loaded.DatabaseURL()) == outbox.SQLite && file == s.dir.file(databaseFile)
}

func (s *session) inspect(ctx context.Context, found *Findings) (recognized bool, err error) {
	cfg := s.at.Config
	if found.Tables, err = s.countTables(ctx); err != nil {
		if s.ownsDatabase() && ctx.Err() == nil {
			err = s.dir.damaged(fmt.Errorf("%s cannot be read as a SQLite database", databaseFile))
		}
		return false, err
	}
	box, err := store.Open(ctx, cfg, store.Read)
	if setup := relay.AsSetup(err); setup != nil && setup.Kind == relay.SetupNotFound {
		if cfg.Table().Own {
			return false, nil
		}
		return false, &relay.SetupError{Kind: setup.Kind, Thing: setup.Thing, Reason: setup.Reason, Err: err,
			Fix: "postrider dev does not create a mapped table; run your migrations on a development database, and pass that with --database-url"}
	} else if err != nil {
		return false, err
	}
	defer func() { _ = box.Close() }()
	found.Exists = true
	if held, err := store.HasRelay(ctx, cfg); err != nil {
		return false, err
	} else if held {
		return false, errOtherRelay
	}
	if store.WrongMode(ctx, box) != "" {
		return false, &relay.SetupError{Kind: relay.SetupConflict, Thing: "outbox table", Reason: "belongs to a relay in log-only mode", Fix: useAnother}
	}
	if recognized, err = store.Recognizes(ctx, cfg, box.Queue()); recognized && !s.sentByAnother(ctx, box) || err != nil {
		return recognized, err
	}
	table := box.Queue().SQL()
	rows, err := table.Query(ctx, fmt.Sprintf("SELECT count(*) FROM (SELECT 1 FROM %s LIMIT %d) counted", table.Table, countBound+1))
	if err != nil {
		return false, fmt.Errorf("count the outbox table's rows: %w", err)
	}
	found.Rows = relay.Count{Value: min(rows[0].Int(0), countBound), Exact: rows[0].Int(0) <= countBound}
	found.Counts, err = box.Counts(ctx, countBound)
	return false, err
}

// countTables counts in every schema, since any table shows that the database has another use.
func (s *session) countTables(ctx context.Context) (n int, err error) {
	pool, err := store.OpenDatabase(ctx, s.loaded.StoreURL(), true)
	if err != nil {
		return 0, err
	}
	defer func() { _ = pool.Close() }()
	query, args := "SELECT count(*) FROM sqlite_master WHERE type = 'table' AND name <> 'sqlite_sequence'", []any{}
	if engine := db.EngineOf(s.loaded.StoreURL()); engine == outbox.Postgres {
		query = "SELECT count(*) FROM pg_catalog.pg_tables WHERE schemaname NOT IN ('pg_catalog', 'information_schema')"
	} else if engine == outbox.MySQL { // There, outbox.table can name another database.
		parts, _ := outbox.SplitTable(s.loaded.Outbox.Table)
		query, args = "SELECT count(*) FROM information_schema.tables WHERE table_schema = DATABASE() OR ? AND table_schema = ?", []any{len(parts) > 1, parts[0]}
	}
	if err := pool.QueryRowContext(ctx, query, args...).Scan(&n); err != nil {
		return 0, fmt.Errorf("count the database's tables: %w", err)
	}
	return n, nil
}
