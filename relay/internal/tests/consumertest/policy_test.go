package consumertest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	_ "github.com/lib/pq"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	_ "github.com/uptrace/bun/driver/pgdriver"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/inbox/consumer/consumerpgx"
	"github.com/postrider/postrider/outbox"
)

// With one attempt and the shortest grace period, the number of a failing handler's runs shows what the consumer has decided.
const (
	usesAnAttempt = 1
	getsTheGrace  = 2
	reconnects    = 11
	waits         = 13 // The handler succeeds on this run.
)

type fault struct {
	runs  int
	cause consumer.Handler
}

// requireDecisions gives each fault an event of its own.
func (w *world) requireDecisions(faults map[string]fault, change func(*consumer.Options)) {
	for name := range faults {
		w.produce(w.event(0, name, name, ""))
	}
	var mu sync.Mutex
	runs := map[string]int{}
	r := w.start(func(o *consumer.Options) {
		o.Retry, o.TimeoutGrace = consumer.Retry{Attempts: 1, Initial: time.Millisecond, Max: time.Millisecond}, time.Nanosecond
		o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
			mu.Lock()
			runs[e.ID]++
			n := runs[e.ID]
			mu.Unlock()
			if n == waits {
				return nil
			}
			return faults[e.ID].cause(ctx, tx, e)
		}
		change(o)
	})
	w.await("the end", func() bool { return w.committed(w.topic, 0) == int64(len(faults)) })
	w.awaitReady(r)
	require.NoError(w.t, r.end())
	reasons := map[string]string{}
	for _, dead := range w.read("g.dead") {
		reasons[string(dead.Key)] = header(dead, consumer.HeaderReason)
	}
	for name, f := range faults {
		assert.Equal(w.t, f.runs, runs[name], "runs of %q, dead of %q", name, reasons[name])
		assert.Equal(w.t, f.runs != waits, reasons[name] != "", "whether %q is dead", name)
	}
}

// executes returns the driver's error as it is.
func executes(statements ...string) consumer.Handler {
	return func(ctx context.Context, tx *sql.Tx, _ consumer.Event) error {
		for _, s := range statements {
			if _, err := tx.ExecContext(ctx, s); err != nil {
				return err
			}
		}
		return nil
	}
}

func returns(err error) consumer.Handler {
	return func(context.Context, *sql.Tx, consumer.Event) error { return err }
}

func wraps(h consumer.Handler, wrap func(error) error) consumer.Handler {
	return func(ctx context.Context, tx *sql.Tx, e consumer.Event) error { return wrap(h(ctx, tx, e)) }
}

func withDeadline(h consumer.Handler) consumer.Handler {
	return func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
		ctx, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
		defer cancel()
		return h(ctx, tx, e)
	}
}

func flatten(err error) error { return errors.New("book: " + err.Error()) }
func join(err error) error {
	return fmt.Errorf("book: %w; giving up", errors.Join(errors.New("first"), err))
}

// fieldErrors cannot be compared, like the errors of validation libraries.
type fieldErrors []string

func (e fieldErrors) Error() string { return strings.Join(e, ", ") }

// withCommonFaults adds the faults that mean the same on every database. busy must fail for a lock.
func withCommonFaults(busy consumer.Handler, faults map[string]fault) map[string]fault {
	faults["lock"] = fault{waits, busy}
	faults["lock, wrapped"] = fault{waits, wraps(busy, join)}
	faults["lock, declared permanent"] = fault{usesAnAttempt, wraps(busy, consumer.Permanent)}
	faults["constraint"] = fault{usesAnAttempt, executes("INSERT INTO stock VALUES (2, -1)")}
	faults["syntax"] = fault{usesAnAttempt, executes("UPSERT")}
	faults["uncomparable error"] = fault{usesAnAttempt, returns(fieldErrors{"the quantity is negative"})}
	faults["another service's deadline"] = fault{usesAnAttempt, returns(context.DeadlineExceeded)}
	for _, text := range []string{"Error 1040: unknown SKU", "cloudflare: Error 1020", "the customer's database is locked for the audit"} {
		faults[text] = fault{usesAnAttempt, returns(errors.New(text))}
	}
	return faults
}

func (w *world) exec(statements ...string) {
	w.t.Helper()
	for _, s := range statements {
		_, err := w.db.Exec(s)
		require.NoError(w.t, err)
	}
}

// createStock creates a table whose only row stays locked, except on SQLite.
func (w *world) createStock() {
	w.exec("CREATE TABLE stock (id INT PRIMARY KEY, n INT CHECK (n >= 0))", "INSERT INTO stock VALUES (1, 0)")
	if w.dialect != outbox.SQLite {
		tx, err := w.db.Begin()
		require.NoError(w.t, err)
		w.t.Cleanup(func() { tx.Rollback() })
		_, err = tx.Exec(updateLockedRow)
		require.NoError(w.t, err)
	}
}

const updateLockedRow = "UPDATE stock SET n = n + 1 WHERE id = 1"

func (w *world) reopen(driver, settings string) *sql.DB {
	db, err := sql.Open(driver, w.dsn+settings)
	require.NoError(w.t, err)
	db.SetMaxIdleConns(4)
	w.t.Cleanup(func() { db.Close() })
	return db
}

var postgresDrivers = map[string]string{"pgx": "pgx", "pq": "postgres", "bun": "pg"}

func TestFailurePolicy_PostgreSQL(t *testing.T) {
	t.Parallel()
	raises := func(state string) consumer.Handler {
		return executes("DO $$ BEGIN RAISE SQLSTATE '" + state + "'; END $$")
	}
	atCommit := func(state string) consumer.Handler { return executes("INSERT INTO deferred VALUES ('" + state + "')") }
	for name, driver := range postgresDrivers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := mixed(t, servers[0], 1)
			w.createStock()
			w.exec(`CREATE TABLE deferred (state text); CREATE TABLE private (n int); ALTER TABLE private ENABLE ROW LEVEL SECURITY;
				CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE USING ERRCODE = NEW.state; END $$;
				CREATE CONSTRAINT TRIGGER refuse AFTER INSERT ON deferred INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION refuse();
				GRANT INSERT ON private TO PUBLIC; DO $$ BEGIN EXECUTE format('GRANT USAGE ON SCHEMA %I TO PUBLIC', current_schema()); END $$`)
			terminate := executes("SELECT pg_terminate_backend(pg_backend_pid()), pg_sleep(10)")
			timeout := executes("SET LOCAL statement_timeout = 100", updateLockedRow)
			faults := withCommonFaults(executes("SET LOCAL lock_timeout = 1", updateLockedRow), map[string]fault{
				"read-only":                       {waits, executes("SET TRANSACTION READ ONLY", updateLockedRow)},
				"privilege":                       {waits, executes("SET LOCAL ROLE pg_monitor", updateLockedRow)},
				"deadlock":                        {waits, raises("40P01")},
				"full disk":                       {waits, raises("53100")},
				"serialization failure at commit": {waits, atCommit("40001")},
				"terminated":                      {reconnects, terminate},
				"statement timeout":               {getsTheGrace, timeout},
				"terminated before the commit":    {reconnects, wraps(terminate, func(error) error { return nil })},
				"cancellation":                    {getsTheGrace, executes("SELECT pg_cancel_backend(pg_backend_pid()), pg_sleep(10)")},
				"missing prepared statement":      {getsTheGrace, executes("EXECUTE gone")},
				"large sort": {getsTheGrace, executes("SET LOCAL work_mem = 64", "SET LOCAL temp_file_limit = 0",
					"SELECT n FROM generate_series(1, 100000) n ORDER BY -n")},
				"timeout at commit": {getsTheGrace, atCommit("57014")},
				"deferred trigger":  {usesAnAttempt, atCommit("LG001")},
				"row security":      {usesAnAttempt, executes("SET LOCAL ROLE pg_monitor", "INSERT INTO private VALUES (1)")},
				"not the owner":     {usesAnAttempt, executes("SET LOCAL lc_messages = 'C'", "SET LOCAL ROLE pg_monitor", "DROP TABLE private")},
				"MySQL's deadlock":  {usesAnAttempt, returns(errors.New("Error 1213 (40001): Deadlock found"))},
				"SQLite's lock":     {usesAnAttempt, returns(errors.New("database is locked"))},
			})
			if name == "pgx" { // The other drivers report these as a cancellation, a read timeout or a closed connection.
				faults["own deadline"] = fault{usesAnAttempt, withDeadline(executes(updateLockedRow))}
				faults["timeout without its type"] = fault{usesAnAttempt, wraps(timeout, flatten)}
			} else {
				faults["own deadline"] = fault{getsTheGrace, withDeadline(executes("SELECT pg_sleep(1)"))}
			}
			w.requireDecisions(faults, func(o *consumer.Options) { o.DB = w.reopen(driver, "") })
		})
	}
}

func TestFailurePolicy_PgxHandlersOnTheNewestPostgreSQL(t *testing.T) {
	t.Parallel()
	w := mixed(t, server{"newest", outbox.Postgres, "POSTRIDER_TEST_POSTGRES_NEWEST"}, 1)
	w.createStock()
	w.requireDecisions(map[string]fault{
		"transaction timeout": {getsTheGrace, executes("SET LOCAL transaction_timeout = 300; " + updateLockedRow)},
		"COPY of a bad value": {usesAnAttempt, consumerpgx.Handler(func(ctx context.Context, tx pgx.Tx, _ consumer.Event) error {
			_, err := tx.CopyFrom(ctx, pgx.Identifier{"stock"}, []string{"id"}, pgx.CopyFromRows([][]any{{int64(3_000_000_000)}}))
			return err
		})},
		"NUL in the simple protocol": {getsTheGrace, consumerpgx.Handler(func(ctx context.Context, tx pgx.Tx, _ consumer.Event) error {
			_, err := tx.Exec(ctx, "SELECT $1::text", pgx.QueryExecModeSimpleProtocol, "a\x00b")
			return err
		})},
		"stale prepared statement": {getsTheGrace, func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
			name := fmt.Sprint("p", time.Now().UnixNano())
			return executes("CREATE TABLE altered (a int)", "PREPARE "+name+" AS SELECT * FROM altered",
				"ALTER TABLE altered ADD b int", "EXECUTE "+name)(ctx, tx, e)
		}},
	}, func(*consumer.Options) {})
}

func TestFailurePolicy_MySQL(t *testing.T) {
	t.Parallel()
	signals := func(number string) consumer.Handler {
		return executes("SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = " + number)
	}
	for _, s := range []server{servers[1], {"mariadb", outbox.MariaDB, "POSTRIDER_TEST_MARIADB"}} {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			w := mixed(t, s, 1)
			w.createStock()
			faults := withCommonFaults(executes("SELECT * FROM stock WHERE id = 1 FOR UPDATE NOWAIT"), map[string]fault{
				"deadlock":                  {waits, signals("1213")},
				"deadlock without its type": {waits, wraps(signals("1213"), flatten)},
				"privilege":                 {waits, signals("1142")},
				"read-only":                 {waits, signals("1290, MESSAGE_TEXT = 'running with the --super-read-only option'")},
				"another server option":     {usesAnAttempt, signals("1290, MESSAGE_TEXT = 'running with the --secure-file-priv option'")},
				"cancellation":              {getsTheGrace, executes("KILL QUERY CONNECTION_ID()")},
				"statement timeout":         {getsTheGrace, executes("SET STATEMENT max_statement_time = 0.05 FOR " + updateLockedRow)},
				"own deadline":              {usesAnAttempt, withDeadline(executes("DO SLEEP(1)"))},
			})
			if s.dialect == outbox.MySQL {
				w.exec("CREATE TABLE documents (n INT, body JSON)", "INSERT INTO documents VALUES (1, JSON_QUOTE(REPEAT('x', 600000))), (2, '1')")
				faults["large sort"] = fault{getsTheGrace, executes("SELECT * FROM documents ORDER BY n")}
				faults["statement timeout"] = fault{getsTheGrace, executes("SELECT /*+ MAX_EXECUTION_TIME(50) */ * FROM stock WHERE id = 1 FOR UPDATE")}
			}
			w.requireDecisions(faults, func(*consumer.Options) {})
		})
	}
}

func TestFailurePolicy_SQLite(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	w.createStock()
	w.exec(accountsTable)
	// The handler's transaction holds the write lock, so a second connection finds the file busy.
	onAnotherConnection := func(settings string) consumer.Handler {
		file, _, _ := strings.Cut(w.dsn, "?")
		db, err := sql.Open("sqlite", file+settings)
		require.NoError(t, err)
		t.Cleanup(func() { db.Close() })
		return func(ctx context.Context, _ *sql.Tx, _ consumer.Event) error {
			_, err := db.ExecContext(ctx, updateLockedRow)
			return err
		}
	}
	w.requireDecisions(withCommonFaults(onAnotherConnection(""), map[string]fault{
		"read-only":                  {waits, onAnotherConnection("?mode=ro")},
		"lock without its type":      {waits, wraps(onAnotherConnection(""), flatten)},
		"deferred constraint":        {usesAnAttempt, executes("INSERT INTO accounts VALUES (1, 2)")},
		"constraint that rolls back": {usesAnAttempt, executes("INSERT OR ROLLBACK INTO stock VALUES (1, 0)")},
	}), func(o *consumer.Options) { o.DB, o.Concurrency = w.reopen("sqlite", "&_pragma=foreign_keys(1)"), 1 })
}

func TestFailurePolicy_HandlerTimeoutGetsTheGraceOnlyInAStatement(t *testing.T) {
	t.Parallel()
	for _, driver := range []string{"pgx", "postgres", "pg", "mysql"} {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			s, sleep := servers[0], "SELECT pg_sleep(1.5)"
			if driver == "mysql" {
				s, sleep = servers[1], "DO SLEEP(1.5)"
			}
			w := mixed(t, s, 1)
			w.requireDecisions(map[string]fault{
				"slow statement": {getsTheGrace, executes(sleep)},
				"slow handler":   {usesAnAttempt, func(ctx context.Context, _ *sql.Tx, _ consumer.Event) error { <-ctx.Done(); return ctx.Err() }},
			}, func(o *consumer.Options) { o.DB, o.HandlerTimeout = w.reopen(driver, ""), 500*time.Millisecond })
		})
	}
}

func TestPipeline_SlowStatementIsDeadLetteredAfterTheGrace(t *testing.T) {
	t.Parallel()
	for _, batch := range []int{1, 10} {
		w := mixed(t, servers[0], 1)
		w.produce(w.events(0, 0, 3, "slow", "b", "c")...)
		w.start(func(o *consumer.Options) {
			o.Handler, o.Pipeline, o.Batch = nil, consumerpgx.Pipeline, batch
			o.HandlerTimeout, o.TimeoutGrace, o.Retry.Attempts = time.Second, time.Nanosecond, 1
			o.StatementHandler = func(_ context.Context, e consumer.Event) ([]consumer.Statement, error) {
				if string(e.Key) == "slow" {
					return []consumer.Statement{{Query: "SELECT pg_sleep(150)"}}, nil
				}
				return []consumer.Statement{w.effect(e)}, nil
			}
		})
		w.await("the end", func() bool { return w.committed(w.topic, 0) == 3 })
		require.ElementsMatch(t, []string{"1", "2"}, w.effects(""))
		require.Len(t, w.read("g.dead"), 1)
	}
}

func TestPipeline_HandlerTimeoutOnlyLowersTheStatementTimeout(t *testing.T) {
	t.Parallel()
	for own, want := range map[string]string{"0": "1min", "20s": "20s", "2h": "1min"} {
		w := mixed(t, servers[0], 1)
		w.produce(w.events(0, 0, 1, "a")...)
		db := w.reopen("pgx", "&statement_timeout="+own)
		db.SetMaxOpenConns(1)
		w.start(func(o *consumer.Options) {
			o.DB, o.Handler, o.Pipeline, o.HandlerTimeout = db, nil, consumerpgx.Pipeline, time.Minute
			o.StatementHandler = func(context.Context, consumer.Event) ([]consumer.Statement, error) {
				return []consumer.Statement{{Query: "INSERT INTO effects VALUES (1, '', '', current_setting('statement_timeout'))"}}, nil
			}
		})
		w.awaitEffects(1)
		require.Equal(t, []string{want}, w.effects(""))
		var after string
		require.NoError(t, db.QueryRow("SHOW statement_timeout").Scan(&after))
		require.Equal(t, own, after)
	}
}

func TestRetryAfter_IsObeyedInABatchAndInAPipeline(t *testing.T) {
	t.Parallel()
	for name, batch := range map[string]int{"handler": 10, "pipeline": 1, "pipeline of batches": 10} {
		w := mixed(t, servers[0], 1)
		w.produce(w.events(0, 0, 9, "a", "b", "c")...)
		asked := 0
		refuse := func(e consumer.Event) error {
			if e.ID != "e-0-3" {
				return nil
			}
			asked++
			return consumer.RetryAfter(time.Hour, nil)
		}
		r := w.start(func(o *consumer.Options) {
			o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
				return errors.Join(w.apply(ctx, tx, e), refuse(e))
			}
			if o.Batch = batch; name != "handler" {
				o.Handler, o.Pipeline = nil, consumerpgx.Pipeline
				o.StatementHandler = func(_ context.Context, e consumer.Event) ([]consumer.Statement, error) {
					return []consumer.Statement{w.effect(e)}, refuse(e)
				}
			}
		})
		w.awaitEffects(7)
		require.NoError(t, r.end())
		require.Equal(t, []string{"0"}, w.effects("a"), name)
		require.Equal(t, 1, asked, name)
	}
}

// businessKey makes the event id the unique key of the effects.
func (w *world) businessKey() inbox.Fence {
	w.exec("ALTER TABLE effects ADD CONSTRAINT once UNIQUE (event_id)")
	return inbox.NewBusinessKey(w.dialect, inbox.BusinessKeyOptions{Table: "effects", Constraint: "once"})
}

func TestFailurePolicy_CoversAFencesStatementsAfterTheHandler(t *testing.T) {
	t.Parallel()
	w, hide := mixed(t, servers[0], 1), func(error) error { return nil }
	w.requireDecisions(map[string]fault{
		"lost connection": {reconnects, wraps(executes("SELECT pg_terminate_backend(pg_backend_pid()), pg_sleep(10)"), hide)},
		"hidden error":    {usesAnAttempt, wraps(executes("UPSERT"), hide)},
	}, func(o *consumer.Options) { o.Fence = w.businessKey() })
}

func TestFailurePolicy_UntidyHandlersAndHooksAreNoLostConnection(t *testing.T) {
	t.Parallel()
	leavesRowsOpen := func(err error) consumer.Handler {
		return consumerpgx.Handler(func(ctx context.Context, tx pgx.Tx, _ consumer.Event) error {
			_, _ = tx.Query(ctx, "SELECT generate_series(1, 10)") //nolint:sqlclosecheck // That is the mistake.
			return err
		})
	}
	mixed(t, servers[0], 1).requireDecisions(map[string]fault{
		"error":                    {usesAnAttempt, returns(errors.New("no"))},
		"open rows and an error":   {usesAnAttempt, leavesRowsOpen(errors.New("no"))},
		"open rows and RetryAfter": {waits, leavesRowsOpen(consumer.RetryAfter(0, nil))},
	}, func(o *consumer.Options) {
		o.Hooks.Start = func(ctx context.Context, _ consumer.Event) (context.Context, func(error)) {
			ctx, cancel := context.WithCancel(ctx)
			return ctx, func(error) { cancel() }
		}
	})
}

func TestRetryAfter_DoesNotDelayADuplicateInItsBatch(t *testing.T) {
	t.Parallel()
	w := mixed(t, servers[0], 1)
	w.exec("INSERT INTO effects (event_id, record_key, value) VALUES ('e-0-0', 'a', '0')")
	w.produce(w.events(0, 0, 3, "a", "b")...)
	w.start(func(o *consumer.Options) {
		o.Batch, o.Fence = 10, w.businessKey()
		o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
			if string(e.Key) == "b" {
				return consumer.RetryAfter(time.Hour, nil)
			}
			return w.apply(ctx, tx, e)
		}
	})
	w.awaitEffects(2)
	require.Equal(t, []string{"0", "2"}, w.effects("a"))
}
