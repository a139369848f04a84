package consumertest

import (
	"context"
	"database/sql"
	"fmt"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/inbox/consumer/consumerpgx"
	"github.com/postrider/postrider/outbox"
)

func TestWatchdog_GivesUpSilentConnectionsOfALimitedPool(t *testing.T) {
	t.Parallel()
	// On MySQL, the consumer sends a statement of its own between the handler and COMMIT.
	for silentIn, logged := range map[string]string{"handler": "silent or lost", "next statement": "no answer from the database", "commit": "silent or lost"} {
		t.Run(silentIn, func(t *testing.T) {
			t.Parallel()
			onEach(t, func(t *testing.T, s server) {
				w := mixed(t, s, 1)
				w.produce(w.events(0, 0, 8, numbers(8)...)...)
				wire := w.overAWire(s)
				wire.db.SetMaxOpenConns(4)
				var entered atomic.Int32
				muted := make(chan struct{})
				r := w.start(func(o *consumer.Options) {
					o.DB, o.Retry.Attempts, o.SlowHandler, o.ShutdownTimeout = wire.db, 1, time.Second, time.Second
					o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
						err := w.apply(ctx, tx, e)
						entered.Add(1)
						if <-muted; err == nil && silentIn == "handler" {
							_, err = tx.ExecContext(ctx, "SELECT 1")
						}
						return err
					}
				})
				w.await("all handlers", func() bool { return entered.Load() >= 3 })
				if silentIn == "commit" {
					// MySQL's driver keeps such a connection, so the pool's last one must go on working.
					require.NoError(t, wire.db.Ping())
					wire.muteAtCommit(3)
				} else {
					wire.mute()
				}
				close(muted)
				w.await("the end", func() bool { return w.committed(w.topic, 0) == 8 })
				require.ElementsMatch(t, numbers(8), w.effects(""))
				require.NotEmpty(t, w.lines(logged))
				w.awaitReady(r)
			})
		})
	}
}

func TestWatchdog_LeavesALiveTransactionAlone(t *testing.T) {
	t.Parallel()
	oneConnection := func(w *world, o *consumer.Options) {
		role := "limited_" + strings.ReplaceAll(outbox.NewID(), "-", "")
		u, err := url.Parse(w.dsn)
		require.NoError(w.t, err)
		w.exec(fmt.Sprintf(`CREATE ROLE %[1]s LOGIN PASSWORD 'test' CONNECTION LIMIT 1; GRANT USAGE ON SCHEMA %[2]s TO %[1]s;
			GRANT ALL ON ALL TABLES IN SCHEMA %[2]s TO %[1]s; GRANT ALL ON effects_n_seq TO %[1]s`, role, u.Query().Get("search_path")))
		u.User = url.UserPassword(role, "test")
		db := servers[0].connect(w.t, u.String())
		w.t.Cleanup(func() { db.Close(); w.exec("DROP OWNED BY "+role, "DROP ROLE "+role) })
		o.DB = db
	}
	for name, change := range map[string]func(*world, *consumer.Options){
		"probe is blocked": func(*world, *consumer.Options) {},
		"probe is refused": oneConnection,
		"probe is refused, and the fence has no lock": func(w *world, o *consumer.Options) {
			oneConnection(w, o)
			o.Fence = inbox.NewBusinessKey(w.dialect, inbox.BusinessKeyOptions{Table: "effects", Constraint: "effects_pkey"})
		},
		"pool is full": func(w *world, o *consumer.Options) {
			o.DB = w.reopen("pgx", "")
			o.DB.SetMaxOpenConns(1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := mixed(t, servers[0], 1)
			w.produce(w.events(0, 0, 1, "a")...)
			var runs atomic.Int32
			w.start(func(o *consumer.Options) {
				change(w, o)
				o.SlowHandler = time.Second
				o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
					if runs.Add(1) == 1 { // This outlasts the stall limit and a whole probe.
						tx.ExecContext(ctx, "SELECT pg_sleep(5)")
					}
					return w.apply(ctx, tx, e)
				}
			})
			w.awaitEffects(1)
			require.EqualValues(t, 1, runs.Load())
		})
	}
}

func TestPgxPool_IsSharedByItsConsumers(t *testing.T) {
	t.Parallel()
	w := mixed(t, servers[0], 1)
	w.produce(w.events(0, 0, 20, numbers(20)...)...)
	pool, busy := w.pool("&pool_max_conns=4"), make(chan struct{})
	var entered atomic.Int32
	proceed := sync.OnceFunc(func() { close(busy) })
	defer proceed()
	var members []*running
	for _, group := range []string{"g", "h"} {
		members = append(members, w.startOnPool(pool, func(ctx context.Context, tx pgx.Tx, e consumer.Event) error {
			entered.Add(1)
			<-busy
			if err := pool.Ping(ctx); err != nil {
				return err
			}
			return applyWithPgx(ctx, tx, e)
		}, func(o *consumer.Options) { o.Group, o.OnFailure = group, consumer.Hold }))
	}
	for _, r := range members {
		w.await("a backlog", func() bool { return len(r.Status()) == 1 && r.Status()[0].BufferedBytes > 0 && entered.Load() >= 3 })
	}
	require.EqualValues(t, 3, entered.Load())
	proceed()
	w.awaitEffects(40)
}

func TestPgxPool_OneSlowEventBesideIdleConsumersHoldsOnlyItsKey(t *testing.T) {
	t.Parallel()
	w := mixed(t, servers[0], 1)
	pool, proceed := w.pool("&pool_max_conns=4"), make(chan struct{})
	defer close(proceed)
	for _, group := range []string{"idle-1", "idle-2"} {
		idle := w.startOnPool(pool, applyWithPgx, func(o *consumer.Options) {
			o.Group, o.Topics, o.OnFailure = group, []string{"g.dead"}, consumer.Hold
		})
		w.awaitReady(idle)
	}
	w.produce(w.events(0, 0, 21, numbers(21)...)...)
	w.startOnPool(pool, func(ctx context.Context, tx pgx.Tx, e consumer.Event) error {
		if e.Offset == 0 {
			<-proceed
		}
		return applyWithPgx(ctx, tx, e)
	}, func(*consumer.Options) {})
	w.awaitEffects(20)
}

// The whole pipeline takes longer than the stall limit, and holds no lock between its transactions.
func TestWatchdog_LeavesAPipelineAloneThatMakesProgress(t *testing.T) {
	t.Parallel()
	w := mixed(t, servers[0], 1)
	w.produce(w.events(0, 0, 8, "a")...)
	var runs atomic.Int32
	w.start(func(o *consumer.Options) {
		o.Handler, o.SlowHandler = nil, time.Second
		o.Pipeline = func(ctx context.Context, conn *sql.Conn, all [][]consumer.Statement) (int, error) {
			for i := range all {
				time.Sleep(50 * time.Millisecond) // This stands for the network.
				if _, err := consumerpgx.Pipeline(ctx, conn, all[i:i+1]); err != nil {
					return i, err
				}
			}
			return len(all), nil
		}
		o.StatementHandler = func(_ context.Context, e consumer.Event) ([]consumer.Statement, error) {
			runs.Add(1)
			return []consumer.Statement{w.effect(e), {Query: "SELECT pg_sleep(0.4)", MustChange: true}}, nil
		}
	})
	w.awaitEffects(8)
	require.EqualValues(t, 8, runs.Load())
}

func TestWatchdog_ProbesBesideAFullPgxPool(t *testing.T) {
	t.Parallel()
	for state, want := range map[string]int32{"silent": 2, "slow": 1} {
		t.Run(state, func(t *testing.T) {
			t.Parallel()
			w := mixed(t, servers[0], 1)
			w.produce(w.events(0, 0, 1, "a")...)
			wire := w.overAWire(servers[0])
			w.dsn = wire.dsn
			var runs atomic.Int32
			w.startOnPool(w.pool("&pool_max_conns=1"), func(ctx context.Context, tx pgx.Tx, e consumer.Event) error {
				if runs.Add(1) == 1 {
					if state == "silent" {
						wire.mute()
					}
					tx.Exec(ctx, "SELECT pg_sleep(4)")
				}
				return applyWithPgx(ctx, tx, e)
			}, func(o *consumer.Options) { o.SlowHandler = time.Second })
			w.awaitEffects(1)
			require.Equal(t, want, runs.Load())
		})
	}
}
