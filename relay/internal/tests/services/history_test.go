package services

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"github.com/stretchr/testify/require"
)

// backfill starts the command for this world's group, with the history of an outbox.
func (w *world) backfill(outbox *world, flags ...string) *process {
	p := w.run(outbox.postriderCommand(append([]string{"inbox", "backfill", "--inbox", w.name + "=" + w.proxiedURL().String(), "--yes"}, flags...)...))
	p.signaled = true
	return p
}

func (p *process) awaitExit(code int) {
	p.w.t.Helper()
	p.w.await("the command to end", p.Exited)
	require.Equal(p.w.t, code, p.Cmd.ProcessState.ExitCode(), p.log())
}

// archive moves all sent rows to a new directory.
func (w *world) archive() (dir string) {
	w.awaitPublished()
	dir = w.t.TempDir()
	w.await("an empty outbox", func() bool {
		w.postrider("prune", "--set", "retention.sent=1s", "--set", "retention.mode=archive", "--set", "retention.archive_dir="+dir, "--yes")
		return w.count("outbox_events") == 0
	})
	return dir
}

func (w *world) stopGroup(replica *process) {
	replica.end(syscall.SIGTERM)
	w.await("the group to be empty", func() bool { n, _ := w.members(); return n == 0 })
}

// The history is in an archive, in the table and in Kafka. One event was replayed, one is ignored, and one fails.
func backfillOfANewGroup(w *world) {
	w.setUp()
	w.load(24)
	dir := w.archive()
	w.load(24)
	replayed := w.expected[30]
	w.write(w.event("OrderViewed", keyOn(1)))
	failed := w.doom()
	w.awaitPublished()
	w.postrider("events", "replay", replayed.id, "--yes")
	w.expire()
	behind := w.write(w.event("ItemUpdated", failed.key))[0]
	w.load(8)

	refused := w.backfill(w, "--topics", w.name)
	refused.awaitExit(5)
	require.Contains(w.t, refused.log(), "incomplete")
	require.Zero(w.t, w.count("inbox_watermarks"))

	interrupted := w.backfill(w, "--topics", w.name, "--archive", dir)
	w.await("the records", func() bool { return len(w.records(w.name+".replay")) > 0 })
	interrupted.end(syscall.SIGKILL)
	command := w.backfill(w, "--archive", dir)
	w.launch(next)
	w.await("the backfill", func() bool {
		w.load(partitions)
		return command.Exited()
	})
	command.awaitExit(3)
	dead := []string{failed.id + " permanent", behind.id + " behind"}
	w.settle(dead...)
	require.Len(w.t, w.records(w.name), w.written-50, "the records that other groups see")

	w.heal()
	w.replayAll()
	w.expect(failed, behind)
	w.settle(dead...)
	w.backfill(w, "--archive", dir).awaitExit(0)
	w.settle(dead...)
}

func backfillAcrossARestore(w *world) {
	w.setUp()
	replica := w.start(next)
	w.load(8)
	parked := w.doom()
	w.settle(parked.id + " permanent")
	replica.end(syscall.SIGTERM)
	restore := w.backUp()
	w.load(24)
	behind := w.write(w.event("ItemUpdated", parked.key))[0]
	w.expire()
	w.load(8)
	dead := []string{parked.id + " permanent"}
	for range 2 {
		replica = w.launch(next)
		replica.awaitLog("postrider inbox backfill")
		require.Equal(w.t, 8, w.count("ledger"))
		w.backfill(w).awaitExit(3)
		dead = append(dead, behind.id+" behind")
		w.catchUp(dead...)
		if replica.end(syscall.SIGTERM); len(dead) == 2 {
			restore()
		}
	}
	w.start(next)
	w.heal()
	w.replayAll()
	w.expect(parked, behind)
	w.settle(dead...)
}

func backfillUnderHold(w *world) {
	w.setUp()
	replica := w.start(next, hold)
	w.load(8)
	w.settle()
	replica.end(syscall.SIGTERM)
	held := w.write(w.failing("permanent", w.event("ItemUpdated", keyOn(0)))...)[0]
	w.expect(held)
	w.load(8)
	w.expire()
	w.load(8)
	w.launch(next, hold).awaitLog("postrider inbox backfill")
	command := w.backfill(w)
	command.awaitLog("waiting for the group")
	w.throughout(severalRounds, func() { require.False(w.t, command.Exited()) })
	w.heal()
	command.awaitExit(0)
	w.settle()
}

func rebuild(w *world) {
	w.setUp()
	replica := w.start(next)
	w.load(16)
	repaired := w.write(w.failing("permanent", w.event("ItemUpdated", keyOn(0)))...)[0]
	w.settle(repaired.id + " permanent")
	w.heal()
	w.replayAll()
	w.expect(repaired)
	w.settle(repaired.id + " permanent")
	w.expire()
	w.load(8)
	w.settle(repaired.id + " permanent")
	w.stopGroup(replica)

	w.postrider("inbox", "drop", "--group", w.name, "--yes")
	w.atomically("DELETE FROM ledger", "DELETE FROM customer_totals")
	command := w.backfill(w, "--topics", w.name)
	command.awaitLog("start its consumers")
	w.launch(next)
	command.awaitExit(0)
	w.settle()
}

func forgetAndSkip(w *world) {
	w.setUp()
	replica := w.start(next)
	w.load(8)
	w.settle()
	before := w.expected[0]
	time.Sleep(10 * time.Millisecond) // A record's timestamp has milliseconds.
	since := time.Now().UTC().Format(time.RFC3339Nano)
	discarded, skipped := w.doom(), w.write(w.failing("later", w.alone("ItemUpdated"))...)[0]
	again := w.write(w.event("ItemUpdated", skipped.key), w.alone("ItemUpdated"))
	w.load(8)
	w.awaitBooked(len(w.expected) + 1)
	w.postrider("inbox", "skip", "--group", w.name, skipped.id, "--yes")
	w.expect(again...)
	dead := discarded.id + " permanent"
	w.settle(dead)
	w.postrider("deadletters", "discard", "--group", w.name, discarded.id, "--yes")
	w.postrider("events", "replay", before.id, "--yes")
	w.settle(dead)
	w.stopGroup(replica)

	w.heal()
	require.Contains(w.t, w.postrider("inbox", "rewind", "--group", w.name, "--to", since, "--forget", "--dry-run"), "8 events of the type OrderCreated")
	w.postrider("inbox", "rewind", "--group", w.name, "--to", since, "--forget", "--type", "ItemUpdated", "--yes")
	replica = w.start(next)
	w.expect(again...)
	w.settle(dead)
	w.stopGroup(replica)

	unreadable := w.published(w.write(w.event("OrderCreated", keyOn(2)))[0])
	w.postrider("inbox", "skip", "--group", w.name, "--past", fmt.Sprintf("%s:2:%d", w.name, unreadable.Offset), "--yes")
	w.load(8)
	w.start(next)
	w.settle(dead)
}

func renamedGroup(w *world) {
	w.setUp()
	replica := w.start(next)
	w.load(16)
	w.settle()
	w.stopGroup(replica)
	renamed := "prod." + w.name
	w.t.Cleanup(func() {
		_, _ = w.admin.DeleteTopics(context.Background(), renamed+".dead", renamed+".replay")
		_, _ = w.admin.DeleteGroup(context.Background(), renamed)
	})
	w.postrider("inbox", "rename", "--group", w.name, "--to", renamed, "--yes")
	w.load(8)
	w.launch(next).awaitLog("give it another group name")
	w.launch(next, "CONSUMER_GROUP="+renamed)
	w.awaitBooked(len(w.expected))
	w.throughout(severalRounds, w.requireLedger)
	require.Equal(w.t, len(w.expected), w.count("inbox_events WHERE consumer_group = '"+renamed+"'"))
}
