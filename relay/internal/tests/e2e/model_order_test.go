package e2e

import (
	"bytes"
	"cmp"
	"fmt"
	"hash/crc32"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

func TestModel_KeyOrderHoldsThroughLateCommitsSchedulesAndGrowth(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for _, server := range []string{onPostgres, onMySQL, onMariaDB} {
		t.Run(server, func(t *testing.T) {
			t.Parallel()
			m := newModelRun(t, server, modelTables[0], uint64(crc32.ChecksumIEEE([]byte(server))))
			operations := []func(){m.commitLate, m.commitLate, m.schedule, m.schedule, m.addPartitions, m.poison, m.retry, m.replay, m.restart}
			m.random.Shuffle(len(operations), reflect.Swapper(operations))
			m.write()
			m.drain(false)
			for _, operation := range append(operations, func() { m.applyMode(modelLogOnly) }, m.schedule, m.addPartitions, m.write) {
				operation()
			}
			m.drain(false)
		})
	}
}

// orderEvent is an event of the model as the Go writer takes it.
func (m *modelRun) orderEvent(key string, notBefore time.Time) (*modelEvent, outbox.Event) {
	e := m.model.write(key, false)
	m.names[e.String()] = e.String()
	m.step("write %s to %s", e, key)
	return e, outbox.Event{ID: e.String(), AggregateType: "Order", AggregateID: key, Type: "Changed", Payload: []byte("{}"), NotBefore: notBefore}
}

// begin writes events, and returns what commits them.
func (m *modelRun) begin(events ...outbox.Event) (commit func()) {
	tx, err := m.db.Begin()
	require.NoError(m.t, err)
	require.NoError(m.t, outbox.New(outbox.Dialect(m.server), outbox.Options{}).Write(m.t.Context(), tx, events...))
	return func() { require.NoError(m.t, tx.Commit()) }
}

// commitLate keeps a transaction open while a running relay steps over thousands of scheduled rows with higher ids.
func (m *modelRun) commitLate() {
	key := fmt.Sprint("late", m.model.written)
	_, first := m.orderEvent(key, time.Time{})
	commit := m.begin(first)
	var bulk []outbox.Event
	for n := range 25_000 {
		bulk = append(bulk, outbox.Event{AggregateType: "Bulk", AggregateID: fmt.Sprint(n), Type: "Reminder", NotBefore: time.Now().Add(time.Hour)})
	}
	m.begin(bulk...)()
	relay := m.start("run")
	isSent := func(e outbox.Event) func() bool {
		return func() bool { return m.count("status = 'SENT' AND event_id = '"+e.ID+"'") == 1 }
	}
	_, beyond := m.orderEvent(key+"-beyond", time.Time{})
	m.begin(beyond)()
	m.await("the event behind the scheduled ones", isSent(beyond))
	_, second := m.orderEvent(key, time.Time{})
	commit()
	m.begin(second)()
	m.await("the key's second event", isSent(second))
	require.Zero(m.t, relay.stop())
	m.exec("DELETE FROM outbox_events WHERE aggregate_type = 'Bulk'")
	m.drain(false)
}

// schedule writes a new key's events in the reverse of their order, and lets them come due while no relay runs.
func (m *modelRun) schedule() {
	m.drain(false)
	key, now := fmt.Sprint("due", m.model.written), time.Now()
	var written []*modelEvent
	var events []outbox.Event
	for _, due := range []time.Time{now.Add(7 * time.Second), now.Add(6 * time.Second), {}} {
		e, event := m.orderEvent(key, due)
		written, events = append(written, e), append(events, event)
	}
	m.begin(events...)()
	time.Sleep(time.Until(now.Add(7 * time.Second)))
	for _, e := range slices.Backward(written) {
		m.model.send(e)
	}
	m.drain(false)
}

func (m *modelRun) addPartitions() {
	m.step("add partitions")
	added, err := m.admin.CreatePartitions(m.t.Context(), 1+m.random.IntN(3), m.name)
	require.NoError(m.t, err)
	require.NoError(m.t, added.Error())
}

// byPartitionMove orders the records of a key that has moved by when they were sent, and all others by their offsets.
func byPartitionMove(a, b *kgo.Record) int {
	if byKey := bytes.Compare(a.Key, b.Key); byKey != 0 || a.Partition == b.Partition {
		return cmp.Or(byKey, cmp.Compare(a.Offset, b.Offset))
	}
	return a.Timestamp.Compare(b.Timestamp)
}
