// Package tenant discovers the tenants of an entry of outboxes, and tells a new one from a renamed or a copied one.
package tenant

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgdialect"
	"github.com/postrider/postrider/relay/internal/store"
)

// Tenant is a schema or database that matches a pattern.
type Tenant struct {
	Name     string
	HasTable bool
}

// Each query lists names, and whether they have the table. PostgreSQL lists the oldest first.
const (
	postgresSchemas = `SELECT n.nspname::text, EXISTS (SELECT FROM pg_class c WHERE c.relnamespace = n.oid AND c.relname = $1::text)
		FROM pg_namespace n WHERE n.nspname !~ '^pg_' AND n.nspname <> 'information_schema' ORDER BY n.oid`
	postgresDatabases = `SELECT datname::text, false FROM pg_database WHERE datallowconn AND NOT datistemplate ORDER BY oid`
	postgresHasTable  = `SELECT '', EXISTS (SELECT FROM pg_class WHERE relname = $1::text)`
	mysqlDatabases    = `SELECT schema_name, BINARY schema_name IN (SELECT BINARY table_schema FROM information_schema.tables WHERE table_name = ?)
		FROM information_schema.schemata WHERE schema_name NOT IN ('information_schema', 'mysql', 'performance_schema', 'sys') ORDER BY 1`
	sqliteHasTable = `SELECT '', EXISTS (SELECT 1 FROM sqlite_master WHERE name = ? COLLATE NOCASE)`
)

// Discover lists what an entry's pattern matches. A database for which known is true is taken to have the table,
// which saves connecting to it.
func Discover(ctx context.Context, e config.OutboxEntry, known func(name string) bool) (tenants []Tenant, err error) {
	url := e.StoreURL()
	parts, _ := outbox.SplitTable(e.Outbox.Table) // checked when the configuration was loaded
	table := parts[len(parts)-1]
	var all []Tenant
	var hasTable string
	switch engine := db.EngineOf(url); {
	case engine == outbox.SQLite:
		all, err = sqliteFiles(filepath.Dir(dburl.SQLiteFile(url)))
		hasTable = sqliteHasTable
	case engine == outbox.MySQL:
		all, err = queryTenants(ctx, dburl.WithDatabase(url, "information_schema"), mysqlDatabases, table)
	case e.Discover.Schemas != "":
		all, err = queryTenants(ctx, url, postgresSchemas, table)
	default:
		all, err = queryTenants(ctx, url, postgresDatabases)
		hasTable = postgresHasTable
	}
	selected := selector(e.Discover)
	for _, t := range all {
		if !selected(t.Name) {
			continue
		}
		if t.HasTable = t.HasTable || hasTable != "" && known(t.Name); hasTable != "" && !t.HasTable {
			found, err := queryTenants(ctx, dburl.WithDatabase(url, t.Name), hasTable, table)
			if ctx.Err() != nil { // the rest are left for the next time
				break
			}
			t.HasTable = err != nil || found[0].HasTable // opening the outbox reports the error
		}
		tenants = append(tenants, t)
	}
	return tenants, err
}

// Selects reports whether an entry would discover a schema or database of this name.
func Selects(d config.Discover, name string) bool { return selector(d)(name) }

func selector(d config.Discover) func(name string) bool {
	pattern, except := wildcards(d.Schemas+d.Databases), wildcards(strings.Split(d.Except, ",")...)
	return func(name string) bool { return pattern.MatchString(name) && !except.MatchString(name) }
}

// AbandonedSlots returns the replication slots that dropped outbox tables have left in a database.
func AbandonedSlots(ctx context.Context, url string) ([]pgdialect.Slot, error) {
	if db.EngineOf(url) != outbox.Postgres {
		return nil, nil
	}
	pool, err := store.OpenDatabase(ctx, url, false)
	if err != nil {
		return nil, err
	}
	defer pool.Close()
	return pgdialect.AbandonedSlots(ctx, db.Querier(pool, context.WithCancel))
}

// wildcards matches any of the patterns. It also accepts SQL's %.
func wildcards(patterns ...string) *regexp.Regexp {
	toRegexp := strings.NewReplacer(`\*`, ".*", "%", ".*", `\?`, ".")
	alternatives := make([]string, len(patterns))
	for i, pattern := range patterns {
		alternatives[i] = toRegexp.Replace(regexp.QuoteMeta(strings.ToValidUTF8(strings.TrimSpace(pattern), "?")))
	}
	return regexp.MustCompile("(?s)^(?:" + strings.Join(alternatives, "|") + ")$")
}

func queryTenants(ctx context.Context, url, query string, args ...any) (tenants []Tenant, err error) {
	pool, err := store.OpenDatabase(ctx, url, false)
	if err != nil {
		return nil, err
	}
	defer pool.Close()
	tenants, err = db.Select(ctx, pool, func(t *Tenant) []any { return []any{&t.Name, &t.HasTable} }, query, args...)
	if err != nil {
		return nil, fmt.Errorf("list the tenants: %w", err)
	}
	return tenants, nil
}

// sqliteSidecar matches the files that SQLite and relays keep beside a database.
var sqliteSidecar = regexp.MustCompile(`(-wal|-shm|-journal|\.relay(-\w+)?)$`)

func sqliteFiles(dir string) (files []Tenant, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("list the tenants: %w", err)
	}
	for _, e := range entries {
		if !e.IsDir() && !sqliteSidecar.MatchString(e.Name()) {
			files = append(files, Tenant{Name: e.Name()})
		}
	}
	return files, nil
}
