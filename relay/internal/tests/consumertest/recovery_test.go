package consumertest

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/tests/testtopic"
)

// awaitUnready waits until Ready gives a reason with this text.
func (w *world) awaitUnready(r *running, reason string) {
	w.t.Helper()
	w.await("Ready to say "+reason, func() bool { return strings.Contains(fmt.Sprint(r.Ready()), reason) })
}

func (w *world) awaitReady(r *running) {
	w.t.Helper()
	w.await("readiness", func() bool { return r.Ready() == nil })
}

func (w *world) awaitEffects(n int) {
	w.t.Helper()
	w.await(fmt.Sprint(n, " effects"), func() bool { return len(w.effects("")) == n })
}

func TestConsumer_WaitsOutAMigrationsLock(t *testing.T) {
	t.Parallel()
	for _, limit := range []string{"statement timeout", "handler timeout"} {
		for _, batch := range []int{1, 10} {
			t.Run(fmt.Sprint(limit, "/", batch), func(t *testing.T) {
				t.Parallel()
				onEach(t, func(t *testing.T, s server) { waitOutALock(mixed(t, s, 1), limit, batch) })
			})
		}
	}
}

func waitOutALock(w *world, limit string, batch int) {
	lock, unlock, timeout := "LOCK TABLES effects WRITE", "UNLOCK TABLES", "SELECT /*+ MAX_EXECUTION_TIME(50) */ count(*) FROM effects"
	if w.dialect == outbox.Postgres {
		lock, unlock, timeout = "BEGIN; LOCK TABLE effects", "COMMIT", "SET LOCAL statement_timeout = 50"
	}
	migration, err := w.db.Conn(w.t.Context())
	require.NoError(w.t, err)
	defer migration.Close()
	_, err = migration.ExecContext(w.t.Context(), lock)
	require.NoError(w.t, err)
	w.produce(w.events(0, 0, 4, "a", "b")...)
	// A HandlerTimeout that ends before a statement begins rightly uses an attempt. So the lock is released while no
	// handler runs, and later handlers ignore their deadline.
	var handlers sync.RWMutex
	migrated := false
	r := w.start(func(o *consumer.Options) {
		o.Batch, o.Retry.Attempts, o.SlowHandler = batch, 1, 2*time.Second
		o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
			if _, err := tx.ExecContext(ctx, timeout); err != nil {
				return err
			}
			return w.apply(ctx, tx, e)
		}
		if limit == "handler timeout" {
			o.HandlerTimeout = 500 * time.Millisecond
			o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
				handlers.RLock()
				defer handlers.RUnlock()
				if migrated {
					ctx = context.WithoutCancel(ctx)
				}
				return w.apply(ctx, tx, e)
			}
		}
	})
	// MySQL keeps the locks of a statement whose client has given up, so the next attempt just waits.
	waiting := regexp.MustCompile("database|SlowHandler")
	var unready error
	w.await("a timeout", func() bool {
		unready = r.Ready()
		return waiting.MatchString(fmt.Sprint(unready)) || w.committed(w.topic, 0) == 4
	})
	handlers.Lock()
	_, err = migration.ExecContext(w.t.Context(), unlock)
	migrated = true
	handlers.Unlock()
	require.NoError(w.t, err)
	w.await("the end", func() bool { return w.committed(w.topic, 0) == 4 })
	require.Empty(w.t, w.read("g.dead"))
	require.Regexp(w.t, waiting, unready)
	require.Equal(w.t, []string{"0", "2"}, w.effects("a"))
	w.awaitReady(r)
}

// lateValue is an argument that is ready only when its context has ended.
type lateValue struct{ ended <-chan struct{} }

func (v lateValue) Value() (driver.Value, error) {
	<-v.ended
	return "late", nil
}

// pgx prepares a statement, which waits for locks, then encodes its arguments and runs it. A deadline that ends in between
// leaves the connection open.
func TestConsumer_HandlerTimeoutWithinAStatementUsesNoAttempt(t *testing.T) {
	t.Parallel()
	w := mixed(t, servers[0], 1)
	w.produce(w.events(0, 0, 1, "a")...)
	var timedOut atomic.Bool
	w.start(func(o *consumer.Options) {
		o.Batch, o.Retry.Attempts, o.HandlerTimeout = 1, 1, time.Second
		o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
			if timedOut.Swap(true) {
				return w.apply(context.WithoutCancel(ctx), tx, e)
			}
			_, err := tx.ExecContext(ctx, "SELECT $1::text", lateValue{ctx.Done()})
			return err
		}
	})
	w.await("the end", func() bool { return w.committed(w.topic, 0) == 1 })
	require.Empty(t, w.read("g.dead"))
	require.Equal(t, []string{"0"}, w.effects("a"))
}

// A handler that is slow by itself must not be retried forever.
func TestConsumer_HandlerTimeoutBetweenStatementsUsesAnAttempt(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, s server) {
		w := mixed(t, s, 1)
		w.produce(w.events(0, 0, 1, "a")...)
		w.start(func(o *consumer.Options) {
			o.Batch, o.Retry.Attempts, o.HandlerTimeout = 1, 1, 50*time.Millisecond
			o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
				<-ctx.Done()
				return w.apply(ctx, tx, e)
			}
		})
		w.await("the end", func() bool { return w.committed(w.topic, 0) == 1 })
		require.Len(t, w.read("g.dead"), 1)
		require.Empty(t, w.effects("a"))
	})
}

// The old connections stand for a demoted primary: they are read-only, and new ones are not.
func TestConsumer_DropsConnectionsThatBecameReadOnly(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, s server) {
		w := mixed(t, s, 1)
		db := s.connect(t, w.dsn)
		defer db.Close()
		db.SetMaxIdleConns(32)
		demote := map[outbox.Dialect]string{outbox.Postgres: "SET default_transaction_read_only = on", outbox.MySQL: "SET SESSION TRANSACTION READ ONLY"}
		var old []*sql.Conn
		for range 8 {
			conn, err := db.Conn(t.Context())
			require.NoError(t, err)
			_, err = conn.ExecContext(t.Context(), demote[s.dialect])
			require.NoError(t, err)
			old = append(old, conn)
		}
		for _, conn := range old {
			require.NoError(t, conn.Close())
		}
		w.produce(w.events(0, 0, 2, "a")...)
		r := w.start(func(o *consumer.Options) { o.DB = db })
		w.awaitEffects(2)
		w.awaitReady(r)
		require.NoError(t, r.end())
	})
}

func TestConsumer_StaysUnreadyWhileOneEventWaitsForTheDatabase(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	w.produce(w.events(0, 0, 1, "locked")...)
	r := w.start(func(o *consumer.Options) {
		o.Retry = consumer.Retry{Initial: 10 * time.Second}
		o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
			if string(e.Key) == "locked" {
				return errors.New("database is locked")
			}
			return w.apply(ctx, tx, e)
		}
	})
	w.awaitUnready(r, "database is locked")
	w.produce(w.events(0, 1, 2, "free")...)
	w.awaitEffects(2)
	require.ErrorContains(t, r.Ready(), "database is locked")
}

func TestConsumer_SlowEventHoldsUpOnlyItsKey(t *testing.T) {
	t.Parallel()
	for name, batch := range map[string]int{"alone": 1, "in a batch": 50} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := mixed(t, servers[0], 1)
			w.produce(w.events(0, 0, 12, "slow", "b", "c")...)
			release := make(chan struct{})
			r := w.start(func(o *consumer.Options) {
				o.Batch, o.SlowHandler = batch, 300*time.Millisecond
				o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
					if e.ID == "e-0-0" {
						select {
						case <-release:
						case <-ctx.Done():
						}
					}
					return w.apply(ctx, tx, e)
				}
			})
			w.awaitEffects(8)
			w.awaitUnready(r, "e-0-0")
			close(release)
			w.awaitEffects(12)
			require.Equal(t, []string{"0", "3", "6", "9"}, w.effects("slow"))
			w.awaitReady(r)
		})
	}
}

func TestConsumer_FinishedEventsBehindAWaitingOneDoNotFillTheBuffer(t *testing.T) {
	t.Parallel()
	const events = 20_000
	w := small(t, 1)
	w.produce(append(w.events(0, 0, 1, "held"), w.events(0, 1, events, "b")...)...)
	var applied atomic.Int32
	w.start(func(o *consumer.Options) {
		o.MaxBufferedBytes, o.OnFailure, o.Batch = 1<<20, consumer.Hold, 1000
		o.Hooks.Handled = func(_, _ string, result consumer.Result, _ time.Duration) {
			if result == consumer.ResultOK {
				applied.Add(1)
			}
		}
		o.Handler = func(_ context.Context, _ *sql.Tx, e consumer.Event) error {
			if string(e.Key) == "held" {
				return errors.New("not yet")
			}
			return nil
		}
	})
	w.await("the other key", func() bool { return applied.Load() == events })
	require.LessOrEqual(t, w.committed(w.topic, 0), int64(0))
}

func TestConsumer_ReportsAnOpenTransactionThatHidesEvents(t *testing.T) {
	t.Parallel()
	w := whole(t, servers[0], 1)
	r := w.start(func(o *consumer.Options) { o.SlowHandler = 300 * time.Millisecond })
	w.awaitReady(r)
	other := w.newClient(kgo.TransactionalID(w.topic))
	require.NoError(t, other.BeginTransaction())
	require.NoError(t, other.ProduceSync(t.Context(), w.events(0, 0, 1, "x")...).FirstErr())
	w.produce(w.events(0, 1, 2, "a")...)
	w.awaitUnready(r, "open transaction")
	require.ErrorContains(t, r.Ready(), w.topic+"-0")
	w.await("the lag", func() bool {
		return slices.ContainsFunc(r.Status(), func(p consumer.PartitionStatus) bool { return p.Lag == 3 })
	})
	require.NoError(t, other.EndTransaction(t.Context(), kgo.TryAbort))
	w.awaitEffects(2)
	w.awaitReady(r)
}

// recreate replaces a topic. The test's client must forget the old one too.
func (w *world) recreate(topic string, partitions int32) {
	w.t.Helper()
	_, err := w.admin.DeleteTopic(w.t.Context(), topic)
	require.NoError(w.t, err)
	// The broker learns of the deletion after the controller, and until then the old topic would pass for the new one.
	w.await("the deletion", func() bool {
		topics, err := w.admin.ListTopics(w.t.Context())
		return err == nil && !topics.Has(topic)
	})
	testtopic.Create(w.t, w.admin, topic, partitions, nil)
	w.client = w.newClient()
}

func TestConsumer_ReadsARecreatedTopicFromItsStart(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*consumer.Options){
		"by default":  func(*consumer.Options) {},
		"from latest": func(o *consumer.Options) { o.Start, o.OffsetLost = consumer.Latest, consumer.ContinueOnLoss },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := whole(t, servers[0], 2)
			r := w.start(func(o *consumer.Options) {
				change(o)
				o.SlowHandler = time.Second
				o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
					if string(e.Key) == "bad" {
						return consumer.Permanent(errors.New("no"))
					}
					return w.apply(ctx, tx, e)
				}
			})
			w.await("the start", func() bool { return w.committed(w.topic, 1) == 0 })
			w.produce(append(w.events(0, 0, 3, "a"), w.events(1, 0, 1, "bad")...)...)
			w.await("the old topic", func() bool { return w.committed(w.topic, 0) == 3 && w.committed(w.topic, 1) == 1 })
			w.recreate(w.group+".dead", 1)
			// A member that is joining may fetch the old topic's offset, and then stops as it would after a truncation.
			w.await("the consumer to rejoin", func() bool {
				_, since, _ := strings.Cut(w.log.String(), "topic was recreated")
				return strings.Contains(since, "partitions assigned")
			})
			w.produce(w.events(1, 1, 1, "b")...)
			w.await("its next event", func() bool { return w.committed(w.topic, 1) == 2 })
			w.recreate(w.topic, 1)
			w.produce(append(w.events(0, 3, 5, "a"), w.events(0, 8, 1, "bad")...)...)
			w.await("the new topic", func() bool { return w.committed(w.topic, 0) == 6 })
			require.Equal(t, []string{"0", "1", "2", "3", "4", "5", "6", "7"}, w.effects("a"))
			require.Len(t, w.read(w.group+".dead"), 1)
			w.awaitReady(r)
		})
	}
}

func TestConsumer_GroupOfTwoLosesNothingSilentlyToARecreatedTopic(t *testing.T) {
	t.Parallel()
	w := whole(t, servers[0], 2)
	var recreated atomic.Bool
	change := func(o *consumer.Options) {
		o.SlowHandler, o.OnFailure = time.Second, consumer.Hold // There is no replay topic to share.
		o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
			if e.ID == "e-1-1" && !recreated.Load() {
				return consumer.RetryAfter(0, nil)
			}
			return w.apply(ctx, tx, e)
		}
	}
	members := []*running{w.start(change), w.start(change)}
	owns := func(r *running, partition int32) bool {
		return slices.ContainsFunc(r.Status(), func(p consumer.PartitionStatus) bool { return p.Topic == w.topic && p.Partition == partition })
	}
	w.await("a partition each", func() bool {
		return owns(members[0], 0) && owns(members[1], 1) || owns(members[1], 0) && owns(members[0], 1)
	})
	holder := members[slices.IndexFunc(members, func(r *running) bool { return owns(r, 1) })]
	w.produce(append(w.events(0, 0, 3, "a"), w.events(1, 0, 3, "b")...)...)
	w.awaitEffects(4)
	time.Sleep(2 * time.Second) // The members look at their topics.
	w.recreate(w.topic, 2)
	w.produce(append(w.events(0, 3, 5, "a"), w.events(1, 3, 5, "b")...)...)
	w.await("the other member to move on", func() bool { return strings.Contains(w.log.String(), "topic was recreated") })
	time.Sleep(time.Second) // Its rejoin makes the group rebalance.
	recreated.Store(true)
	w.await("the last events", func() bool { return slices.Contains(w.effects("a"), "7") && slices.Contains(w.effects("b"), "7") })
	all := []string{"0", "1", "2", "3", "4", "5", "6", "7"}
	require.Equal(t, all, w.effects("a"))
	if !slices.Equal(all, w.effects("b")) { // A rebalance took the partition while the topic was gone.
		w.awaitStop(holder)
		require.ErrorContains(t, holder.err, "at least 2 of its records were not read")
	}
}

func TestConsumer_DoesNotCountTheRecordsOfARecreatedTopicAsLost(t *testing.T) {
	t.Parallel()
	w := whole(t, servers[0], 2)
	change := func(o *consumer.Options) { o.OnFailure, o.Handler = consumer.Hold, w.apply }
	stays, leaves := w.start(change), w.start(change)
	w.await("a partition each", func() bool { return len(stays.Status()) == 1 && len(leaves.Status()) == 1 })
	w.produce(append(w.events(0, 0, 3, "a"), w.events(1, 0, 3, "b")...)...)
	w.await("the old topic", func() bool { return w.committed(w.topic, 0) == 3 && w.committed(w.topic, 1) == 3 })
	w.recreate(w.topic, 2)
	w.produce(append(w.events(0, 3, 5, "a"), w.events(1, 3, 5, "b")...)...)
	leaves.stop() // The other member gets a partition of the new topic, usually before it has noticed that topic.
	w.await("the new topic", func() bool {
		select {
		case <-stays.done:
			require.NoError(t, stays.err)
		default:
		}
		return len(w.effects("a")) == 8 && len(w.effects("b")) == 8
	})
}

func TestConsumer_StopsAtARecreatedTopicIfOffsetsIdentifyEvents(t *testing.T) {
	t.Parallel()
	w := whole(t, servers[0], 1)
	r := w.start(func(o *consumer.Options) { o.ID.Missing, o.SlowHandler = inbox.IDFromPosition, time.Second })
	w.produce(w.events(0, 0, 3, "a")...)
	w.awaitEffects(3)
	w.recreate(w.topic, 1)
	w.awaitStop(r)
	require.ErrorContains(t, r.err, "was recreated")
}

func (w *world) awaitStop(r *running) {
	w.t.Helper()
	select {
	case <-r.done:
	case <-time.After(time.Minute):
		w.t.Fatal("the consumer goes on")
	}
}

func TestConsumer_BlamesOnlyTheTopicWhileItIsMissing(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	r := w.start(func(o *consumer.Options) { o.Topics, o.OnFailure = []string{"later"}, consumer.Hold })
	w.awaitUnready(r, "later")
	time.Sleep(6 * time.Second) // A member that has not joined says so after five.
	require.NotContains(t, w.log.String(), "other members")
	require.NotContains(t, r.Ready().Error(), "joined")
}

func TestConsumer_TypeThatIsRegisteredTwiceMovesNoEvent(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	on := consumer.On("Changed", func(context.Context, *sql.Tx, consumer.Event, int) error { return nil })
	twice := consumer.Types(on, on)
	r := w.start(func(o *consumer.Options) { o.Handler = twice })
	w.awaitStop(r)
	require.ErrorContains(t, r.err, `"Changed" is registered twice`)

	w.produce(w.events(0, 0, 3, "a", "b")...)
	r = w.start(func(o *consumer.Options) {
		o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error { return twice(ctx, tx, e) }
	})
	w.awaitStop(r)
	require.ErrorContains(t, r.err, `"Changed" is registered twice`)
	require.Empty(t, w.read("g.dead"))
	require.LessOrEqual(t, w.committed(w.topic, 0), int64(0))
}
