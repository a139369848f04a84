package consumertest

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/tests/testproxy"
)

// watched returns a pool whose statements are sent as plain text, and shown to a function of their connection.
func (w *world) watched(s server, perConnection func() func(statement []byte)) *sql.DB {
	proxy := testproxy.New(w.t, s.host(w.t), func(c *testproxy.Conn) {
		see := perConnection()
		testproxy.Filter(func(_ *testproxy.Conn, chunk []byte, isReply bool) {
			if !isReply {
				see(chunk)
			}
		})(c)
	})
	settings := "&default_query_exec_mode=simple_protocol"
	if s.dialect != outbox.Postgres {
		settings = withSeparator(w.dsn, "interpolateParams=true&sql_safe_updates=1")
	}
	db := s.connect(w.t, strings.Replace(w.dsn, s.host(w.t), proxy.Addr, 1)+settings)
	w.t.Cleanup(func() { _ = db.Close() })
	return db
}

func withSeparator(dsn, settings string) string {
	if strings.Contains(dsn, "?") {
		return "&" + settings
	}
	return "?" + settings
}

// A proxy that splits reads sends them to a replica until their transaction has written. ProxySQL pins a session at an @.
func TestOwnStatements_ReachThePrimaryAndPassStrictServers(t *testing.T) {
	t.Parallel()
	reads, writes := regexp.MustCompile(`(?s)^.{5}(SELECT|SHOW|EXPLAIN) `), regexp.MustCompile(`(INSERT INTO|DELETE|UPDATE) `)
	ends := regexp.MustCompile(`(?is)^.{5}(COMMIT|ROLLBACK)\x00?$`)
	for _, policy := range []consumer.Policy{consumer.Park, consumer.Hold} {
		t.Run(policy.String(), func(t *testing.T) {
			t.Parallel()
			onAll(t, func(t *testing.T, s server) {
				w := mixed(t, s, 2)
				db := w.watched(s, func() func([]byte) {
					begun, written := false, false
					return func(statement []byte) {
						if reads.Match(statement) && !written || bytes.Contains(statement, []byte("@@")) {
							t.Errorf("a proxy would misroute %q", statement)
						}
						begun = begun || regexp.MustCompile(`(?i)BEGIN|START TRANSACTION`).Match(statement)
						if written = begun && (written || writes.Match(statement)); ends.Match(statement) {
							begun, written = false, false
						}
					}
				})
				w.produce(w.events(0, 0, 20, "a", "b")...)
				w.produce(w.events(1, 0, 20, "c")...)
				var failed atomic.Bool
				w.start(func(o *consumer.Options) {
					o.DB, o.Batch, o.OnFailure = db, 10, policy
					o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
						if e.ID == "e-0-16" && !failed.Swap(true) {
							return consumer.Permanent(errors.New("no"))
						} else if e.ID == "e-0-17" && policy == consumer.Park {
							return errors.New("no")
						}
						return w.apply(ctx, tx, e)
					}
				})
				w.await("the end", func() bool { return w.committed(w.topic, 0) == 20 && w.committed(w.topic, 1) == 20 })
				require.Empty(t, w.lines("database"))
			})
		})
	}
}

func TestMarkers_ABatchWaitsForNoOtherEventAndRunsEachHandlerOnce(t *testing.T) {
	t.Parallel()
	for _, s := range []server{servers[1], mariadb} {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			w := mixed(t, s, 2)
			slow, err := w.db.Begin() // It stands for a handler of another group.
			require.NoError(t, err)
			defer slow.Rollback()
			_, err = slow.Exec("INSERT INTO inbox_parked (consumer_group, event_id, topic, kafka_partition, kafka_offset) VALUES ('', '8', '', 0, 0)")
			require.NoError(t, err)
			keys := make([]string, 250)
			for p := range int32(2) {
				for i := range keys {
					keys[i] = fmt.Sprint(p, "-", i)
				}
				w.produce(w.events(p, 0, 1500, keys...)...)
			}
			w.db.SetMaxIdleConns(16)
			var calls atomic.Int32
			w.start(func(o *consumer.Options) {
				o.Batch, o.Handler = 50, func(context.Context, *sql.Tx, consumer.Event) error { calls.Add(1); return nil }
			})
			w.await("the end", func() bool {
				return w.committed(w.topic, 0) == 1500 && w.committed(w.topic, 1) == 1500 || calls.Load() > 3000
			})
			require.EqualValues(t, 3000, calls.Load())
			require.Zero(t, w.count("SELECT COUNT(*) FROM inbox_parked"))
			require.Empty(t, w.lines("ended in the handler"))
		})
	}
}

// A member that freezes in a round must not keep its rows from the partition's next owner.
func TestRound_OnPostgreSQLEndsByItselfIfTheMemberFreezes(t *testing.T) {
	t.Parallel()
	w := mixed(t, servers[0], 1)
	var freeze atomic.Bool
	frozen := make(chan struct{})
	freezing, thaw := context.WithCancel(t.Context())
	defer thaw()
	db := w.watched(servers[0], func() func([]byte) {
		raised := false
		return func(statement []byte) {
			if raised && freeze.CompareAndSwap(true, false) {
				close(frozen)
				<-freezing.Done()
			}
			raised = bytes.Contains(statement, []byte("SET updated_at")) && !bytes.Contains(statement, []byte("EXPLAIN"))
		}
	})
	freeze.Store(true)
	w.start(func(o *consumer.Options) { o.DB = db })
	w.produce(w.events(0, 0, 1, "a")...)
	<-frozen
	require.Less(t, w.committed(w.topic, 0), int64(1)) // Once the lock is gone, a round on another connection may save it.
	w.exec("UPDATE inbox_watermarks SET updated_at = now()")
	thaw()
	w.consumeTo(1, 2)
}
