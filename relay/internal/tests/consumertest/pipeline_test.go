package consumertest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/inbox/consumer/consumerpgx"
	"github.com/postrider/postrider/outbox"
)

// accountsTable has a constraint that is looked at when a transaction commits.
const accountsTable = "CREATE TABLE accounts (id INT PRIMARY KEY, owner INT REFERENCES accounts DEFERRABLE INITIALLY DEFERRED)"

// onModes runs a test on PostgreSQL in every query mode of pgx, beside a table accounts whose key is checked at the commit.
func onModes(t *testing.T, test func(t *testing.T, w *world, conn *sql.Conn)) {
	t.Helper()
	for _, mode := range []pgx.QueryExecMode{
		pgx.QueryExecModeCacheStatement, pgx.QueryExecModeCacheDescribe, pgx.QueryExecModeDescribeExec, pgx.QueryExecModeExec, pgx.QueryExecModeSimpleProtocol,
	} {
		t.Run(strings.ReplaceAll(mode.String(), " ", "-"), func(t *testing.T) {
			t.Parallel()
			w := &world{t: t, dialect: outbox.Postgres}
			w.db, w.dsn = servers[0].open(t)
			require.NoError(t, w.db.Close())
			config, err := pgx.ParseConfig(w.dsn)
			require.NoError(t, err)
			config.DefaultQueryExecMode = mode
			w.db = sql.OpenDB(consumerpgx.Connector(stdlib.GetConnector(*config)))
			t.Cleanup(func() { _ = w.db.Close() })
			_, err = w.db.Exec(effectsTable(w.dialect) + "; " + accountsTable)
			require.NoError(t, err)
			conn, err := w.db.Conn(t.Context())
			require.NoError(t, err)
			t.Cleanup(func() { _ = conn.Close() })
			test(t, w, conn)
		})
	}
}

// effect is the statement of most tests: it notes the effect.
func (w *world) effect(e consumer.Event) consumer.Statement {
	query := "INSERT INTO effects (event_id, record_key, value) VALUES (?, ?, ?)"
	if w.dialect == outbox.Postgres {
		query = "INSERT INTO effects (event_id, record_key, value) VALUES ($1, $2, $3)"
	}
	return consumer.Statement{Query: query, Args: []any{e.ID, string(e.Key), string(e.Payload)}}
}

// TestPipeline_AllOrNothing holds that statements sent together commit together, that an error means nothing has, and that
// the connection is as good as before.
func TestPipeline_AllOrNothing(t *testing.T) {
	t.Parallel()
	onModes(t, func(t *testing.T, w *world, conn *sql.Conn) {
		effect := w.effect(consumer.Event{ID: "e-1"})
		must := func(query string, args ...any) consumer.Statement {
			return consumer.Statement{Query: query, Args: args, MustChange: true}
		}
		for name, c := range map[string]struct {
			statements []consumer.Statement
			want       string
		}{
			"a statement fails":       {[]consumer.Statement{effect, {Query: "SELECT 1/$1::int", Args: []any{0}}, effect}, "division by zero"},
			"one is none":             {[]consumer.Statement{effect, {Query: "UPSERT"}}, "syntax error"},
			"an argument is none":     {[]consumer.Statement{effect, {Query: "INSERT INTO accounts VALUES ($1)", Args: []any{"x"}}}, ""},
			"the commit fails":        {[]consumer.Statement{effect, {Query: "INSERT INTO accounts VALUES (1, 2)"}}, "foreign key"},
			"no row changes":          {[]consumer.Statement{effect, must("UPDATE accounts SET owner = NULL WHERE id = $1", 7), effect}, "statement 2 of 3 changed no row"},
			"the commit fails, later": {[]consumer.Statement{must("INSERT INTO accounts VALUES (1, 2)")}, "foreign key"},
		} {
			committed, err := consumerpgx.Pipeline(t.Context(), conn, [][]consumer.Statement{c.statements})
			require.ErrorContains(t, err, c.want, name)
			require.Zero(t, committed, name)
			require.Zero(t, w.count("SELECT count(*) FROM effects"), name)
			require.Zero(t, w.count("SELECT count(*) FROM accounts"), name)
			require.NoError(t, conn.PingContext(t.Context()), name)
		}
		for n, all := range [][][]consumer.Statement{
			{}, {{}}, {{effect, effect}}, {{effect, must("INSERT INTO accounts VALUES ($1, $1)", 1)}},
		} {
			committed, err := consumerpgx.Pipeline(t.Context(), conn, all)
			require.NoError(t, err, n)
			require.Len(t, all, committed)
		}
		require.Equal(t, 3, w.count("SELECT count(*) FROM effects"))
		require.Equal(t, 1, w.count("SELECT count(*) FROM accounts"))
	})
}

// TestPipeline_InTurn holds that of several transactions those before the first that fails have committed, and nothing of
// the others has.
func TestPipeline_InTurn(t *testing.T) {
	t.Parallel()
	onModes(t, func(t *testing.T, w *world, conn *sql.Conn) {
		effect := w.effect(consumer.Event{ID: "e-1"})
		good := []consumer.Statement{effect}
		must := []consumer.Statement{effect, {Query: "DELETE FROM effects WHERE event_id = $1", Args: []any{"nobody"}, MustChange: true}}
		found := []consumer.Statement{effect, {Query: "UPDATE effects SET value = $1", Args: []any{"x"}, MustChange: true}}
		for name, c := range map[string]struct {
			all  [][]consumer.Statement
			want int
		}{
			"all":               {[][]consumer.Statement{good, {}, good, found, good, good}, 6},
			"a statement fails": {[][]consumer.Statement{good, good, {effect, {Query: "SELECT 1/$1::int", Args: []any{0}}}, good}, 2},
			"a commit fails":    {[][]consumer.Statement{good, {effect, {Query: "INSERT INTO accounts VALUES (1, 2)"}}, good, good}, 1},
			"no row changes":    {[][]consumer.Statement{good, found, must, good}, 2},
			"the first":         {[][]consumer.Statement{{{Query: "SELECT 1/$1::int", Args: []any{0}}}, good}, 0},
		} {
			committed, err := consumerpgx.Pipeline(t.Context(), conn, c.all)
			require.Equal(t, c.want, committed, name)
			require.Equal(t, c.want < len(c.all), err != nil, "%s: %v", name, err)
			effects := 0
			for _, statements := range c.all[:committed] {
				effects += min(len(statements), 1)
			}
			require.Equal(t, effects, w.count("SELECT count(*) FROM effects"), name)
			committed, err = consumerpgx.Pipeline(t.Context(), conn, [][]consumer.Statement{{{Query: "DELETE FROM effects"}}})
			require.NoError(t, err, name)
			require.Equal(t, 1, committed)
		}
	})
}

// TestPipeline_Cancelled holds that a context that ends leaves nothing behind, an open transaction neither.
func TestPipeline_Cancelled(t *testing.T) {
	t.Parallel()
	onModes(t, func(t *testing.T, w *world, conn *sql.Conn) {
		for _, c := range []struct {
			n    int
			must bool
		}{{1, false}, {2, false}, {1, true}} {
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			slow := []consumer.Statement{w.effect(consumer.Event{ID: "e-1"}), {Query: "SELECT pg_sleep(30)", MustChange: c.must}}
			committed, err := consumerpgx.Pipeline(ctx, conn, [][]consumer.Statement{slow, slow}[:c.n])
			cancel()
			require.Error(t, err)
			require.Zero(t, committed)
			_ = conn.Close()
			conn, err = w.db.Conn(t.Context())
			require.NoError(t, err)
			require.Zero(t, w.count("SELECT count(*) FROM effects"))
		}
		_ = conn.Close()
	})
}

// statements starts a consumer whose handler says what is to be written, over a pipeline where there is one. The number of
// transactions that went in one go is counted.
func (w *world) statements(batch int, handler consumer.StatementHandler) (r *running, inOneGo *atomic.Int32) {
	inOneGo = new(atomic.Int32)
	return w.start(func(o *consumer.Options) {
		o.Handler, o.StatementHandler, o.Batch = nil, handler, batch
		if w.dialect == outbox.Postgres {
			o.Pipeline = func(ctx context.Context, conn *sql.Conn, transactions [][]consumer.Statement) (int, error) {
				committed, err := consumerpgx.Pipeline(ctx, conn, transactions)
				inOneGo.Add(int32(committed))
				return committed, err
			}
		}
	}), inOneGo
}

// TestConsumer_StatementHandler holds that each event takes effect once, in the order of its key, and that one that fails
// takes nothing with it but its key, one event a transaction and several.
func TestConsumer_StatementHandler(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, s server) {
		for _, batch := range []int{1, 20} {
			t.Run(fmt.Sprint(batch), func(t *testing.T) {
				t.Parallel()
				w := mixed(t, s, 1)
				w.produce(w.events(0, 0, 120, "a", "b", "c", "d")...)
				r, inOneGo := w.statements(batch, func(_ context.Context, e consumer.Event) ([]consumer.Statement, error) {
					switch e.ID {
					case "e-0-102": // of key c
						return nil, consumer.Permanent(errors.New("no such account"))
					case "e-0-103": // of key d
						return []consumer.Statement{w.effect(e), {Query: "DELETE FROM effects WHERE event_id = 'nobody'", MustChange: true}}, nil
					case "e-0-100":
						return nil, nil
					}
					return []consumer.Statement{w.effect(e)}, nil
				})
				w.await("offset is there", func() bool { return w.committed(w.topic, 0) == 120 })
				w.produce(w.events(0, 0, 100, "a", "b", "c", "d")...)
				w.produce(w.events(0, 200, 4, "a", "b")...)
				w.await("offset reaches the end", func() bool { return w.committed(w.topic, 0) == 224 })
				require.NoError(t, r.end())
				for i, key := range []string{"a", "b", "c", "d"} {
					var want []string
					for n := i; n < 120 && (key < "c" || n < 102); n += 4 {
						if n != 100 {
							want = append(want, numbers(120)[n])
						}
					}
					switch key {
					case "a":
						want = append(want, "200", "202")
					case "b":
						want = append(want, "201", "203")
					}
					require.Equal(t, want, w.effects(key), key)
				}
				letters := w.read("g.dead")
				require.Len(t, letters, 2*5, "what failed and what came after it, but no duplicate")
				require.Contains(t, w.log.String(), "statement 2 of 2: changed no rows, expected at least one")
				if s.dialect == outbox.Postgres {
					require.Positive(t, inOneGo.Load())
				}
			})
		}
	})
}

// TestConsumer_PipelineOfAnotherDriver holds that a pipeline that does not fit the driver is an error at the start.
func TestConsumer_PipelineOfAnotherDriver(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	r := w.start(func(o *consumer.Options) {
		o.Handler, o.StatementHandler = nil, func(context.Context, consumer.Event) ([]consumer.Statement, error) { return nil, nil }
		o.Pipeline = consumerpgx.Pipeline
	})
	<-r.done
	require.ErrorContains(t, r.err, "use Options.Pipeline with Options.DB: expected a pgx connection, got *sqlite.conn")
}
