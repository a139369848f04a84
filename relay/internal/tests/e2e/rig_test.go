package e2e

import (
	"crypto/rand"
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	_ "modernc.org/sqlite"

	"github.com/postrider/postrider/relay/internal/tests/testdb"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// waitLimit bounds every wait. It is generous because it only matters when a test fails.
const waitLimit = 3 * time.Minute

// The databases, named as in the POSTRIDER_TEST_* variables.
const (
	onPostgres       = "postgres"
	onPostgresNewest = "postgres_newest"
	onMySQL          = "mysql"
	onMariaDB        = "mariadb"
	onSQLite         = "sqlite"
)

// rig is one test's own database, topic and outbox name.
type rig struct {
	t       *testing.T
	server  string // onPostgres, onMySQL, ...
	name    string // of the database, the topic and the outbox
	url     string // database.url
	table   string
	dir     string // working directory of the commands
	db      *sql.DB
	brokers string
	admin   *kadm.Client
	env     []string
	written int // events that insert has written

	commitInterval time.Duration // of the consumers that consumeInto starts; 0 for the default

	release *release // whose binary runs the commands; nil for the checkout's
}

// eachDatabase runs f in parallel on the given servers, and on the other databases in the full tier.
func eachDatabase(t *testing.T, always []string, f func(t *testing.T, r *rig)) {
	t.Helper()
	for _, server := range []string{onPostgres, onMySQL, onMariaDB, onSQLite} {
		t.Run(server, func(t *testing.T) {
			if !slices.Contains(always, server) {
				tier.Full(t)
			}
			t.Parallel()
			f(t, newRig(t, server))
		})
	}
}

// newRig creates an empty database and a topic. Only addresses and names differ from the default configuration.
func newRig(t *testing.T, server string) *rig {
	t.Helper()
	return newRigAt(t, server, "")
}

// newRigAt is newRig for a database that exists already, unless database is empty.
func newRigAt(t *testing.T, server, database string) *rig {
	t.Helper()
	r := &rig{
		t: t, server: server, name: "e2e_" + strings.ToLower(rand.Text()[:12]), table: "outbox_events",
		dir: t.TempDir(), brokers: address(t, "kafka"),
	}
	if database == "" {
		r.createDatabase()
	} else {
		r.url, r.db = database, testdb.Open(t, database)
	}
	r.connectKafka()
	r.env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + r.dir}
	r.set("database.url", r.url)
	r.set("kafka.bootstrap.servers", r.brokers)
	r.set("outbox.name", r.name)
	r.set("topic", r.name)
	r.set("http.listen", "127.0.0.1:0")
	return r
}

// address returns where a test server is, or skips the test.
func address(t *testing.T, server string) string {
	t.Helper()
	return testdb.Address(t, "POSTRIDER_TEST_"+strings.ToUpper(server))
}

// set changes a configuration key for the commands started afterwards.
func (r *rig) set(key, value string) {
	r.env = append(r.env, "POSTRIDER_"+strings.ToUpper(strings.ReplaceAll(key, ".", "_"))+"="+value)
}

func (r *rig) isPostgres() bool { return strings.HasPrefix(r.server, onPostgres) }

func (r *rig) createDatabase() {
	if r.server == onSQLite {
		r.url = "sqlite:" + filepath.Join(r.dir, "outbox.db")
		r.db = testdb.Open(r.t, r.url)
		return
	}
	r.url = testdb.CreateDisposable(r.t, address(r.t, r.server), r.name).String()
	r.db = testdb.Open(r.t, r.url)
	if r.isPostgres() { // the default since PostgreSQL 15, which the tests of privileges count on
		r.exec("REVOKE CREATE ON SCHEMA public FROM PUBLIC")
	}
}

// ownTable creates Postrider's own tables.
func (r *rig) ownTable() { r.ok("schema", "apply") }

// articleTable creates the table of the article-postgres or article-mysql preset, and selects that preset.
func (r *rig) articleTable() {
	r.t.Helper()
	preset := "article-postgres"
	if r.server == onSQLite {
		r.t.Skip("there is no article table for SQLite")
	} else if !r.isPostgres() {
		preset, r.table = "article-mysql", "outbox_event"
	}
	ddl, err := os.ReadFile("testdata/" + preset + ".sql")
	require.NoError(r.t, err)
	r.exec(string(ddl))
	r.set("outbox.preset", preset)
}

func (r *rig) exec(statement string, args ...any) {
	r.t.Helper()
	_, err := r.db.Exec(statement, args...)
	require.NoError(r.t, err, "%.500s", statement)
}

// insert writes n pending events to the own or the article table. Event ids run on from "e1", and event i has the
// key "k<i mod keys>". It returns the event ids by key, in order.
func (r *rig) insert(n, keys int) map[string][]string {
	r.t.Helper()
	ids := map[string][]string{}
	var rows []string
	columns, values := "", ""
	if r.table == "outbox_event" {
		columns, values = ", topic, created_at, updated_at", fmt.Sprintf(", '%s', NOW(), NOW()", r.name)
	}
	for range n {
		r.written++
		id, key := fmt.Sprint("e", r.written), fmt.Sprint("k", r.written%keys)
		ids[key] = append(ids[key], id)
		rows = append(rows, fmt.Sprintf(`('%s', 'Order', '%s', 'OrderCreated', '{"n": %d}'%s)`, id, key, r.written, values))
	}
	for part := range slices.Chunk(rows, 1000) {
		r.exec("INSERT INTO " + r.table + " (event_id, aggregate_type, aggregate_id, event_type, payload" + columns +
			") VALUES " + strings.Join(part, ", "))
	}
	return ids
}

// count returns the number of outbox rows that match an SQL condition.
func (r *rig) count(where string) (n int) {
	r.t.Helper()
	require.NoError(r.t, r.db.QueryRow("SELECT COUNT(*) FROM "+r.table+" WHERE "+where).Scan(&n))
	return n
}

// awaitCount waits until exactly want outbox rows match an SQL condition.
func (r *rig) awaitCount(where string, want int) {
	r.t.Helper()
	r.await(fmt.Sprintf("%d rows where %s", want, where), func() bool { return r.count(where) == want })
}

// await polls until done returns true.
func (r *rig) await(what string, done func() bool) {
	r.t.Helper()
	r.awaitWithin(waitLimit, what, done)
}

func (r *rig) awaitWithin(d time.Duration, what string, done func() bool) {
	r.t.Helper()
	limit := time.After(d)
	for pause := 10 * time.Millisecond; !done(); pause = min(2*pause, 200*time.Millisecond) {
		select {
		case <-time.After(pause):
		case <-limit:
			r.t.Fatalf("timed out waiting for %s", what)
		}
	}
}
