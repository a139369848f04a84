package dev

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/stdlib"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
	"github.com/postrider/postrider/relay/internal/source/db/position"
	"github.com/postrider/postrider/relay/internal/source/mysql/mysqldialect"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgconnect"
	"github.com/postrider/postrider/relay/internal/store"
)

// This file has the guard's queries.

// place says where the outbox table is, whether or not it exists. Both digests are stored, so their parts must not change.
type place struct {
	key    string // It covers the address, the database, the schema and the table.
	server string // It covers the installation that answers there, and outlasts a restart.
}

// asLocalhost gives this machine one name, because people type either. The server's identity tells apart what listens under each.
var asLocalhost = strings.NewReplacer("127.0.0.1:", "localhost:", "[::1]:", "localhost:")

// locate connects to the database. The caller closes the pool.
func (s *session) locate(ctx context.Context, createFile bool) (pool *sql.DB, here place, err error) {
	if pool, err = store.OpenDatabase(ctx, s.loaded.StoreURL(), createFile); err != nil {
		return nil, here, err
	}
	var server, schema string
	switch s.engine() {
	case outbox.Postgres:
		server, schema, err = identifyPostgres(ctx, pool)
	case outbox.MySQL:
		server, _, _, err = mysqldialect.Server(ctx, pool)
	case outbox.SQLite: // Its path says it all, so this only shows that the file is a database.
		err = pool.QueryRowContext(ctx, "SELECT count(*) FROM sqlite_master").Scan(new(int))
	}
	if err != nil {
		_ = pool.Close()
		return nil, here, fmt.Errorf("identify the database server: %w", err)
	}
	address, database := dburl.Locate(s.loaded.DatabaseURL())
	return pool, place{key: position.Digest(asLocalhost.Replace(address), database, schema, s.loaded.Outbox.Table), server: position.Digest(server)}, nil
}

// identifyPostgres falls back on the server's start time, so that without the system identifier a restart counts as another server.
func identifyPostgres(ctx context.Context, pool *sql.DB) (server, schema string, err error) {
	conn, err := pool.Conn(ctx)
	if err != nil {
		return "", "", err
	}
	defer func() { _ = conn.Close() }()
	err = conn.Raw(func(driver any) error {
		values, err := pgconnect.Evaluate(ctx, driver.(*stdlib.Conn).Conn().PgConn(), pgconnect.SystemID, pgconnect.Incarnation, "current_schema()")
		if err == nil {
			server, schema = cmp.Or(values[0], values[1]), values[2]
		}
		return err
	})
	return server, schema, err
}

// tablesLikeOutboxes looks in every schema, and returns a few names. It leaves out the tables that only accompany ours.
func (s *session) tablesLikeOutboxes(ctx context.Context, pool *sql.DB) ([]string, error) {
	tables, args := "SELECT name, name AS shown FROM sqlite_master WHERE type = 'table'", []any{}
	if s.engine() == outbox.Postgres {
		tables = "SELECT tablename AS name, schemaname || '.' || tablename AS shown FROM pg_catalog.pg_tables"
	} else if s.engine() == outbox.MySQL { // There, outbox.table can name another database.
		parts, _ := outbox.SplitTable(s.loaded.Outbox.Table)
		tables = "SELECT table_name AS name, table_name AS shown FROM information_schema.tables WHERE table_schema = DATABASE() OR ? AND table_schema = ?"
		args = []any{len(parts) > 1, parts[0]}
	}
	names, err := db.Select(ctx, pool, func(name *string) []any { return []any{name} }, "SELECT shown FROM ("+tables+") t "+
		"WHERE lower(name) LIKE '%outbox%' AND name NOT IN ('outbox_cursor', 'outbox_audit') ORDER BY shown LIMIT 5", args...)
	if err != nil {
		return nil, fmt.Errorf("list the database's tables: %w", err)
	}
	return names, nil
}

// neverHadAnEvent reports whether our own table is empty and its id counter is unused. What cannot be read counts as used.
func (s *session) neverHadAnEvent(ctx context.Context, pool *sql.DB, box store.Outbox) bool {
	table := box.Queue().SQL()
	if rows, err := table.Query(ctx, "SELECT 1 FROM "+table.Table+" LIMIT 1"); err != nil || len(rows) > 0 {
		return false
	}
	conn, err := pool.Conn(ctx)
	if err != nil {
		return false
	}
	defer func() { _ = conn.Close() }()
	parts, _ := outbox.SplitTable(s.loaded.Outbox.Table)
	name, unused := parts[len(parts)-1], false
	switch s.engine() {
	case outbox.Postgres: // pg_sequences would show NULL both for an unused sequence and for one that may not be read.
		var sequence string
		if err = conn.QueryRowContext(ctx, "SELECT pg_get_serial_sequence($1, 'id')", table.Name).Scan(&sequence); err == nil {
			err = conn.QueryRowContext(ctx, "SELECT last_value = 1 AND NOT is_called FROM "+sequence).Scan(&unused)
		}
	case outbox.MySQL: // MySQL would otherwise answer from a cache that is up to a day old. MariaDB skips this comment.
		if _, err = conn.ExecContext(ctx, "/*!80003 SET SESSION information_schema_stats_expiry = 0 */"); err == nil {
			err = conn.QueryRowContext(ctx, "SELECT auto_increment = 1 FROM information_schema.tables WHERE table_schema = IF(?, ?, DATABASE()) AND table_name = ?",
				len(parts) > 1, parts[0], name).Scan(&unused)
		}
	case outbox.SQLite:
		err = conn.QueryRowContext(ctx, "SELECT sql LIKE '%AUTOINCREMENT%' AND NOT EXISTS (SELECT 1 FROM sqlite_sequence s WHERE s.name = m.name AND seq > 0) "+
			"FROM sqlite_master m WHERE type = 'table' AND name = ?", name).Scan(&unused)
	}
	return err == nil && unused
}

// devCursor matches the cursors of any directory. The lane count tells them from those of a relay named dev-payments.
var devCursor = regexp.MustCompile(`^dev-[a-z2-7]{8}(@.*)?#lane [01]/2$`)

// otherRelays returns the real relays that have used the table since this directory last did, and whether any dev has used it.
// Only PostgreSQL records that. The user has been asked about the older ones, whose names stay in the table for good.
func (s *session) otherRelays(ctx context.Context, box store.Outbox) (names []string, anyDev bool, err error) {
	if s.engine() != outbox.Postgres {
		return nil, false, nil
	}
	table := box.Queue().SQL()
	found, err := table.Query(ctx, `SELECT to_regclass(relnamespace::regnamespace::text || '.outbox_cursor')::text, coalesce(nullif(relname, 'outbox_events'), '')::text
		FROM pg_catalog.pg_class WHERE oid = $1::text::regclass`, table.Name)
	if err != nil || !found[0][0].Valid {
		return nil, false, err
	}
	cursors, err := table.Query(ctx, "SELECT name FROM "+found[0][0].String+
		" WHERE split_part(split_part(name, '#lane ', 1), '@', 2) = $1::text ORDER BY updated_at DESC", found[0][1].String)
	for _, row := range cursors {
		name, _, _ := strings.Cut(row[0].String, "#lane ")
		switch name, _, _ = strings.Cut(name, "@"); {
		case name == s.dir.Name:
			return names, true, nil
		case devCursor.MatchString(row[0].String):
			anyDev = true
		case !slices.Contains(names, name):
			names = append(names, name)
		}
	}
	return names, anyDev, err
}
