package services

import (
	"fmt"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

func poison(w *world) {
	w.setUp()
	replica := w.start(current)
	key := keyOn(0)
	refused := w.write(w.failing("constraint", w.event("OrderCreated", key))...)[0]
	dead := []string{refused.id + " permanent"}
	for _, payload := range []string{secret + "not JSON", "", "null", `{"order_no":"o","customer":"` + secret + `!","amount":"1"}`} {
		e := w.event("OrderCreated", key)
		e.payload = payload
		dead = append(dead, w.write(e)[0].id+" undecodable")
	}
	for _, id := range []string{"", "nul\x00", "\xff", strings.Repeat("x", 256)} {
		e := w.event("OrderCreated", key)
		e.id = id
		w.produce(e, 0)
		dead = append(dead, id+" no-id")
	}
	// The topic takes this record only because it is compressed.
	untyped := w.event("", key)
	untyped.payload += strings.Repeat(" ", 1_500_000)
	w.produce(untyped, 0)
	dead = append(dead, untyped.id+" undecodable")

	longestID := w.event("OrderCreated", key)
	longestID.id = strings.Repeat("é", 255)
	w.produce(longestID, 0)
	w.expect(longestID)
	w.load(partitions)
	w.settle(dead...)
	w.expect(replica.order("afterwards"))
	w.settle(dead...)

	require.Equal(w.t, len(w.expected), w.count("inbox_events"))
	require.NotContains(w.t, replica.log(), "attempt 2")
	require.Contains(w.t, replica.log(), "event "+refused.id+" is a dead letter")
	original, copied := w.published(untyped), w.find(w.deadLetters(), untyped)
	require.Equal(w.t, original.Key, copied.Key)
	require.Len(w.t, copied.Value, len(original.Value))
	require.Subset(w.t, copied.Headers, original.Headers)
}

// Python's client can read none of this record's headers, so the dead letter has only its position to name it by.
// Java's client replaces the bad bytes, and the event is applied.
func garbledHeaderName(w *world) {
	w.setUp()
	replica := w.start(current)
	client := kafkatest.Client(w.t, w.brokers)
	send := func(headerName string) event {
		e := w.event("OrderCreated", keyOn(0))
		r := w.record(e)
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: headerName, Value: []byte("x")})
		require.NoError(w.t, client.ProduceSync(w.t.Context(), r).FirstErr())
		return e
	}
	garbled := send("caf\xe9")
	if isSpring(w.language) {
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
	replica.awaitLog("event " + refused.id + " holds its partition")
	w.expect(replica.order(keyOn(2)))
	w.requireWaiting(refused, tier.Pick(3*time.Second, beyondRetries))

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
	brief := w.write(w.failing("error", w.event("OrderCreated", keyOn(0)))...)[0]
	w.expect(brief)
	w.load(8)
	replica.awaitLog("event " + brief.id + " failed, attempt 3")
	w.heal()
	w.settle()

	lasting := w.write(w.failing("error", w.event("OrderCreated", keyOn(0)))...)[0]
	behind := w.write(w.event("OrderCreated", keyOn(0)))
	replica.awaitLog("event " + lasting.id + " failed")
	w.expect(replica.order(keyOn(1)))
	w.requireWaiting(lasting, time.Second)
	w.expect(behind...)
	w.settle(lasting.id + " retriable")
	require.Greater(w.t, w.deadLetters()[0].Timestamp.Sub(w.published(lasting).Timestamp), retryLimit-time.Second)
}

func unfinishedHandler(w *world) {
	w.setUp()
	w.start(impatient)
	e := w.write(w.event("OrderRejected", keyOn(0)), w.event("OrderCrashed", keyOn(1)),
		w.event("OrderUndone", keyOn(2)), w.event("OrderMuffled", keyOn(3)))
	dead := []string{e[0].id + " permanent", e[1].id + " retriable", e[2].id + " retriable"}
	if w.dialect == "postgres" { // Only there does a failed statement end the transaction.
		dead = append(dead, e[3].id+" retriable")
	} else {
		w.expect(e[3])
	}
	w.expect(w.write(w.event("OrderRushed", keyOn(0)))...) // Its handler commits early, but then finishes.
	w.load(partitions)
	w.settle(dead...)
	require.Equal(w.t, len(w.expected), w.count("inbox_events"))
}

func unknownType(w *world) {
	w.setUp()
	w.start(impatient)
	key := keyOn(0)
	e := w.write(w.event("OrderRefunded", key), w.event("OrderRefunded", key), w.event("OrderShipped", key))
	w.load(partitions)
	w.settle(e[0].id+" retriable", e[1].id+" retriable", e[2].id+" retriable")
	require.Equal(w.t, len(w.expected), w.count("inbox_events"))
	dead := w.deadLetters()
	for i, waits := range []bool{true, false, true} {
		copied := w.find(dead, e[i])
		require.Contains(w.t, header(copied, "postrider_dead_reason"), e[i].kind)
		require.Equal(w.t, waits, header(copied, "postrider_dead_attempts") != "1", "whether %s was retried", e[i].id)
	}
}

func refusedDeadLetter(w *world) {
	w.setUp()
	kafkatest.CreateTopic(w.t, w.brokers, w.name+".dead", 2, map[string]string{"max.message.bytes": "100"})
	w.start(current)
	e := w.write(w.failing("constraint", w.event("OrderCreated", keyOn(0)))...)[0]
	behind := w.write(w.event("OrderCreated", keyOn(0)))
	w.expect(w.write(w.event("OrderCreated", keyOn(1)))...)
	w.requireWaiting(e, 5*time.Second)

	kafkatest.SetTopicConfig(w.t, w.brokers, w.name+".dead", "max.message.bytes", "100000")
	w.expect(behind...)
	w.settle(e.id + " permanent")
	require.Len(w.t, kafkatest.CommittedRecords(w.t, w.brokers, w.name+".replay"), 2, "the replay topic's partitions")
}
