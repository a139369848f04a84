package pgwal

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/tests/testdb"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

const (
	oldest = "POSTRIDER_TEST_POSTGRES"
	newest = "POSTRIDER_TEST_POSTGRES_NEWEST"

	// plainTable has no primary key and no status.
	plainTable = "CREATE TABLE outbox (id uuid DEFAULT gen_random_uuid(), k text, payload text)"
)

func eachServer(t *testing.T, ddl string, test func(*rig)) {
	t.Parallel()
	for _, variable := range tier.Pick([]string{oldest}, []string{oldest, newest}) {
		t.Run(strings.TrimPrefix(variable, "POSTRIDER_TEST_"), func(t *testing.T) { test(newRig(t, testdb.Required(t, variable), ddl)) })
	}
}

// rig is a schema with a table called outbox.
type rig struct {
	testing.TB
	ctx     context.Context
	admin   string
	db      *pgx.Conn
	slot    string
	options cdc.Options
}

var (
	rigs atomic.Int64
	// running keeps the tests within the server's replication slots, however many cores there are.
	running = make(chan struct{}, 4)
)

func newRig(t testing.TB, server, ddl string) *rig {
	running <- struct{}{}
	t.Cleanup(func() { <-running })
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	t.Cleanup(cancel)
	name := fmt.Sprintf("wal%d_%d", os.Getpid(), rigs.Add(1))
	r := &rig{TB: t, ctx: ctx, options: cdc.Options{URL: server, Name: name, Table: event.Table{
		Name: name + ".outbox", Columns: event.Columns{ID: "id", AggregateID: "k", Payload: "payload", Status: "status?", LastError: "last_error?"},
		States: event.States{New: "NEW", Sending: "SENDING", Sent: "SENT", Failed: "FAILED", Dead: "DEAD"},
	}}}
	r.param("search_path", name)
	r.admin = r.options.URL
	r.db = r.connect()
	r.slot = objectName(r.db.Config().Database, name)
	r.exec("CREATE SCHEMA $name; " + ddl)
	t.Cleanup(func() {
		r.ctx, r.options.URL = context.Background(), r.admin
		r.db = r.connect()
		r.exec("DROP PUBLICATION IF EXISTS $slot")
		require.NoError(t, r.log().Drop(r.ctx))
		r.exec("DROP SCHEMA $name CASCADE; DROP ROLE IF EXISTS $name")
	})
	return r
}

func (r *rig) editURL(edit func(*url.URL)) {
	u, err := url.Parse(r.options.URL)
	require.NoError(r, err)
	edit(u)
	r.options.URL = u.String()
}

func (r *rig) param(name, value string) {
	r.editURL(func(u *url.URL) { q := u.Query(); q.Set(name, value); u.RawQuery = q.Encode() })
}

func (r *rig) useNewRole(attributes string) {
	r.exec("CREATE ROLE $name LOGIN PASSWORD 'test' " + attributes)
	r.editURL(func(u *url.URL) { u.User = url.UserPassword(r.options.Name, "test") })
}

func (r *rig) connect() *pgx.Conn {
	conn, err := pgx.Connect(r.ctx, r.admin)
	require.NoError(r, err)
	r.Cleanup(func() { closeConn(conn.PgConn()) })
	return conn
}

func (r *rig) expand(sql string) string {
	return strings.NewReplacer("$name", r.options.Name, "$slot", r.slot).Replace(sql)
}

func (r *rig) exec(statements ...string) { r.Helper(); r.execOn(r.db, statements...) }

func (r *rig) execOn(conn *pgx.Conn, statements ...string) {
	r.Helper()
	for _, sql := range statements {
		_, err := conn.Exec(r.ctx, r.expand(sql))
		require.NoError(r, err, sql)
	}
}

func (r *rig) value(sql string) (text string) {
	r.Helper()
	require.NoError(r, r.db.QueryRow(r.ctx, r.expand("SELECT coalesce(("+sql+")::text, '')")).Scan(&text), sql)
	return text
}

func (r *rig) await(condition string) {
	r.Helper()
	for r.value(condition) != "true" {
		time.Sleep(20 * time.Millisecond)
	}
}

func (r *rig) log() *walLog {
	l, err := Open(r.ctx, r.options)
	require.NoError(r, err)
	r.Cleanup(func() { _ = l.Close() })
	return l.(*walLog)
}

func (r *rig) init() cdc.Position {
	r.Helper()
	at, err := r.log().Init(r.ctx, nil)
	require.NoError(r, err)
	return at
}

func (r *rig) open(at cdc.Position) cdc.Stream {
	r.Helper()
	s, err := r.log().Open(r.ctx, at)
	require.NoError(r, err)
	r.Cleanup(func() { _ = s.Close() })
	return s
}

func (r *rig) next(s cdc.Stream) cdc.Batch {
	r.Helper()
	b, err := s.Next(r.ctx, 2000, 4<<20)
	require.NoError(r, err)
	return b
}

// drain reads everything committed so far.
func (r *rig) drain(at cdc.Position) (changes []cdc.Change) {
	r.Helper()
	s := r.open(at)
	for b := (cdc.Batch{}); !b.CaughtUp; changes = append(changes, b.Changes...) {
		b = r.next(s)
	}
	require.NoError(r, s.Close())
	return changes
}

// failure reads until the stream fails.
func (r *rig) failure(s cdc.Stream) (err error) {
	for err == nil {
		_, err = s.Next(r.ctx, 2000, 4<<20)
	}
	require.NoError(r, r.ctx.Err())
	return err
}

// fix runs the statements that an error recommends.
func (r *rig) fix(err error, reasons ...string) {
	r.Helper()
	setup := diagnosis.As(err)
	require.NotNil(r, setup, "%v", err)
	for _, reason := range reasons {
		require.Contains(r, setup.Reason, reason)
	}
	statements := regexp.MustCompile(`(?m)(?:^|: )([A-Z]{4,} .*)`).FindAllStringSubmatch(setup.Fix.String(), -1)
	require.NotEmpty(r, statements, setup.Fix.String())
	for _, m := range statements {
		r.exec(m[1])
	}
}

func insert(from, to int) string {
	return fmt.Sprintf("INSERT INTO outbox (k, payload) SELECT 'k', n FROM generate_series(%d, %d) n", from, to)
}

func numbers(from, to int) (texts []string) {
	for n := from; n <= to; n++ {
		texts = append(texts, fmt.Sprint(n))
	}
	return texts
}

func payloads(changes []cdc.Change) (texts []string) {
	for _, c := range changes {
		texts = append(texts, string(c.Event.Payload))
	}
	return texts
}
