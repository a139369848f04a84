package services

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
	"github.com/postrider/postrider/relay/internal/tests/testdb"
)

func (w *world) emptyInbox() {
	var statements []string
	for _, table := range consumerTables {
		statements = append(statements, "DELETE FROM "+table)
	}
	w.atomically(statements...)
}

// newDatabase pastes each of the two commands that the consumer prints.
func newDatabase(w *world) {
	w.setUp()
	replica := w.start(next)
	w.load(8)
	w.settle()
	for _, advice := range []string{"inbox rewind --group " + w.name + " --to oldest --topics " + w.name, "inbox resume --group " + w.name} {
		replica.end(syscall.SIGTERM)
		w.emptyInbox()
		if strings.Contains(advice, "resume") {
			w.expected = nil
		}
		w.load(8)
		replica = w.launch(next)
		replica.awaitLog(regexp.QuoteMeta("postrider " + advice))
		replica.awaitServing()
		w.throughout(severalRounds, func() {
			members, _ := w.members()
			require.Zero(w.t, members+w.count("ledger")+w.count("inbox_watermarks"))
		})
		require.Zero(w.t, replica.metric("inbox_up"))
		w.postrider(append(strings.Fields(advice), "--yes")...)
		w.catchUp()
		w.await("inbox_up to be 1", func() bool { return replica.metric("inbox_up") == 1 })
	}
}

// A dump restores one table after the other, so a handler's table can be dropped after the inbox is back.
func dumpWhileRunning(w *world) {
	relay := w.setUp()
	replica := w.start(next)
	w.load(8)
	w.settle()
	dump := filepath.Join(w.t.TempDir(), "dump.sql")
	w.dumpTo(dump)
	w.load(20)
	w.settle()
	relay.end(syscall.SIGTERM)
	if w.dialect == "postgres" { // Its dump first creates all tables, and can then take long to fill them.
		text, err := os.ReadFile(dump)
		require.NoError(w.t, err)
		tables, rows, _ := strings.Cut(regexp.MustCompile(`(?m)^\\(un)?restrict .*`).ReplaceAllString(string(text), ""), "\nCOPY ")
		require.NoError(w.t, os.WriteFile(dump, []byte(tables), 0o600))
		w.loadFrom(dump)
		w.throughout(severalRounds, func() { require.Zero(w.t, w.count("inbox_watermarks")) })
		require.NoError(w.t, os.WriteFile(dump, []byte("COPY "+rows), 0o600))
	}
	w.loadFrom(dump)
	replica.awaitLog("restart this consumer")
	w.throughout(severalRounds, func() { require.Equal(w.t, 8, w.count("ledger")) })
	w.await("inbox_up to be 0", func() bool { return replica.metric("inbox_up") == 0 })
	replica.end(syscall.SIGTERM)
	w.start(next)
	w.catchUp()
}

// Tests only empty or recreate their tables under a running consumer, which then goes on.
func rebuildWhileRunning(w *world) {
	w.create()
	w.db.SetMaxIdleConns(0)
	replica := w.start(next)
	e := w.alone("OrderCreated")
	w.produce(e, 0)
	w.expect(e)
	w.settle()
	w.output(exec.Command("psql", "-X", testdb.Address(w.t, "POSTRIDER_TEST_POSTGRES"), "-c", "DROP DATABASE "+w.name+" WITH (FORCE)", "-c", "CREATE DATABASE "+w.name))
	w.postrider("schema", "apply", "--payload=bytes")
	w.execFile("testdata/ledger-postgres.sql")
	replica.awaitLog("restart this consumer")
	replica.end(syscall.SIGTERM)
	w.launch(next).awaitLog("postrider inbox rewind")
	w.postrider("inbox", "rewind", "--group", w.name, "--to", "oldest", "--topics", w.name, "--yes")
	w.catchUp()
}

// The key's first event has to wait after the restore, which stands for a long backlog before it.
func replayDuringCatchUp(w *world) {
	w.setUp()
	replica := w.start(next)
	w.load(partitions)
	w.settle()
	restore := w.backUp()
	first := w.alone("ItemUpdated")
	second := w.write(first, w.failing("permanent", w.event("ItemUpdated", first.key))[0])[1]
	w.expect(first)
	w.settle(second.id + " permanent")
	replica.end(syscall.SIGTERM)
	restore()
	w.heal()
	w.failing("later", first)
	w.replayAll()
	w.start(next)
	w.throughout(severalRounds, func() { require.Equal(w.t, partitions, w.count("ledger")) })
	w.heal()
	w.expect(second)
	w.catchUp(second.id + " permanent")
}

func reprocessedCause(w *world) {
	w.create()
	replica := w.start(next)
	cause := w.alone("ItemOrdered")
	w.produce(cause, 0)
	w.await("the follow-up", func() bool { return w.count("outbox_events") == 1 })
	w.await("the group's offset", func() bool { return w.committed(w.records(w.name)...) })
	replica.end(syscall.SIGTERM)
	w.postrider("inbox", "rewind", "--group", w.name, "--to", "oldest", "--forget", "--yes")
	w.start(next)
	w.awaitBooked(2)
	require.Equal(w.t, 1, w.count("outbox_events"))
	require.Empty(w.t, w.deadLetters())
}

// The key's second event has the lower offset.
func parkedAcrossTopics(w *world) {
	w.create()
	replica := w.start(next)
	for range 5 {
		e := w.alone("OrderCreated")
		w.produce(e, 0)
		w.expect(e)
	}
	first := w.failing("permanent", w.alone("ItemUpdated"))[0]
	w.produce(first, 0)
	w.settle(first.id + " permanent")
	replica.end(syscall.SIGTERM)
	_, err := w.admin.DeleteTopic(w.t.Context(), w.name)
	require.NoError(w.t, err)
	kafkatest.CreateTopic(w.t, w.brokers, w.name, partitions, nil)
	second := w.event("ItemUpdated", first.key)
	w.produce(second, 0)
	w.start(next).awaitLog("recreated")
	dead := []string{first.id + " permanent", second.id + " behind"}
	w.settle(dead...)
	require.Regexp(w.t, first.id+" +dead +1 ", w.postrider("inbox", "blocked", "--group", w.name))
	w.heal()
	w.replayAll()
	w.expect(first, second)
	w.settle(dead...)
}

// Another client has read the first events for this group, so the inbox lacks them.
func expiredOffsets(w *world) {
	w.setUp()
	w.write(w.spread("OrderCreated", 8)...)
	w.awaitPublished()
	ends, err := w.admin.ListEndOffsets(w.t.Context(), w.name)
	require.NoError(w.t, err)
	require.NoError(w.t, w.admin.CommitAllOffsets(w.t.Context(), w.name, ends.Offsets()))
	for range 2 {
		replica := w.start(current)
		w.load(8)
		w.settle()
		replica.end(syscall.SIGTERM)
		_, err = w.admin.DeleteGroup(w.t.Context(), w.name)
		require.NoError(w.t, err)
	}
}

// A session that begins in that period stays read-only after it.
func readOnlyPeriod(w *world) {
	w.create()
	w.db.SetMaxIdleConns(0)
	w.start(next)
	send := func() {
		e := w.alone("OrderCreated")
		w.produce(e, 0)
		w.expect(e)
	}
	send()
	w.settle()
	w.exec(fmt.Sprintf("ALTER DATABASE %s SET default_transaction_read_only = on", w.name))
	w.exec("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()")
	send()
	w.throughout(severalRounds, func() { require.Equal(w.t, 1, w.count("ledger")) })
	w.exec(fmt.Sprintf("BEGIN READ WRITE; ALTER DATABASE %s RESET ALL; COMMIT", w.name))
	w.settle()
}

// A parked key's events wait for a replay that is under way, but this one waits for them.
func replayOfAKeyThatIsParkedAgain(w *world) {
	w.setUp()
	replica := w.start(next)
	w.load(partitions)
	w.settle()
	first := w.failing("permanent", w.alone("ItemUpdated"))[0]
	restore := w.backUp()
	e := w.write(first, w.event("ItemUpdated", first.key), w.event("ItemUpdated", first.key))
	w.drain()
	replica.end(syscall.SIGTERM)
	restore()
	w.replayAll()
	w.start(next)
	w.await("the first row", func() bool { return w.count("inbox_parked WHERE consumer_group <> ''") > 0 })
	began := time.Now()
	w.drain()
	require.Less(w.t, time.Since(began), 50*time.Second, "events stop waiting for any replay after a minute")
	w.heal()
	w.replayAll()
	w.expect(e...)
	w.drain()
	w.requireLedger()
}
