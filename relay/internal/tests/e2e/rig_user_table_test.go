package e2e

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// userTable is an outbox table that a user has designed, and that services write with their own SQL.
type userTable struct {
	logOps
	kind string
}

// userTables are the ways of reading such a table. Their indexes give MySQL each of its plans.
var userTables = map[string][]string{
	"article":          {onPostgres, onMySQL, onMariaDB},
	"indexed by id":    {onPostgres, onMySQL, onSQLite},
	"indexed by time":  {onPostgres, onMySQL, onMariaDB, onSQLite},
	"required time":    {onMySQL},
	"computed ids":     {onPostgres},
	"claimed rows":     {onPostgres, onMySQL, onSQLite},
	"companion":        {onPostgres, onMySQL, onSQLite},
	"log-only":         {onPostgres, onMySQL, onMariaDB},
	"log-only article": {onPostgres, onMySQL},
}

// eachReader has one table for each scan and log reader.
var eachReader = []string{"article/postgres", "indexed by time/mysql", "companion/sqlite", "log-only/postgres", "log-only/mysql"}

// eachUserTable runs f on the tables that always names as "kind/server", and on the others in the full tier.
func eachUserTable(t *testing.T, always []string, f func(*testing.T, userTable)) {
	t.Parallel()
	for kind, servers := range userTables {
		for _, server := range servers {
			t.Run(kind+"/"+server, func(t *testing.T) {
				if !slices.Contains(always, kind+"/"+server) {
					tier.Full(t)
				}
				t.Parallel()
				u := userTable{logOps{newRig(t, server)}, kind}
				u.create()
				f(t, u)
			})
		}
	}
}

func (u userTable) logOnly() bool   { return strings.HasPrefix(u.kind, "log-only") }
func (u userTable) isArticle() bool { return strings.HasSuffix(u.kind, "article") }

func (u userTable) skipUnlessLogOnly() {
	if !u.logOnly() {
		u.t.Skip("does not apply to this layout")
	}
}

// hasUpdatedAt is false for the PostgreSQL article's table.
func (u userTable) hasUpdatedAt() bool { return !u.isArticle() || !u.isPostgres() }

// takesNoTime reports whether next_retry_at is NULL unless a writer sets it.
func (u userTable) takesNoTime() bool { return u.hasUpdatedAt() && u.kind != "required time" }

func (u userTable) create() {
	u.set("relay.lanes", "2")
	if u.logOnly() {
		u.set("relay.source", "tail")
		u.set("relay.after_send", "leave")
		u.set("relay.snapshot", "initial")
	}
	if u.isArticle() {
		u.articleTable()
		return
	}
	now, due, index := "CURRENT_TIMESTAMP(6)", "NULL", "status, next_retry_at, id"
	if u.server == onSQLite {
		now = "(" + u.clock() + ")"
	}
	switch u.kind {
	case "indexed by id":
		index = "status, id"
	case "required time":
		due = "NOT NULL DEFAULT " + now
	case "companion":
		u.set("outbox.order_by", "id")
	case "claimed rows":
		u.set("relay.claim", "rows")
		u.set("relay.claim_timeout", "3s")
		u.set("relay.delivery", "at-least-once")
	}
	u.legacyTable(fmt.Sprintf("id SERIAL, event_id VARCHAR(64) UNIQUE, aggregate_id VARCHAR(64), payload TEXT, status VARCHAR(16) DEFAULT 'NEW', "+
		"retry_count INT DEFAULT 0, last_error TEXT, next_retry_at DATETIME(6) %s, created_at DATETIME(6) DEFAULT %s, updated_at DATETIME(6) NULL", due, now))
	if u.exec("CREATE INDEX pending ON " + u.table + " (" + index + ")"); u.kind == "computed ids" {
		u.exec("CREATE SEQUENCE shared_ids")
		u.exec("CREATE FUNCTION next_id() RETURNS bigint LANGUAGE sql AS $$SELECT nextval('shared_ids')$$")
		u.exec("DROP SEQUENCE outbox_events_id_seq CASCADE")
		u.exec("ALTER TABLE outbox_events ALTER id SET DEFAULT next_id()")
	}
}

// clock is the database's current time.
func (u userTable) clock() string {
	switch {
	case u.isPostgres():
		return "clock_timestamp()"
	case u.server == onSQLite:
		return "strftime('%Y-%m-%d %H:%M:%f', 'now')"
	}
	return "NOW(6)"
}

// wallTime is a time as an application writes it. The test servers run in UTC.
func wallTime(t time.Time) string { return t.UTC().Format("'2006-01-02 15:04:05.000'") }

// rowValues maps columns to SQL. The empty text leaves a column to its default.
type rowValues map[string]string

// insertion returns the statement that writes one event. It fills in what the table requires.
func (u userTable) insertion(id, key string, values rowValues) string {
	all := rowValues{"event_id": "'" + id + "'", "aggregate_id": "'" + key + "'", "payload": "'{}'"}
	maps.Copy(all, values)
	maps.DeleteFunc(all, func(column, value string) bool {
		return value == "" || value == "NULL" && u.isArticle() || column == "updated_at" && !u.hasUpdatedAt()
	})
	if u.isArticle() {
		all["aggregate_type"], all["event_type"] = "'Order'", "'Changed'"
	}
	if u.table == "outbox_event" {
		delete(all, "status") // A failed row has the status of a new one.
		all["topic"], all["created_at"] = "'"+u.name+"'", cmp.Or(all["created_at"], "NOW()")
		all["updated_at"] = cmp.Or(all["updated_at"], all["created_at"])
	}
	var columns, list []string
	for column, value := range all {
		columns, list = append(columns, column), append(list, value)
	}
	return fmt.Sprintf("INSERT INTO %s (%s) VALUES (%s)", u.table, strings.Join(columns, ", "), strings.Join(list, ", "))
}

func (u userTable) write(id, key string, created, due time.Time) {
	u.t.Helper()
	u.exec(u.insertion(id, key, rowValues{"created_at": wallTime(created), "next_retry_at": wallTime(due)}))
}

func (u userTable) writeNow(id, key string) {
	u.t.Helper()
	u.exec(u.insertion(id, key, nil))
}

func (u userTable) awaitPublished(key, id string) {
	u.t.Helper()
	u.await(id, func() bool { return slices.Contains(u.published()[key], id) })
}

// startRelay returns once the relay is publishing.
func (u userTable) startRelay() *process {
	u.t.Helper()
	u.written++
	relay, id := u.start("run"), fmt.Sprint("probe", u.written)
	u.writeNow(id, "probe")
	u.awaitPublished("probe", id)
	return relay
}

// requireOrder compares the first occurrences with at-least-once delivery, and otherwise all records.
func (u userTable) requireOrder(want map[string][]string) {
	u.t.Helper()
	got, seen := u.published(), map[string]bool{}
	delete(got, "probe")
	for key, ids := range got {
		got[key] = slices.DeleteFunc(ids, func(id string) (repeat bool) {
			repeat, seen[id] = seen[id] && u.kind == "claimed rows", true
			return repeat
		})
	}
	require.Equal(u.t, want, got)
}
