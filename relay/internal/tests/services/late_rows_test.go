package services

import (
	"fmt"
	"syscall"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// A failover can come between a dead letter and its parked row. On the new server, that row must not precede those of its
// key's earlier events.

// keyAfterSnapshot returns a key's first two events, of which the second fails permanently. The first asks for a retry,
// but only once the server has failed over.
func (w *world) keyAfterSnapshot() (first, second event, failOver func()) {
	server := newChainServer(w, w, w.dialect == "postgres")
	w.create()
	w.start(next)
	w.await("the positions", func() bool { return w.count("inbox_watermarks") > partitions })
	first = w.failing("later", w.alone("ItemUpdated"))[0]
	second = w.failing("permanent", w.event("ItemUpdated", first.key))[0]
	server.snapshot()
	w.exec(fmt.Sprint("DELETE FROM faults WHERE amount = ", first.amount))
	w.produce(first, 0)
	w.awaitBooked(1)
	return first, second, func() { server.replace(true, true) }
}

// recoverInOrder first outlasts the longest pause before a letter or a row is tried again.
func (w *world) recoverInOrder(first, second event) {
	w.throughout(3*severalRounds, func() { require.Zero(w.t, w.count("inbox_parked WHERE consumer_group <> ''")) })
	w.exec(fmt.Sprint("DELETE FROM faults WHERE amount = ", first.amount))
	w.expect(first)
	w.awaitBooked(1)
	w.drain()
	w.requireLedger()
	w.heal()
	w.replayAll()
	w.expect(second)
	w.drain()
	w.requireLedger()
	require.Zero(w.t, w.count("inbox_parked"))
}

func failoverBeforeARow(w *world) {
	first, second, failOver := w.keyAfterSnapshot()
	blocker, err := w.db.Begin()
	require.NoError(w.t, err)
	defer func() { _ = blocker.Rollback() }() // Its server is gone.
	_, err = blocker.Exec(fmt.Sprintf("INSERT INTO inbox_parked (consumer_group, event_id, topic, kafka_partition, kafka_offset) "+
		"VALUES ('%s', '%s', '', 0, 0)", w.name, second.id))
	require.NoError(w.t, err)
	w.produce(second, 0)
	w.await("the dead letter", func() bool { return len(w.deadLetters()) > 0 })
	failOver()
	w.recoverInOrder(first, second)
}

// The replay's letter is refused until the consumer has gone back.
func failoverBeforeAReplaysRow(w *world) {
	first, second, failOver := w.keyAfterSnapshot()
	w.produce(second, 0)
	w.await("the parked row", func() bool { return w.count("inbox_parked WHERE consumer_group <> ''") == 1 })
	require.NoError(w.t, w.processes[0].Signal(syscall.SIGSTOP))
	w.replayAll()
	kafkatest.SetTopicConfig(w.t, w.brokers, w.name+".dead", "max.message.bytes", "100")
	require.NoError(w.t, w.processes[0].Signal(syscall.SIGCONT))
	w.processes[0].awaitLog("cannot forward|did not take it|cannot write")
	failOver()
	w.throughout(severalRounds, func() {})
	kafkatest.SetTopicConfig(w.t, w.brokers, w.name+".dead", "max.message.bytes", "100000")
	w.recoverInOrder(first, second)
}
