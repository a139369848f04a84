package consumertest

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/inbox/consumer/consumerpgx"
	"github.com/postrider/postrider/internal/inbox/consumerlink"
	"github.com/postrider/postrider/outbox"
)

// trips notes what goes to PostgreSQL, with a bar before each round trip.
type trips struct {
	mu  sync.Mutex
	all []string
	own sync.Map // The connections that are in one of the consumer's own transactions.
}

func (t *trips) note(what ...string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.all = append(t.all, what...)
}

// count tells how many statements have a text in them.
func (t *trips) count(text string) (n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, statement := range t.all {
		n += strings.Count(statement, text)
	}
	return n
}

func (t *trips) TraceQueryStart(ctx context.Context, conn *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	if data.SQL == "BEGIN" {
		t.own.Store(conn, true)
	}
	// The positions are saved beside the events, so only lookups count of those transactions.
	if _, own := t.own.Load(conn); !own || strings.HasPrefix(data.SQL, "SELECT") && strings.Contains(data.SQL, "inbox_parked") {
		t.note("|", data.SQL)
	} else if data.SQL == "COMMIT" || data.SQL == "ROLLBACK" {
		t.own.Delete(conn)
	}
	return ctx
}

func (t *trips) TraceBatchStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceBatchStartData) context.Context {
	t.note("|")
	return ctx
}
func (t *trips) TraceBatchQuery(_ context.Context, _ *pgx.Conn, data pgx.TraceBatchQueryData) {
	t.note(data.SQL)
}
func (t *trips) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}
func (t *trips) TraceBatchEnd(context.Context, *pgx.Conn, pgx.TraceBatchEndData) {}

// traced opens the world's PostgreSQL once more and notes what goes there.
func (w *world) traced() (*sql.DB, *trips) {
	w.t.Helper()
	config, err := pgx.ParseConfig(w.dsn)
	require.NoError(w.t, err)
	seen := &trips{}
	config.Tracer = seen
	db := sql.OpenDB(consumerpgx.Connector(stdlib.GetConnector(*config)))
	w.t.Cleanup(func() { _ = db.Close() })
	return db, seen
}

// TestOpen_BeginsWithTheNote holds that an event of a Handler with one statement costs three round trips.
func TestOpen_BeginsWithTheNote(t *testing.T) {
	t.Parallel()
	w := mixed(t, servers[0], 1)
	db, seen := w.traced()
	w.produce(w.events(0, 0, 1, "a")...)
	const change = "INSERT INTO effects (event_id, record_key, value) VALUES ($1, 'a', '0')"
	r := w.start(func(o *consumer.Options) {
		o.DB = db
		o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
			_, err := tx.ExecContext(ctx, change, e.ID)
			return err
		}
	})
	w.await("the event is applied", func() bool { return w.committed(w.topic, 0) == 1 })
	require.NoError(t, r.end())
	at := slices.Index(seen.all, "BEGIN")
	require.Positive(t, at)
	require.Regexp(t, `^INSERT INTO "\w+"\."inbox_events"`, seen.all[at+1])
	require.Equal(t, []string{"|", change, "|", "COMMIT"}, seen.all[at+2:at+6])
}

// TestOpen_BeginWith holds that a transaction that began with its first statement is one like any other, and that one that
// could not begin leaves the connection as good as before.
func TestOpen_BeginWith(t *testing.T) {
	t.Parallel()
	onModes(t, func(t *testing.T, w *world, conn *sql.Conn) {
		require.NoError(t, conn.Close())
		db := w.db
		db.SetMaxOpenConns(1)
		beginWith := func(ctx context.Context, db *sql.DB, first consumer.Statement) (*sql.Tx, sql.Result, error) {
			return db.Driver().(consumerlink.Beginner).BeginExec(ctx, db, first.Query, first.Args)
		}
		backend := func() (pid int) {
			require.NoError(t, db.QueryRow("SELECT pg_backend_pid()").Scan(&pid))
			return pid
		}
		effect := w.effect(consumer.Event{ID: "e-1"})

		first := backend()
		tx, result, err := beginWith(t.Context(), db, effect)
		require.NoError(t, err)
		rows, err := result.RowsAffected()
		require.NoError(t, err)
		require.EqualValues(t, 1, rows)
		require.NoError(t, tx.Rollback())
		require.Zero(t, w.count("SELECT count(*) FROM effects"))

		_, _, err = beginWith(t.Context(), db, consumer.Statement{Query: "SELECT 1/$1::int", Args: []any{0}})
		require.ErrorContains(t, err, "division by zero")
		require.Equal(t, first, backend(), "the connection is kept")

		tx, _, err = beginWith(t.Context(), db, consumer.Statement{Query: "INSERT INTO accounts VALUES (1, 2)"})
		require.NoError(t, err)
		require.ErrorContains(t, tx.Commit(), "foreign key")
		require.Equal(t, first, backend(), "the connection is kept")

		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		_, _, err = beginWith(ctx, db, consumer.Statement{Query: "SELECT pg_sleep(30)"})
		cancel()
		require.ErrorIs(t, err, context.DeadlineExceeded)

		ctx, cancel = context.WithCancel(t.Context())
		tx, _, err = beginWith(ctx, db, effect)
		require.NoError(t, err)
		cancel()
		require.Error(t, tx.Commit())
		require.Positive(t, backend(), "the only connection is free again")
		require.Zero(t, w.count("SELECT count(*) FROM effects"))

		tx, _, err = beginWith(t.Context(), db, effect)
		require.NoError(t, err)
		_, err = tx.Exec("INSERT INTO accounts VALUES (1, 1)")
		require.NoError(t, err)
		require.NoError(t, tx.Commit())
		require.Equal(t, 2, w.count("SELECT (SELECT count(*) FROM effects) + (SELECT count(*) FROM accounts)"))
	})
}

// opener is a connector that opens connections by the driver, as those that log statements do.
type opener struct {
	of     driver.Driver
	dsn    string
	closed bool
}

func (o *opener) Connect(context.Context) (driver.Conn, error) { return o.of.Open(o.dsn) }
func (o *opener) Driver() driver.Driver                        { return o.of }
func (o *opener) Close() error {
	o.closed = true
	return nil
}

// TestOpen_AmongOtherConnectors holds that the first statement is executed also on a connection that does not know of it, and
// that closing the database closes the connector.
func TestOpen_AmongOtherConnectors(t *testing.T) {
	t.Parallel()
	w := mixed(t, servers[0], 1)
	of := &opener{of: w.db.Driver(), dsn: w.dsn}
	db := sql.OpenDB(of)
	t.Cleanup(func() { _ = db.Close() })
	w.produce(w.events(0, 0, 2, "a")...)
	w.produce(w.events(0, 0, 2, "a")...)
	r := w.start(func(o *consumer.Options) { o.DB = db })
	w.await("end", func() bool { return w.committed(w.topic, 0) == 4 })
	require.Equal(t, []string{"0", "1"}, w.effects("a"))
	require.NoError(t, r.end())

	require.NoError(t, sql.OpenDB(consumerpgx.Connector(of)).Close())
	require.True(t, of.closed)
}

// counted is a fence of somebody's own, which reads in the transaction.
type counted struct{ *inbox.Inbox }

func (c counted) Apply(ctx context.Context, tx outbox.Tx, r inbox.Record, handle func(context.Context) error) (bool, error) {
	fresh, err := c.Take(ctx, tx, []inbox.Record{r})
	if err != nil || !fresh[0] {
		return false, err
	}
	return true, handle(ctx)
}

func TestConsumer_AFenceOfOnesOwn(t *testing.T) {
	t.Parallel()
	w := mixed(t, servers[0], 1)
	w.produce(w.events(0, 0, 3, "a")...)
	w.produce(w.events(0, 0, 3, "a")...)
	w.start(func(o *consumer.Options) {
		o.Fence = counted{inbox.New(w.dialect, "g", inbox.Options{})}
	})
	w.await("end", func() bool { return w.committed(w.topic, 0) == 6 })
	require.Equal(t, []string{"0", "1", "2"}, w.effects("a"))
}
