package store

import (
	"context"
	"database/sql"
	"errors"
	"net/url"
	"os"
	"path/filepath"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/format"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
	"github.com/postrider/postrider/relay/internal/source/db/dialects"
	"github.com/postrider/postrider/relay/internal/source/db/partition"
	"github.com/postrider/postrider/relay/internal/source/drivers"
	"github.com/postrider/postrider/relay/internal/source/postgres"
)

// Whether OpenDatabase makes a SQLite file that does not exist.
const (
	CreateFile   = true
	ExistingFile = false
)

// OpenDatabase connects to a database URL for work on tables rather than events. Its errors never hold the URL.
func OpenDatabase(ctx context.Context, raw string, create bool) (*sql.DB, error) {
	switch db.EngineOf(raw) {
	case outbox.Postgres:
		return postgres.OpenDB(ctx, raw)
	case outbox.MySQL:
		return drivers.OpenMySQL(ctx, raw)
	case outbox.SQLite:
		return openSQLite(ctx, raw, create)
	}
	return nil, drivers.UnknownScheme()
}

func openSQLite(ctx context.Context, raw string, create bool) (*sql.DB, error) {
	if err := drivers.Missing(outbox.SQLite); err != nil {
		return nil, err
	}
	path := dburl.SQLiteFile(raw)
	if path == "" {
		return nil, diagnosis.Usage.New("database.url", "invalid SQLite path").
			Say("check the file name; write % as %25")
	}
	missing := diagnosis.NotFound.New("database file "+path, "does not exist")
	if _, err := os.Stat(path); errors.Is(err, os.ErrNotExist) {
		if _, err := os.Stat(filepath.Dir(path)); err != nil {
			missing.Reason, missing.Fix = "its directory does not exist", diagnosis.Say("create the directory, or correct database.url")
			return nil, missing
		}
		if !create {
			missing.Fix = diagnosis.Say("check the path in database.url\nfor a new database, create it with: ").Run("postrider schema apply")
			return nil, missing
		}
	}
	mode := "rw"
	if create {
		mode = "rwc"
	}
	file := url.URL{Scheme: "file", Opaque: (&url.URL{Path: path}).EscapedPath()}
	file.RawQuery = url.Values{"mode": {mode}, "_pragma": {"busy_timeout(10000)"}}.Encode()
	db, err := sql.Open("sqlite", file.String())
	if err == nil {
		if err = db.PingContext(ctx); err != nil {
			_ = db.Close()
		}
	}
	if err != nil {
		return nil, diagnosis.Usage.New("database file "+path, err.Error()).Wrap(err).
			Say("check that it is a SQLite database and that this user can read and write the file and its directory")
	}
	return db, nil
}

// DriverProblems reports a database that this build has no driver for.
func DriverProblems(l *config.Loaded) config.Problems {
	return format.Problems(l, drivers.Missing(db.EngineOf(l.StoreURL())))
}

// OpenPartitions connects for partition maintenance.
func OpenPartitions(ctx context.Context, cfg *config.Config) (*partition.Table, error) {
	if err := Partition.RuledOut(cfg); err != nil {
		return nil, err
	}
	pool, err := OpenDatabase(ctx, cfg.StoreURL(), false)
	if err != nil {
		return nil, err
	}
	return partition.Open(ctx, pool, drivers.Partitions(db.EngineOf(cfg.StoreURL())), cfg.Table().Name)
}

// Dialect returns the SQL of the configured database.
func Dialect(cfg *config.Config) db.Dialect { return DialectOf(cfg.StoreURL()) }

// DialectOf returns the SQL of the database at a URL.
func DialectOf(url string) db.Dialect { return dialects.For(db.EngineOf(url)) }
