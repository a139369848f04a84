package services

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
	"github.com/postrider/postrider/relay/internal/tests/testtopic"
)

func (w *world) replayAll() string {
	return w.postrider("deadletters", "replay", "--group", w.name, "--all", "--yes")
}

// requireHeaders compares a dead letter's own headers with the file of cases, from which the last is left out unless it applies.
func (w *world) requireHeaders(r *kgo.Record, skipped bool) {
	var cases struct {
		Headers []string `json:"dead_letter_headers"`
	}
	text, err := os.ReadFile(checkout + "/sdk/failure-cases.json")
	require.NoError(w.t, err)
	require.NoError(w.t, json.Unmarshal(text, &cases))
	var names []string
	for _, h := range r.Headers {
		if strings.HasPrefix(h.Key, "postrider_") {
			names = append(names, h.Key)
		}
	}
	require.Equal(w.t, slices.DeleteFunc(cases.Headers, func(name string) bool { return !skipped && strings.HasSuffix(name, "skipped") }), names)
}

func parkedKey(w *world) {
	w.setUp()
	first := w.start(next)
	// This event keeps the offset back, so the next member reads all of the others again.
	waiting := w.write(w.failing("later", w.alone("ItemCreated"))...)[0]
	applied := w.alone("ItemCreated")
	e := w.write(applied, w.failing("permanent", w.event("ItemUpdated", applied.key))[0], w.event("ItemUpdated", applied.key))
	w.expect(applied)
	w.await("two parked events", func() bool { return w.count("inbox_parked") == 2 })
	first.end(syscall.SIGKILL)
	w.heal()

	w.launch(next)
	e = append(e, w.write(w.event("ItemDeleted", applied.key))...)
	w.expect(waiting)
	w.load(partitions)
	dead := []string{e[1].id + " permanent", e[2].id + " behind", e[3].id + " behind"}
	w.settle(dead...)
	for _, r := range w.deadLetters() {
		w.requireHeaders(r, false)
	}
	require.Regexp(w.t, e[1].id+" +dead +2 .*no such item", w.postrider("inbox", "blocked", "--group", w.name))

	w.postrider("deadletters", "discard", "--group", w.name, e[1].id, "--yes")
	w.settle(dead...)
	require.NotContains(w.t, w.replayAll(), "may already have been applied")
	w.expect(e[2:]...)
	w.expect(w.write(w.event("ItemCreated", applied.key))...)
	w.settle(dead...)
	require.Zero(w.t, w.count("inbox_parked"))
}

func busyKey(w *world) {
	w.setUp()
	w.start(next)
	e := w.doom()
	w.expect(e)
	traffic := func() { w.expect(w.write(w.event("ItemUpdated", e.key), w.event("ItemUpdated", e.key))...) }
	w.await("a queue behind the dead letter", func() bool {
		traffic()
		return w.count("inbox_parked") > 50
	})
	w.heal()
	replay := w.run(w.postriderCommand("inbox", "release", "--group", w.name, "--key", e.key, "--reason", "fixed", "--yes"))
	replay.signaled = true
	w.await("the key to be free", func() bool {
		traffic()
		return replay.Exited() && w.count("inbox_parked") == 0
	})
	w.throughout(time.Second, traffic)
	w.drain()
	w.requireLedger()
}

func lostDeadLetter(w *world) {
	w.setUp()
	w.start(next)
	for _, byCommand := range []bool{true, false} {
		lost := w.doom()
		behind := w.write(w.event("ItemUpdated", lost.key))[0]
		w.drain()
		record := w.find(w.deadLetters(), lost)
		kafkatest.DeleteRecords(w.t, w.brokers, record.Topic, record.Partition, record.Offset+1)
		if byCommand {
			w.expire()
			w.postrider("inbox", "release", "--group", w.name, "--key", lost.key, "--reason", "deleted", "--yes")
		} else { // A console that cannot reach the inbox's database asks the consumer with this record.
			request := &kgo.Record{Topic: w.name + ".replay", Key: []byte(lost.key)}
			for name, value := range map[string]string{"dead_group": w.name, "dead_topic": w.name, "dead_partition": "0",
				"dead_offset": fmt.Sprint(w.published(behind).Offset), "dead_event_id": "release-1", "replay_release": "1", "replay_discard": "1"} {
				request.Headers = append(request.Headers, kgo.RecordHeader{Key: "postrider_" + name, Value: []byte(value)})
			}
			require.NoError(w.t, kafkatest.Client(w.t, w.brokers).ProduceSync(w.t.Context(), request).FirstErr())
			w.drain()
			w.replayAll()
		}
		w.expect(behind)
		w.expect(w.write(w.event("ItemUpdated", lost.key))...)
		w.drain()
		w.requireLedger()
		require.Zero(w.t, w.count("inbox_parked"))
	}
}

func recoveredEvent(w *world) {
	w.setUp()
	w.start(next)
	lost := w.doom()
	behind := w.write(w.event("ItemUpdated", lost.key))[0]
	w.drain()
	record := w.find(w.deadLetters(), lost)
	kafkatest.DeleteRecords(w.t, w.brokers, record.Topic, record.Partition, record.Offset+1)
	w.heal()
	require.Contains(w.t, w.release(lost.key), "2 records replayed, 0 lost events given up")
	w.expect(lost, behind)
	w.requireFreed()
}

// With two members, the key's new partition can belong to one that has never seen it fail.
func growingTopic(w *world) {
	w.setUp()
	w.start(next)
	w.start(next)
	var keys, dead []string
	var parked []event
	for _, key := range keysOn(0, 30)[1:] { // The first is in use.
		if moved := partitionOf(key, partitions+1); moved != 0 && moved != partitions {
			e := w.write(w.failing("permanent", w.event("ItemCreated", key))...)[0]
			keys, dead, parked = append(keys, key), append(dead, e.id+" permanent"), append(parked, e)
		}
	}
	w.load(partitions)
	w.settle(dead...)
	w.throughout(6*time.Second, w.requireLedger) // Members reload the parked keys every five seconds.
	testtopic.Grow(w.t, w.admin, w.name, partitions+1)
	client := kafkatest.Client(w.t, w.brokers, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for _, key := range keys {
		e := w.event("ItemDeleted", key)
		r := w.record(e)
		r.Partition = int32(partitionOf(key, partitions+1))
		require.NoError(w.t, client.ProduceSync(w.t.Context(), r).FirstErr())
		dead, parked = append(dead, fmt.Sprint(e.id, " behind")), append(parked, e)
	}
	w.settle(dead...)
	w.heal()
	w.replayAll()
	w.expect(parked...)
	w.settle(dead...)
}

func skipped(w *world) {
	w.setUp()
	w.start(next, "ON_FAILURE=skip")
	e := w.doom()
	w.expect(w.write(w.event("ItemUpdated", e.key))...)
	w.settle(e.id + " permanent")
	w.requireHeaders(w.deadLetters()[0], true)
	require.NotContains(w.t, w.postrider("inbox", "blocked", "--group", w.name), e.id)
	w.heal()
	require.Contains(w.t, w.replayAll(), "may already have been applied")
	w.expect(e)
	w.settle(e.id + " permanent")
	require.Zero(w.t, w.count("inbox_parked"))
}
