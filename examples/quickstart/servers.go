package main

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"os"
	"strings"

	_ "github.com/jackc/pgx/v5/stdlib"
	_ "modernc.org/sqlite"

	"github.com/postrider/postrider/outbox"
)

// The defaults are those of postrider dev, started in the same directory.
var (
	databaseURL      = cmp.Or(os.Getenv("POSTRIDER_DATABASE_URL"), "sqlite:.postrider/dev.db")
	bootstrapServers = cmp.Or(os.Getenv("POSTRIDER_KAFKA_BOOTSTRAP_SERVERS"), "127.0.0.1:9092")
	dialect          = dialectOf(databaseURL)
)

func dialectOf(url string) outbox.Dialect {
	if strings.HasPrefix(url, "sqlite:") {
		return outbox.SQLite
	}
	return outbox.Postgres
}

func openDatabase(ctx context.Context) (*sql.DB, error) {
	if dialect == outbox.Postgres {
		return sql.Open("pgx", databaseURL)
	}
	// SQLite has one writer at a time. With these options, a transaction waits for its turn.
	path := strings.TrimPrefix(databaseURL, "sqlite:")
	db, err := sql.Open("sqlite", "file:"+path+"?mode=rw&_txlock=immediate&_pragma=busy_timeout(10000)")
	if err == nil {
		err = db.PingContext(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("open %s: %w\nstart postrider dev in this directory first", path, err)
	}
	return db, nil
}
