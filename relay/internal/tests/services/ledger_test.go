package services

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// Triggers book every change of customer_totals in a ledger. Each event has an amount of its own, so the ledger shows which
// events took effect, how often and in which order, whatever the inbox and the logs say.

// secret begins every customer's name, and appears only in payloads.
const secret = "hush-"

type event struct {
	id, kind, key, payload string
	amount                 int
}

// event makes an event without writing it. Each key has its own customer.
func (w *world) event(kind, key string) event {
	w.written++
	return event{id: fmt.Sprintf("e%05d", w.written), kind: kind, key: key, amount: w.written,
		payload: fmt.Sprintf(`{"order_no":%q,"customer":%q,"amount":"%d"}`, key, secret+key, w.written)}
}

// keysOn returns n keys that the relay sends to a partition.
func keysOn(partition, n int) (keys []string) {
	for i := 0; len(keys) < n; i++ {
		if key := fmt.Sprint("k", i); partitionOf(key, partitions) == partition {
			keys = append(keys, key)
		}
	}
	return keys
}

func keyOn(partition int) string { return keysOn(partition, 1)[0] }

func partitionOf(key string, count int) int {
	return kgo.StickyKeyPartitioner(nil).ForTopic("").Partition(&kgo.Record{Key: []byte(key)}, count)
}

// alone makes an event in the first partition, with a key that no other event has so far.
func (w *world) alone(kind string) event { return w.event(kind, keysOn(0, w.written+2)[w.written+1]) }

// doom writes an event with a key of its own, which the variant next fails permanently until heal is called.
func (w *world) doom() event { return w.write(w.failing("permanent", w.alone("ItemUpdated"))...)[0] }

// spread makes n events of a type, for one partition after the other.
func (w *world) spread(kind string, n int) (events []event) {
	for i := range n {
		events = append(events, w.event(kind, keyOn(i%partitions)))
	}
	return events
}

// write inserts events into the outbox, and returns them.
func (w *world) write(events ...event) []event {
	w.t.Helper()
	var rows []string
	for _, e := range events {
		rows = append(rows, fmt.Sprintf("('%s', 'Order', '%s', '%s', NULLIF('%s', %s))", e.id, e.key, e.kind, e.payload,
			map[bool]string{true: "''::bytea", false: "''"}[w.dialect == "postgres"]))
	}
	for part := range slices.Chunk(rows, 500) {
		w.exec("INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload) VALUES " + strings.Join(part, ", "))
	}
	return events
}

// record is the event as another producer might send it, with headers that are not text.
func (w *world) record(e event) *kgo.Record {
	return &kgo.Record{Topic: w.name, Key: []byte(e.key), Value: []byte(e.payload), Headers: []kgo.RecordHeader{
		{Key: "event_id", Value: []byte(e.id)}, {Key: "event_type", Value: []byte(e.kind)}, {Key: "span", Value: []byte{0xff}}, {Key: "null"},
	}}
}

// produce sends an event of some age to the topic, without the outbox.
func (w *world) produce(e event, age time.Duration) {
	w.t.Helper()
	r := w.record(e)
	r.Timestamp = time.Now().Add(-age)
	client := kafkatest.Client(w.t, w.brokers, kgo.ProducerBatchMaxBytes(2<<20))
	require.NoError(w.t, client.ProduceSync(w.t.Context(), r).FirstErr())
}

// failing makes the ledger refuse the events until heal is called, with a "constraint", a "deadlock" or another "error".
// The handlers of the Item types also know "permanent", and "later" for RetryAfter.
func (w *world) failing(fault string, events ...event) []event {
	for _, e := range events {
		w.exec(fmt.Sprintf("INSERT INTO faults VALUES (%d, '%s')", e.amount, fault))
	}
	return events
}

func (w *world) heal() { w.exec("DELETE FROM faults") }

// expect adds events to those that must take effect, in this order for each key.
func (w *world) expect(events ...event) { w.expected = append(w.expected, events...) }

// load writes n good events.
func (w *world) load(n int) { w.expect(w.write(w.spread("OrderCreated", n)...)...) }

func (w *world) awaitBooked(n int) {
	w.t.Helper()
	w.await(fmt.Sprint(n, " entries in the ledger"), func() bool { return w.count("ledger") >= n })
}

// requireLedger holds that exactly the expected events have taken effect.
func (w *world) requireLedger() {
	w.t.Helper()
	want, got := map[string][]int{}, map[string][]int{}
	for _, e := range w.expected {
		want[secret+e.key] = append(want[secret+e.key], e.amount)
	}
	rows, err := w.db.Query("SELECT customer, amount FROM ledger ORDER BY seq")
	require.NoError(w.t, err)
	defer rows.Close()
	for rows.Next() {
		var customer string
		var amount int
		require.NoError(w.t, rows.Scan(&customer, &amount))
		got[customer] = append(got[customer], amount)
	}
	require.NoError(w.t, rows.Err())
	require.Equal(w.t, want, got, "the ledger")
}

// settle drains the topics, and then checks the ledger and the dead letters, each given as "ID CLASS".
func (w *world) settle(deadLetters ...string) {
	w.t.Helper()
	w.drain()
	w.requireLedger()
	var got []string
	for _, r := range w.deadLetters() {
		got = append(got, header(r, "event_id")+" "+strings.Replace(header(r, "postrider_dead_class"), "panic", "retriable", 1)) // Only Go has panics.
	}
	require.ElementsMatch(w.t, deadLetters, got, "the dead letters")
}

// requireWaiting holds that for some time an event is neither applied nor given up, while the expected ones are applied.
func (w *world) requireWaiting(e event, d time.Duration) {
	w.t.Helper()
	w.awaitBooked(len(w.expected))
	record := w.published(e)
	// The console and doctor find a waiting event by the group's offset, also if it is its partition's first.
	w.await("an offset at "+e.id, func() bool {
		offsets, err := w.admin.FetchOffsets(w.t.Context(), w.name)
		require.NoError(w.t, err)
		offset, found := offsets.Lookup(record.Topic, record.Partition)
		return found && offset.At >= 0
	})
	w.throughout(d, func() { require.False(w.t, w.committed(record), "the offset has passed %s", e.id) })
	w.requireLedger()
	require.Zero(w.t, w.count("inbox_events WHERE event_id = '"+e.id+"'"))
	require.Empty(w.t, w.deadLetters())
}

// published returns the event's first record.
func (w *world) published(e event) *kgo.Record {
	w.t.Helper()
	w.awaitPublished()
	return w.find(w.records(w.name), e)
}

func (w *world) find(records []*kgo.Record, e event) *kgo.Record {
	w.t.Helper()
	i := slices.IndexFunc(records, func(r *kgo.Record) bool { return header(r, "event_id") == e.id })
	require.GreaterOrEqual(w.t, i, 0, "no record of %s", e.id)
	return records[i]
}
