package services

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

func poison(w *world) {
	w.setUp()
	replica := w.start(next)
	refused := w.doom()
	dead := []string{refused.id + " permanent"}
	for _, payload := range []string{secret + "not JSON", "", "null", `{"order_no":"o","customer":"` + secret + `!","amount":"1"}`} {
		e := w.alone("OrderCreated")
		e.payload = payload
		dead = append(dead, w.write(e)[0].id+" undecodable")
	}
	for _, id := range []string{"", "nul\x00", "\xff", strings.Repeat("x", 256)} {
		e := w.alone("OrderCreated")
		e.id = id
		w.produce(e, 0)
		dead = append(dead, id+" no-id")
	}
	// The topic takes this record only because it is compressed.
	untyped := w.alone("")
	untyped.payload += strings.Repeat(" ", 1_500_000)
	w.produce(untyped, 0)
	dead = append(dead, untyped.id+" undecodable")

	longestID := w.alone("OrderCreated")
	longestID.id = strings.Repeat("é", 255)
	w.produce(longestID, 0)
	w.expect(longestID)
	w.load(partitions)
	w.settle(dead...)
	w.expect(replica.order("afterwards"))
	w.settle(dead...)

	require.Equal(w.t, len(w.expected), w.count("inbox_events"))
	require.NotContains(w.t, replica.log(), "attempt 2")
	require.Regexp(w.t, "event "+refused.id+" is a dead letter|event is dead.*event_id="+refused.id, replica.log())
	w.await("a call for each dead letter", func() bool { return strings.Count(replica.log(), "the service was told") == len(dead) })
	require.EqualValues(w.t, len(dead), replica.metric("inbox_dead_letter_total"))
	original, copied := w.published(untyped), w.find(w.deadLetters(), untyped)
	require.Equal(w.t, original.Key, copied.Key)
	require.Len(w.t, copied.Value, len(original.Value))
	require.Subset(w.t, copied.Headers, original.Headers)
}

// Python's client can read none of this record's headers, so the dead letter has only its position to name it by.
// The other clients can, and the event is applied.
func garbledHeaderName(w *world) {
	w.setUp()
	replica := w.start(current)
	client := kafkatest.Client(w.t, w.brokers)
	send := func(headerName string) event {
		e := w.alone("OrderCreated")
		r := w.record(e)
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: headerName, Value: []byte("x")})
		require.NoError(w.t, client.ProduceSync(w.t.Context(), r).FirstErr())
		return e
	}
	garbled := send("caf\xe9")
	if w.language == "go" || isSpring(w.language) {
		w.expect(garbled, send("café"))
		w.settle()
		return
	}
	w.expect(send("café"))
	w.settle(" undecodable")
	copied := w.deadLetters()[0]
	require.Equal(w.t, garbled.payload, string(copied.Value))
	require.Equal(w.t, "0", header(copied, "postrider_dead_offset"))
	require.NotContains(w.t, replica.log(), "restarts")
}

func poisonHeld(w *world) {
	w.setUp()
	replica := w.start(current, hold)
	refused := w.write(w.failing("constraint", w.event("OrderCreated", keyOn(0)))...)[0]
	garbled := w.event("OrderCreated", keyOn(1))
	garbled.payload = "not JSON"
	w.write(garbled)
	behind := w.write(w.spread("OrderCreated", 2)...)
	replica.awaitLog("event " + refused.id + " failed, attempt 2")
	w.expect(replica.order(keyOn(2)))
	w.requireWaiting(refused, tier.Pick(3*time.Second, longWait))

	// The guides say to skip a held event in this way.
	w.exec(fmt.Sprintf("INSERT INTO inbox_events (consumer_group, event_id) VALUES ('%s', '%s')", w.name, garbled.id))
	w.heal()
	w.expect(refused)
	w.expect(behind...)
	w.settle()
}

func failingHandler(w *world) {
	w.setUp()
	replica := w.start(current)
	failing := w.write(w.failing("error", w.alone("OrderCreated"))...)[0]
	behind := w.write(w.event("OrderCreated", failing.key))
	w.load(8)
	replica.awaitLog("event " + failing.id + " failed, attempt 3")
	w.requireWaiting(failing, longWait)
	require.Regexp(w.t, failing.id+" +waiting +1 .*(handler|retriable|error)", w.postrider("inbox", "blocked", "--group", w.name))
	w.await("the gauge", func() bool { return replica.metric("inbox_blocked_keys") == 1 })
	w.heal()
	w.expect(failing)
	w.expect(behind...)
	w.settle()
}

func retryAfter(w *world) {
	w.setUp()
	w.start(impatient)
	e := w.write(w.failing("later", w.alone("ItemCreated"))...)[0]
	behind := w.write(w.event("ItemDeleted", e.key))
	w.load(8)
	w.requireWaiting(e, 3*shortLimit)
	w.await("a report", func() bool {
		return strings.Contains(w.postrider("inbox", "blocked", "--group", w.name, "-o", "json"), "retry-after")
	})
	w.heal()
	w.expect(e)
	w.expect(behind...)
	w.settle()
}

// Both errors quote the customer. Each process's log is checked when the test ends.
func reducedErrors(w *world) {
	w.setUp()
	w.start(impatient)
	e := w.write(w.failing("constraint", w.alone("OrderCreated"))[0], w.failing("error", w.alone("OrderCreated"))[0])
	w.settle(e[0].id+" retriable", e[1].id+" retriable")
	dead := w.deadLetters()
	for _, r := range dead {
		require.NotContains(w.t, header(r, "postrider_dead_reason"), secret)
		require.NotEqual(w.t, "1", header(r, "postrider_dead_attempts"))
	}
	if want := map[string]string{"postgres": "SQLSTATE 23514", "mysql": "MySQL 3819"}[w.dialect]; want != "" {
		require.Contains(w.t, header(w.find(dead, e[0]), "postrider_dead_reason"), want+", constraint no_fault")
	}
}

func lostConnections(w *world) {
	w.setUp()
	w.start(impatient, "STUCK_SQL="+map[string]string{"postgres": "SELECT pg_terminate_backend(pg_backend_pid())", "mysql": "KILL connection_id()"}[w.dialect])
	e := w.write(w.alone("OrderStuck"))[0]
	w.load(8)
	w.settle(e.id + " retriable")
}

// TRUNCATE commits the inbox row and the handler's first change. Nothing shows whether the handler had more to do.
func killAfterImplicitCommit(w *world) {
	w.setUp()
	first := w.start(next, "STUCK_SQL=TRUNCATE items", "STUCK_FILE="+w.t.TempDir())
	e := w.write(w.alone("OrderStuck"))[0]
	w.awaitBooked(1)
	first.end(syscall.SIGKILL)
	w.launch(next)
	w.expect(e)
	w.settle(e.id + " permanent")
	require.Contains(w.t, header(w.deadLetters()[0], "postrider_dead_reason"), "partly applied")
}

func deadLetterTopic(w *world) {
	w.setUp()
	w.start(next)
	requireKept := func(e event) {
		w.load(partitions)
		w.settle(e.id + " permanent")
		configs, err := w.admin.DescribeTopicConfigs(w.t.Context(), w.name+".dead")
		require.NoError(w.t, err)
		i := slices.IndexFunc(configs[0].Configs, func(c kadm.Config) bool { return c.Key == "retention.ms" })
		require.Equal(w.t, "-1", configs[0].Configs[i].MaybeValue())
	}
	requireKept(w.doom())
	_, err := w.admin.DeleteTopic(w.t.Context(), w.name+".dead")
	require.NoError(w.t, err)
	requireKept(w.doom())
}

func unfinishedHandler(w *world) {
	w.setUp()
	w.start(impatient)
	e := w.write(w.alone("OrderRejected"), w.alone("OrderCrashed"), w.alone("OrderUndone"), w.alone("OrderMuffled"))
	undone := " retriable"
	if w.language == "go" { // After a ROLLBACK, the statements of database/sql commit by themselves, so a retry would not be safe.
		undone = " permanent"
	}
	dead := []string{e[0].id + " permanent", e[1].id + " retriable", e[2].id + undone}
	if w.dialect == "postgres" { // Only there does a failed statement end the transaction.
		dead = append(dead, e[3].id+" retriable")
	} else {
		w.expect(e[3])
	}
	if w.batched && w.dialect == "mysql" { // There, a handler must not commit a batch that others have failed.
		w.settle(dead...)
	}
	w.expect(w.write(w.event("OrderRushed", keyOn(0)))...) // Its handler commits early, but then finishes.
	w.load(partitions)
	w.settle(dead...)
	require.Equal(w.t, len(w.expected), w.count("inbox_events"))
}

func unknownType(w *world) {
	w.setUp()
	w.start(impatient)
	e := w.write(w.alone("OrderRefunded"), w.alone("OrderShipped"))
	w.load(partitions)
	w.settle(e[0].id+" retriable", e[1].id+" retriable")
	require.Equal(w.t, len(w.expected), w.count("inbox_events"))
	for _, e := range e {
		copied := w.find(w.deadLetters(), e)
		require.Contains(w.t, header(copied, "postrider_dead_reason"), e.kind)
		require.NotEqual(w.t, "1", header(copied, "postrider_dead_attempts"))
	}
}

func refusedDeadLetter(w *world) {
	w.setUp()
	kafkatest.CreateTopic(w.t, w.brokers, w.name+".dead", 2, map[string]string{"max.message.bytes": "100"})
	w.start(next)
	e := w.doom()
	behind := w.write(w.event("OrderCreated", e.key))[0]
	w.load(partitions)
	w.requireWaiting(e, 5*time.Second)

	kafkatest.SetTopicConfig(w.t, w.brokers, w.name+".dead", "max.message.bytes", "100000")
	w.settle(e.id+" permanent", behind.id+" behind")
	w.heal()
	w.replayAll()
	w.expect(e, behind)
	w.settle(e.id+" permanent", behind.id+" behind")
	require.Len(w.t, kafkatest.CommittedRecords(w.t, w.brokers, w.name+".replay"), 2, "the replay topic's partitions")
}
