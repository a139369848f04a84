package services

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
	"github.com/postrider/postrider/relay/internal/tests/testtopic"
)

// severalRounds is long enough for a consumer to save, read and commit its positions.
const severalRounds = 4 * time.Second

// consumerTables has the ledger after the table whose triggers fill it.
var consumerTables = []string{"customer_totals", "ledger", "inbox_events", "inbox_parked", "inbox_watermarks"}

// backUp copies an idle consumer's tables, and returns the function that puts them back. The outbox stands for another service's.
func (w *world) backUp() (restore func()) {
	var statements []string
	for _, table := range consumerTables {
		backup := fmt.Sprint(table, "_", w.written)
		w.exec("CREATE TABLE " + backup + " AS SELECT * FROM " + table)
		statements = append(statements, "DELETE FROM "+table, "INSERT INTO "+table+" SELECT * FROM "+backup)
	}
	return func() { w.atomically(statements...) }
}

func (w *world) atomically(statements ...string) {
	tx, err := w.db.Begin()
	require.NoError(w.t, err)
	for _, statement := range statements {
		_, err := tx.Exec(statement)
		require.NoError(w.t, err, statement)
	}
	require.NoError(w.t, tx.Commit())
}

// catchUp is settle for a group whose offsets do not show what this database has.
func (w *world) catchUp(deadLetters ...string) {
	w.t.Helper()
	w.awaitBooked(len(w.expected))
	w.settle(deadLetters...)
}

// expire has Kafka delete all that the topic holds.
func (w *world) expire() {
	w.awaitPublished()
	ends, err := w.admin.ListEndOffsets(w.t.Context(), w.name)
	require.NoError(w.t, err)
	deleted, err := w.admin.DeleteRecords(w.t.Context(), ends.Offsets())
	require.NoError(w.t, errors.Join(err, deleted.Error()))
}

func restoredDatabase(w *world) {
	w.setUp()
	replica := w.start(current)
	w.load(8)
	w.settle()
	restore := w.backUp()
	w.load(40)
	w.settle()
	replica.end(syscall.SIGTERM)
	restore()
	require.Equal(w.t, 8, w.count("ledger"))
	w.load(8)
	w.start(current)
	w.catchUp()

	restore() // This time the consumer runs, and no new event comes.
	w.catchUp()
	w.load(8)
	w.settle()
}

// The key was repaired twice after the backup.
func lostKey(w *world) {
	w.setUp()
	replica := w.start(next)
	first := w.doom()
	dead := []string{first.id + " permanent"}
	w.settle(dead...)
	restore := w.backUp()
	repair := func(failed event) {
		w.heal()
		w.replayAll()
		w.expect(failed)
		w.catchUp(dead...)
		w.expect(w.write(w.event("ItemUpdated", first.key), w.event("ItemUpdated", first.key))...)
		w.settle(dead...)
	}
	repair(first)
	second := w.write(w.failing("permanent", w.event("ItemUpdated", first.key))...)[0]
	dead = append(dead, second.id+" permanent")
	w.settle(dead...)
	repair(second)
	replica.end(syscall.SIGTERM)
	restore()
	require.Contains(w.t, w.postrider("inbox", "blocked", "--group", w.name), "lost")

	w.start(next)
	w.await("the key's later events to be parked", func() bool { return w.count("inbox_parked") == len(w.expected) })
	require.Contains(w.t, w.release(first.key), "6 records replayed, 0 lost events given up")
	w.requireFreed()
}

func (w *world) release(key string) string {
	return w.postrider("inbox", "release", "--group", w.name, "--key", key, "--reason", "test", "--yes")
}

func (w *world) requireFreed() {
	w.t.Helper()
	w.awaitBooked(len(w.expected))
	w.drain()
	w.requireLedger()
	require.Zero(w.t, w.count("inbox_parked"))
}

// The backup has one discarded event parked, and predates the other. Their handler would now succeed.
func restoredDiscards(w *world) {
	w.setUp()
	replica := w.start(next)
	parked := w.doom()
	behind := w.write(w.event("ItemUpdated", parked.key))[0]
	w.settle(parked.id+" permanent", behind.id+" behind")
	restore := w.backUp()
	unread := w.doom()
	w.drain()
	w.postrider("deadletters", "discard", "--group", w.name, parked.id, unread.id, "--yes")
	w.replayAll()
	w.expect(behind)
	w.expect(w.write(w.event("ItemUpdated", unread.key))...)
	w.requireFreed()
	w.heal()

	replica.end(syscall.SIGTERM)
	restore()
	require.Contains(w.t, w.postrider("inbox", "resume", "--group", w.name, "--yes"), "repeated 2 discards")
	w.start(next)
	require.Contains(w.t, w.release(parked.key), "1 record replayed, 0 lost events given up")
	w.requireFreed()
	require.NotContains(w.t, w.postrider("inbox", "resume", "--group", w.name), "discard")

	w.postrider("deadletters", "trim", "--group", w.name, "--older-than", "0s", "--yes")
	require.Empty(w.t, slices.Concat(w.records(w.name+".dead"), w.records(w.name+".replay")))
	again := w.doom()
	w.drain()
	w.heal()
	w.release(again.key)
	w.expect(again)
	w.requireFreed()
}

// The waiting event keeps the position still, so only the outage shows that later effects may be gone.
func lossyOutage(w *world) {
	w.setUp()
	w.start(next)
	waiting := w.write(w.failing("later", w.alone("ItemUpdated"))...)[0]
	w.requireWaiting(waiting, 0)
	restore := w.backUp()
	w.expect(w.write(w.alone("OrderCreated"), w.alone("OrderCreated"))...)
	w.requireWaiting(waiting, severalRounds)
	restore()
	w.exec("ALTER TABLE inbox_watermarks RENAME TO elsewhere")
	w.throughout(severalRounds, func() { require.Empty(w.t, w.deadLetters()) })
	w.exec("ALTER TABLE elsewhere RENAME TO inbox_watermarks")
	w.requireWaiting(waiting, 0)
	w.heal()
	w.expect(waiting)
	w.settle()
}

func (w *world) otherDatabase() *world {
	other := newWorld(w.t, w.language, w.dialect)
	other.createDatabase()
	other.postrider("schema", "apply")
	other.execFile("testdata/ledger-" + w.dialect + ".sql")
	return other
}

// stagingCopy is another database that has this one's positions, and so may join the group.
func (w *world) stagingCopy() *world {
	other := w.otherDatabase()
	rows, err := w.db.Query("SELECT stream, record_key, version FROM inbox_watermarks")
	require.NoError(w.t, err)
	defer rows.Close()
	for rows.Next() {
		var stream, key, version string
		require.NoError(w.t, rows.Scan(&stream, &key, &version))
		other.exec(fmt.Sprintf("INSERT INTO inbox_watermarks (consumer_group, stream, record_key, version) VALUES ('%s', '%s', '%s', %s)", w.name, stream, key, version))
	}
	require.NoError(w.t, rows.Err())
	return other
}

// The database has no position for the new partition, just as after its tables were emptied.
func newPartition(w *world) {
	w.setUp()
	replica := w.start(current)
	w.load(8)
	w.settle()
	restore := w.backUp()
	replica.end(syscall.SIGTERM)
	testtopic.Grow(w.t, w.admin, w.name, partitions+1)
	client := kafkatest.Client(w.t, w.brokers, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for range 3 {
		e := w.event("OrderCreated", "newcomer")
		r := w.record(e)
		r.Partition = partitions
		require.NoError(w.t, client.ProduceSync(w.t.Context(), r).FirstErr())
		w.expect(e)
	}
	stray := w.start(current, "DATABASE_URL="+w.stagingCopy().serviceURL())
	w.drain()
	stray.end(syscall.SIGTERM)
	replica = w.start(current)
	w.catchUp()

	restore()
	w.catchUp()
	replica.end(syscall.SIGTERM)
	restore()
	w.start(current)
	w.catchUp()
}

func strayMember(w *world) {
	w.setUp()
	w.start(current)
	w.load(8)
	w.settle()

	laptop := w.stagingCopy()
	stray := w.start(current, "DATABASE_URL="+laptop.serviceURL())
	w.await("the stray member to take events", func() bool {
		w.load(partitions)
		w.drain()
		return laptop.count("ledger") > 0
	})
	require.Less(w.t, w.count("ledger"), len(w.expected))
	stray.end(syscall.SIGTERM)
	w.load(8)
	w.catchUp()
}

func gap(w *world) {
	w.setUp()
	replica := w.start(next)
	w.load(partitions)
	w.settle()
	for _, offsetsExpire := range []bool{false, true} {
		replica.end(syscall.SIGTERM)
		lost := w.published(w.write(w.event("OrderCreated", keyOn(0)))[0])
		w.expire()
		if offsetsExpire {
			_, err := w.admin.DeleteGroup(w.t.Context(), w.name)
			require.NoError(w.t, err)
		}
		later := w.write(w.event("OrderCreated", keyOn(0)))[0]
		replica = w.launch(next)
		replica.awaitLog("(?s)postrider inbox backfill --inbox " + w.name + "=URL.*postrider inbox resume --group " + w.name)
		w.expect(w.write(w.event("OrderCreated", keyOn(1)))...)
		w.awaitBooked(len(w.expected))
		w.await("inbox_up to be 0", func() bool { return replica.metric("inbox_up") == 0 })

		var preview struct{ Gaps []map[string]any }
		out, err := w.postriderCommand("inbox", "resume", "--group", w.name, "--dry-run", "-o", "json").Output()
		require.NoError(w.t, errors.Join(err, json.Unmarshal(out, &preview)))
		require.Equal(w.t, []map[string]any{{"topic": w.name, "partition": 0.0, "first_offset": float64(lost.Offset), "last_offset": float64(lost.Offset + 1)}}, preview.Gaps)
		w.throughout(severalRounds/2, w.requireLedger)

		w.postrider("inbox", "resume", "--group", w.name, "--yes")
		w.expect(later)
		w.settle()
		w.await("inbox_up to be 1", func() bool { return replica.metric("inbox_up") == 1 })
	}
}

func quietLife(w *world) {
	w.setUp()
	replica := w.start(current)
	w.load(8)
	w.settle()
	w.expire()
	w.throughout(severalRounds, w.requireLedger)
	w.load(8)
	w.awaitBooked(len(w.expected))
	replica.end(syscall.SIGTERM)
	w.expire()
	w.start(current)

	// A test's fixture empties the tables before the consumer has committed what it applied.
	for range 3 {
		w.load(8)
		w.awaitBooked(len(w.expected))
		w.emptyInbox()
		w.expected = nil
		w.throughout(severalRounds/2, w.requireLedger)
	}
	w.load(8)
	w.settle()
}

func (w *world) resetOffsets(target string) {
	out, err := exec.Command("java", "-XX:TieredStopAtLevel=1", "-cp", filepath.Join(kafkatest.Jars(w.t), "*"), "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
		"--bootstrap-server", w.brokers, "--group", w.name, "--topic", w.name, "--reset-offsets", target, "--execute").CombinedOutput()
	require.NoError(w.t, err, "%s", out)
	require.Contains(w.t, string(out), "NEW-OFFSET")
}

func resetWithKafkasTool(w *world) {
	w.setUp()
	replica := w.start(current)
	w.load(8)
	w.settle()
	replica.end(syscall.SIGTERM)

	again := w.expected[7] // It is its key's last.
	w.exec("DELETE FROM inbox_events WHERE event_id = '" + again.id + "'")
	w.resetOffsets("--to-earliest")
	replica = w.start(current)
	w.expect(again)
	w.settle()
	replica.end(syscall.SIGTERM)

	w.write(w.spread("OrderCreated", 8)...)
	w.awaitPublished()
	w.resetOffsets("--to-latest")
	for range 2 { // The skip must also outlast its unmarked offsets.
		replica = w.start(current)
		w.load(1)
		w.settle()
		replica.end(syscall.SIGTERM)
	}
}

// Compaction removes records that the stopped group has not read, including the one at its offset.
func compactedTopic(w *world) {
	w.create()
	for key, value := range map[string]string{"cleanup.policy": "compact", "segment.ms": "100", "min.cleanable.dirty.ratio": "0"} {
		kafkatest.SetTopicConfig(w.t, w.brokers, w.name, key, value)
	}
	replica := w.start(current)
	first := w.event("OrderCreated", keyOn(0))
	w.produce(first, 0)
	w.expect(first)
	w.settle()
	replica.end(syscall.SIGTERM)

	var last event
	for range 3 {
		last = w.event("OrderCreated", keyOn(0))
		w.produce(last, 0)
	}
	w.expect(last)
	w.await("the compaction", func() bool {
		w.produce(w.event("OrderViewed", keysOn(0, 2)[1]), 0)
		return len(slices.DeleteFunc(w.records(w.name), func(r *kgo.Record) bool { return string(r.Key) != last.key })) == 1
	})
	w.start(current)
	w.settle()
}

func recreatedTopic(w *world) {
	w.create()
	replica := w.start(next)
	send := func(n int) {
		for range n {
			e := w.alone("OrderCreated")
			w.produce(e, 0)
			w.expect(e)
		}
	}
	recreate := func() {
		_, err := w.admin.DeleteTopic(w.t.Context(), w.name)
		require.NoError(w.t, err)
		kafkatest.CreateTopic(w.t, w.brokers, w.name, partitions, nil)
	}
	send(3)
	w.settle()
	recreate()
	send(6)
	w.catchUp()

	replica.end(syscall.SIGTERM)
	recreate()
	send(2)
	w.start(current)
	w.catchUp()
}

// That release keeps no positions, so the rows are stale after its turn, and the records that they point to have expired.
func rollbackAndUpgrade(w *world) {
	w.setUp()
	upgraded := w.start(current)
	w.load(8)
	w.settle()
	var old *process
	w.underLoad(func() { old = w.startRelease(lastWithoutPositions) })
	w.underLoad(func() { upgraded.end(syscall.SIGTERM) })
	w.load(8)
	w.settle()
	old.end(syscall.SIGTERM)
	w.expire()
	w.start(current)
	w.load(8)
	w.settle()
}

// The frozen replica's open transactions keep their inbox rows locked.
func frozenReplica(w *world) {
	w.setUp()
	stuck := filepath.Join(w.t.TempDir(), "stuck")
	require.NoError(w.t, os.WriteFile(stuck, nil, 0o600))
	frozen := w.start(next, "STUCK_FILE="+stuck)
	var held []event
	for _, key := range slices.Concat(keysOn(0, 4), keysOn(1, 4)) {
		held = append(held, w.write(w.event("OrderStuck", key))...)
	}
	w.requireWaiting(held[0], time.Second)
	require.NoError(w.t, frozen.Cmd.Process.Signal(syscall.SIGSTOP))
	w.launch(next)

	var others []event
	for partition := range partitions {
		others = append(others, w.event("OrderCreated", keysOn(partition, 5)[4]))
	}
	w.write(others...)
	for _, e := range others {
		w.await(e.id, func() bool { return w.count("inbox_events WHERE event_id = '"+e.id+"'") == 1 })
	}
	require.Zero(w.t, w.count("inbox_events WHERE event_id = '"+held[0].id+"'"))
	frozen.end(syscall.SIGKILL)
	w.expect(slices.Concat(held, others)...)
	w.settle()
}
