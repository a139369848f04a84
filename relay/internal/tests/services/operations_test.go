package services

import (
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
	"github.com/postrider/postrider/relay/internal/tests/testport"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// underLoad does something once the consumers are at work on a backlog.
func (w *world) underLoad(do func()) {
	w.t.Helper()
	start := w.count("ledger")
	w.await("a backlog in progress", func() bool {
		booked := w.count("ledger")
		if len(w.expected)-booked < 400 {
			w.load(800)
			return false
		}
		return booked > start+50
	})
	do()
}

func killUnderLoad(w *world) {
	w.setUp()
	var victims []*process
	for range tier.Pick(1, 2) {
		victims = append(victims, w.start(current))
	}
	survivor := w.start(current)
	for _, victim := range victims {
		w.underLoad(func() { victim.end(syscall.SIGKILL) })
		w.expect(survivor.order(w.expected[len(w.expected)-1].id))
		w.settle()
	}
	// A kill may happen to cause no redelivery, so the test makes one.
	w.postrider("events", "replay", w.expected[0].id, "--yes")
	w.settle()
	require.Positive(w.t, survivor.metric("inbox_processed_total", `result="duplicate"`))
}

func rollingDeploy(w *world) {
	w.setUp()
	var old []*process
	for range tier.Pick(1, 3) {
		old = append(old, w.start(current))
	}
	waiting := w.write(w.event("OrderAmended", keyOn(0)), w.event("OrderCreated", keyOn(0)))
	w.write(w.event("OrderViewed", keyOn(1))) // The shop ignores this type.
	w.expect(w.write(w.event("OrderCreated", keyOn(1)))...)
	w.requireWaiting(waiting[0], tier.Pick(3*time.Second, longWait))

	w.expect(waiting...)
	for _, replica := range old {
		w.expect(w.write(w.spread("OrderAmended", 8)...)...)
		w.load(40)
		w.start(next)
		replica.end(syscall.SIGTERM)
	}
	w.settle()
}

// Every partition waits while one member joins, and again while it leaves. So the first member keeps some paused
// partitions, and loses others that it later gets back.
func rebalanceDuringRetry(w *world) {
	w.setUp()
	first := w.start(current, hold)
	failAll := func() []event {
		w.load(20)
		events := w.write(w.failing("error", w.spread("OrderCreated", partitions)...)...)
		w.expect(events...)
		w.load(20)
		return events
	}
	for _, e := range failAll() {
		first.awaitLog("event " + e.id + " failed, attempt 3")
	}
	second := w.start(current, hold)
	second.awaitLog("failed, attempt 2")
	w.heal()
	w.settle()

	events := failAll()
	second.awaitLog("event (" + events[0].id + "|" + events[1].id + "|" + events[2].id + "|" + events[3].id + ") failed")
	second.end(syscall.SIGTERM)
	w.heal()
	w.settle()
}

func databaseRestart(w *world) {
	servers := w.useOwnServer()
	w.setUp()
	w.db.SetMaxIdleConns(0) // The test's own connections must not outlive the server.
	replica := w.start(current)
	w.underLoad(func() { servers("restart") })
	w.settle()

	w.underLoad(func() { servers("kill") })
	during := w.event("OrderCreated", "outage")
	w.produce(during, 0)
	w.throughout(longWait, func() {
		n, _ := w.members()
		require.Positive(w.t, n, "the member has left its group")
	})
	servers("up")
	w.expect(during)
	w.settle()
	w.expect(replica.order("afterwards"))
	w.settle()
}

func lockConflicts(w *world) {
	w.setUp()
	w.start(impatient)
	e := w.write(w.failing("deadlock", w.event("OrderCreated", keyOn(0)))...)[0]
	w.expect(w.write(w.event("OrderCreated", keyOn(1)))...)
	w.requireWaiting(e, 3*shortLimit)
	w.heal()
	w.expect(e)
	w.settle()
}

func missingInbox(w *world) {
	w.setUp()
	// No event needs this table yet, but the fault must show before the first long backlog.
	w.exec("ALTER TABLE inbox_horizon RENAME TO elsewhere")
	replica := w.launch(impatient)
	replica.awaitLog("schema apply")
	replica.awaitServing()
	w.expect(replica.order("early"))
	n, _ := w.members()
	require.Zero(w.t, n)
	require.Zero(w.t, replica.metric("inbox_up"))
	w.exec("ALTER TABLE elsewhere RENAME TO inbox_horizon")
	w.settle()

	w.exec("ALTER TABLE inbox_events RENAME TO elsewhere")
	booked := len(w.expected)
	w.load(1)
	w.throughout(3*shortLimit, func() { require.Equal(w.t, booked, w.count("ledger")) })
	w.exec("ALTER TABLE elsewhere RENAME TO inbox_events")
	w.settle()
}

func shutdown(w *world) {
	w.setUp()
	first := w.start(current)
	w.underLoad(func() { first.end(syscall.SIGTERM) })
	n, _ := w.members()
	require.Zero(w.t, n)
	second := w.start(current)
	w.settle()
	require.Zero(w.t, second.metric("inbox_processed_total", `result="duplicate"`))
}

// The handler has made its change when it hangs, so the shutdown must not commit that.
func hungHandler(w *world) {
	w.setUp()
	stuck := filepath.Join(w.t.TempDir(), "stuck")
	require.NoError(w.t, os.WriteFile(stuck, nil, 0o600))
	replica := w.start(next, "STUCK_FILE="+stuck)
	waiting := w.write(w.event("OrderStuck", keyOn(0)), w.event("OrderCreated", keyOn(0)))
	w.requireWaiting(waiting[0], 0)
	w.expect(w.write(w.event("OrderCreated", keyOn(1)), w.event("OrderCreated", keyOn(2)), w.event("OrderCreated", keyOn(3)))...)
	w.requireWaiting(waiting[0], time.Second)

	replica.end(syscall.SIGTERM)
	n, _ := w.members()
	require.Zero(w.t, n)
	w.requireWaiting(waiting[0], 0)

	require.NoError(w.t, os.Remove(stuck))
	w.start(next, "STUCK_FILE="+stuck)
	w.expect(waiting...)
	w.settle()
}

// The next owner reads the later records of the partition again, and takes them for duplicates.
func hungKey(w *world) {
	w.batched, w.sideBySide = false, true
	w.setUp()
	stuck, keys := filepath.Join(w.t.TempDir(), "stuck"), keysOn(0, 6)
	require.NoError(w.t, os.WriteFile(stuck, nil, 0o600))
	replica := w.start(next, "STUCK_FILE="+stuck)
	waiting := w.write(w.event("OrderStuck", keys[0]), w.event("OrderCreated", keys[0]))
	for i := range 40 {
		w.expect(w.write(w.event("OrderCreated", keys[1+i%5]))...)
	}
	w.requireWaiting(waiting[0], time.Second)

	replica.end(syscall.SIGKILL)
	require.NoError(w.t, os.Remove(stuck))
	w.launch(next)
	w.expect(waiting...)
	w.settle()
}

func kafkaDown(w *world) {
	w.setUp()
	replica := w.launch(current, "KAFKA_BOOTSTRAP_SERVERS="+testport.Reserve(w.t).String())
	replica.awaitServing()
	w.expect(replica.order("first"))
	w.throughout(15*time.Second, func() { require.False(w.t, replica.Exited()) })
	w.expect(replica.order("second"))
	replica.end(syscall.SIGTERM)
	w.start(current)
	w.settle()
}

func abortedRecords(w *world) {
	w.setUp()
	w.start(current)
	client := kafkatest.Client(w.t, w.brokers, kgo.TransactionalID(w.name+"-aborted"))
	require.NoError(w.t, client.BeginTransaction())
	require.NoError(w.t, client.ProduceSync(w.t.Context(), w.record(w.event("OrderCreated", keyOn(0)))).FirstErr())
	require.NoError(w.t, client.EndTransaction(w.t.Context(), kgo.TryAbort))
	w.load(partitions)
	w.settle()
}
