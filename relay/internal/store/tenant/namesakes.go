package tenant

import (
	"context"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/postrider/postrider/internal/base/parkedname"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
	"github.com/postrider/postrider/relay/internal/source/drivers"
	"github.com/postrider/postrider/relay/internal/source/table"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/text/duration"
)

// Each query lists the schema and name of the tables that are named like an outbox, but for that outbox itself, and for
// those of log-only mode, whose rows are never marked.
const (
	postgresNamesakes = `SELECT n.nspname::text, c.relname::text FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
		WHERE c.relname = $1::text AND c.relkind IN ('r', 'p') AND c.relpersistence <> 't' AND c.oid IS DISTINCT FROM to_regclass($2::text)
			AND has_schema_privilege(n.oid, 'USAGE') AND has_any_column_privilege(c.oid, 'SELECT')
			AND NOT EXISTS (SELECT FROM pg_class p WHERE p.relnamespace = n.oid AND p.relname = $3::text) ORDER BY 1`
	// A MySQL schema is a database. A user who may read them all sees those of unrelated services, and so gets none.
	mysqlNamesakes = `SELECT t.table_schema, t.table_name FROM information_schema.tables t
		WHERE t.table_name = ? AND t.table_type = 'BASE TABLE' AND NOT t.table_schema <=> COALESCE(NULLIF(?, ''), DATABASE())
			AND t.table_schema NOT IN (SELECT table_schema FROM information_schema.tables WHERE table_name = ?)
			AND NOT EXISTS (SELECT 1 FROM information_schema.tables WHERE table_schema = 'mysql' AND table_name = 'user') ORDER BY 1`

	maxNamesakes    = 50 // Each costs a connection.
	namesakeSamples = 1000
)

// Namesake is a table in another schema that has the outbox's name, and unsent events that no relay seems to publish.
type Namesake struct {
	Table  string // quoted
	Unsent event.Count
}

// Namesakes finds them for the outboxes of one configuration, each only once. It is safe for concurrent use.
type Namesakes struct {
	Entries []config.OutboxEntry // the list of outboxes, if there is one
	seen    sync.Map
}

// Find leaves out a table that this user cannot read with the outbox's mapping, or that had a row marked within maxAge.
// complete is false if there were too many to inspect.
func (n *Namesakes) Find(ctx context.Context, cfg *store.Target, query db.Query, maxAge time.Duration) (found []Namesake, complete bool, err error) {
	o := store.Options(cfg, store.Read)
	engine := db.EngineOf(o.URL)
	schema, name := splitTable(o.Table.Name)
	parked := parkedname.Of([]string{name}, "_parked")[0]
	var rows []db.Row
	switch engine {
	case outbox.Postgres:
		own, _ := engine.QuoteTable(o.Table.Name)
		rows, err = query(ctx, postgresNamesakes, name, own, parked)
	case outbox.MySQL:
		rows, err = query(ctx, mysqlNamesakes, name, schema, parked)
	}
	rows = slices.DeleteFunc(rows, func(r db.Row) bool {
		return slices.ContainsFunc(n.Entries, func(e config.OutboxEntry) bool { return covers(e, o.URL, r[0].String, name) })
	})
	for _, r := range rows[:min(len(rows), maxNamesakes)] {
		o.Table.Name = engine.QuoteIdent(r[0].String) + "." + engine.QuoteIdent(r[1].String)
		if _, seen := n.seen.LoadOrStore(placeOf(o.URL)+" "+o.Table.Name, true); seen {
			continue
		}
		if unsent := unserved(ctx, o, maxAge); unsent.Value > 0 {
			found = append(found, Namesake{o.Table.Name, unsent})
		}
	}
	return found, len(rows) <= maxNamesakes && ctx.Err() == nil, err
}

func splitTable(table string) (schema, name string) {
	parts, _ := outbox.SplitTable(table) // checked when the configuration was loaded
	return strings.Join(parts[:len(parts)-1], ""), parts[len(parts)-1]
}

// placeOf names what holds a URL's schemas: the database on PostgreSQL, and the server on MySQL.
func placeOf(address string) string {
	server, database := dburl.Locate(address)
	if db.EngineOf(address) == outbox.Postgres {
		return server + "/" + database
	}
	return server
}

// covers reports whether an entry lists a table, discovers it, or leaves it out on purpose.
func covers(e config.OutboxEntry, address, schema, name string) bool {
	u, err := url.Parse(e.StoreURL())
	listedSchema, listedName := splitTable(e.Outbox.Table)
	isPostgres := db.EngineOf(address) == outbox.Postgres
	switch {
	case err != nil || listedName != name:
		return false
	case e.Discover.Schemas != "" || e.Discover.Databases != "" && !isPostgres:
		e.Discover.Except = ""
		return placeOf(e.StoreURL()) == placeOf(address) && Selects(e.Discover, schema)
	case e.Discover.Databases == "" && placeOf(e.StoreURL()) != placeOf(address):
		return false
	case listedSchema != "":
		return listedSchema == schema
	case !isPostgres:
		return strings.TrimPrefix(u.Path, "/") == schema
	}
	path := strings.FieldsFunc(u.Query().Get("search_path"), func(r rune) bool { return strings.ContainsRune(`," `, r) })
	if len(path) == 0 {
		path = []string{u.User.Username(), "public"}
	}
	return slices.Contains(path, schema)
}

// unserved counts a table's new events, unless a relay works on it or the table cannot be read.
func unserved(ctx context.Context, o event.StoreOptions, maxAge time.Duration) event.Count {
	s, err := table.Open(ctx, drivers.Connect, o)
	if err != nil {
		return event.Count{}
	}
	defer func() { _ = s.Close() }()
	if locked, err := s.Locked(ctx); locked || err != nil {
		return event.Count{}
	}
	counts, err := s.Counts(ctx, namesakeSamples)
	if err != nil || counts.New.Value == 0 {
		return event.Count{}
	}
	// A relay behind a pooler holds no lock, and neither does other software.
	if counts.OldestPendingAge <= maxAge {
		recent := event.Period{Since: duration.Bound{Age: maxAge}}
		if sent, err := s.List(ctx, event.Filter{States: []event.State{event.StateSent}, Period: recent, Limit: 1}); err == nil && len(sent) > 0 {
			return event.Count{}
		}
	}
	return counts.New
}
