package consumertest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/lib/pq"
	"github.com/uptrace/bun/driver/pgdriver"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/inbox/consumer/consumerpgx"
)

const translatedMessage = "übersetzte Meldung"

// translatedBunError stands in for bun's error, whose fields cannot be changed.
type translatedBunError struct{ original pgdriver.Error }

func (translatedBunError) Error() string { return translatedMessage }

func (e translatedBunError) Field(name byte) string {
	if name == 'M' {
		return translatedMessage
	}
	return e.original.Field(name)
}

// translate replaces the message of a real error as lc_messages would, because few test servers have a second locale.
func translate(err error) error {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		e.Message = translatedMessage
	} else if e, ok := errors.AsType[*pq.Error](err); ok {
		e.Message = translatedMessage
	} else if e, ok := errors.AsType[pgdriver.Error](err); ok {
		return translatedBunError{e}
	}
	return err
}

func TestFailurePolicy_HoldsInAnyLanguageOfPostgreSQL(t *testing.T) {
	t.Parallel()
	unprivileged := func(statement string) consumer.Handler { return executes("SET LOCAL ROLE pg_monitor", statement) }
	for name, driver := range postgresDrivers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := mixed(t, servers[0], 1)
			w.exec(`CREATE SEQUENCE numbers; CREATE TABLE private (n int, secret int); ALTER TABLE private ENABLE ROW LEVEL SECURITY;
				GRANT INSERT (n) ON private TO PUBLIC; DO $$ BEGIN EXECUTE format('GRANT USAGE ON SCHEMA %I TO PUBLIC', current_schema()); END $$`)
			faults := map[string]fault{
				"table":                {waits, unprivileged("DELETE FROM effects")},
				"column":               {waits, unprivileged("INSERT INTO private VALUES (1, 1)")},
				"schema":               {waits, unprivileged("CREATE TABLE another (n int)")},
				"nextval":              {waits, unprivileged("SELECT nextval('numbers')")},
				"currval":              {waits, unprivileged("SELECT currval('numbers')")},
				"setval":               {waits, unprivileged("SELECT setval('numbers', 1)")},
				"lastval":              {waits, executes("SELECT nextval('numbers')", "SET LOCAL ROLE pg_monitor", "SELECT lastval()")},
				"row security":         {usesAnAttempt, unprivileged("INSERT INTO private (n) VALUES (1)")},
				"a function's refusal": {usesAnAttempt, executes("DO $$ BEGIN RAISE insufficient_privilege; END $$")},
				"unsupported feature":  {usesAnAttempt, executes("SELECT count(*) FROM effects FOR UPDATE")},
				"cancellation":         {getsTheGrace, executes("SELECT pg_cancel_backend(pg_backend_pid()), pg_sleep(10)")},
				"stale plan": {getsTheGrace, func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
					plan := fmt.Sprint("p", time.Now().UnixNano())
					return executes("CREATE TABLE altered (a int)", "PREPARE "+plan+" AS SELECT * FROM altered",
						"ALTER TABLE altered ADD b int", "EXECUTE "+plan)(ctx, tx, e)
				}},
			}
			db := w.db
			if name == "pgx" {
				faults["COPY of a bad value"] = fault{usesAnAttempt, consumerpgx.Handler(func(ctx context.Context, tx pgx.Tx, _ consumer.Event) error {
					_, err := tx.CopyFrom(ctx, pgx.Identifier{"private"}, []string{"n"}, pgx.CopyFromRows([][]any{{int64(3_000_000_000)}}))
					return err
				})}
			} else {
				db = w.reopen(driver, "")
			}
			for name, f := range faults {
				faults[name] = fault{f.runs, wraps(f.cause, translate)}
			}
			w.requireDecisions(faults, func(o *consumer.Options) { o.DB = db })
		})
	}
}
