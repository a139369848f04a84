package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// eachModeOnPair runs f on a primary that the relay reaches under one address, and that does not wait for its standby.
func eachModeOnPair(t *testing.T, servers []string, f func(t *testing.T, r *pair, mode string)) {
	t.Parallel()
	for _, server := range servers {
		for _, mode := range []string{"poll", "log-only"} {
			t.Run(server+"/"+mode, func(t *testing.T) {
				tier.Full(t)
				t.Parallel()
				r := newPair(t, server)
				r.useHosts(r.a.Host)
				r.useMode(mode)
				r.set("relay.lanes", "4")
				r.ownTable()
				f(t, r, mode)
			})
		}
	}
}

// insertForeign writes events that must never reach the topic.
func (r *rig) insertForeign() {
	for i := range 20 {
		require.NoError(r.t, writeEvent(r.t.Context(), r.db, fmt.Sprint("staging", i), fmt.Sprint("k", i)))
	}
}

func TestCopy_PromotedBackupIsRefusedWhetherOrNotTheOriginalIsRelayed(t *testing.T) {
	eachModeOnPair(t, replicatedServers, func(t *testing.T, r *pair, mode string) {
		production := r.startRelaying(mode)
		if mode == "log-only" {
			r.awaitSlotCopy()
		}
		r.replicateAsynchronously()
		r.servers("promote", "b")
		staging := r.at(r.b.String())
		staging.insertForeign()

		stop := r.keepWriting()
		require.Contains(t, staging.refusal(5, "run"), "unique outbox.name")
		_, findings, _ := staging.diagnose()
		require.Contains(t, findings, "kafka.control-topic")
		stop()
		r.awaitPublished()
		require.Zero(t, production.stop())

		r.insert(8, 4)
		require.Contains(t, staging.refusal(5, "run", "--until-drained"), "unique outbox.name")
		r.drainLog()
		require.Equal(t, r.stored(), r.published())
		r.verifyReport(0)
	})
}

func TestCopy_DiskSnapshotNeverMovesTheOriginalsPosition(t *testing.T) {
	eachModeOnPair(t, []string{onPostgres}, func(t *testing.T, r *pair, mode string) {
		require.Zero(t, r.startRelaying(mode).stop())
		r.replicateAsynchronously()
		r.servers("down", "b")
		r.insert(2, 1)
		r.restartPrimary(func() { r.copyData("postgres-a/data", "postgres-b/data") })
		r.servers("up", "b")
		staging := r.at(r.b.String())
		staging.insertForeign()
		require.Contains(t, staging.refusal(5, "run", "--until-drained"), "unique outbox.name")

		r.insert(100, 4) // Production's WAL passes the end of staging's.
		r.drainLog()
		require.Equal(t, r.stored(), r.published())
		r.verifyReport(0)

		// With a name and a topic of its own, and without what it has inherited, the copy is an outbox like any other.
		staging.name += "_staging"
		staging.createTopic(staging.name, 1, nil)
		staging.set("outbox.name", staging.name)
		staging.set("topic", staging.name)
		staging.exec("DELETE FROM outbox_events")
		if mode == "log-only" {
			staging.refusal(5, "run", "--until-drained")
			staging.ok("source", "reset", "--no-snapshot", "--yes")
		}
		want := staging.insert(2, 1)
		staging.drainLog()
		require.Equal(t, want, staging.published())
		staging.verifyReport(0)
	})
}

func TestSwitchover_ToANewAddressGoesOnAfterThePrintedCommand(t *testing.T) {
	eachModeOnPair(t, replicatedServers, func(t *testing.T, r *pair, mode string) {
		relay := r.startRelaying(mode)
		if mode == "log-only" {
			r.awaitSlotCopy()
		}
		require.Zero(t, relay.stop())
		r.insert(6, 2)
		r.servers("down", "a")
		r.servers("promote", "b")
		moved := r.at(r.b.String())
		command := map[string][]string{"poll": {"lanes", "reset"}, "log-only": {"source", "resume"}}[mode]
		moved.ok(append(command, "--dry-run")...)
		require.Equal(t, strings.Join(command, " "), moved.drainAfterMove(), "the dry run has changed nothing")
		require.Equal(t, moved.stored(), moved.published())
		moved.verifyReport(0)
	})
}

func TestRestore_RepeatsAndSkipsNothing(t *testing.T) {
	eachModeOnPair(t, replicatedServers, func(t *testing.T, r *pair, mode string) {
		require.Zero(t, r.startRelaying(mode).stop())
		r.replicateAsynchronously()
		r.servers("down", "b")
		r.insert(5, 2) // They are pending in the backup, and published after it.
		data := r.server + "-a/data"
		r.restartPrimary(func() { r.copyData(data, "backup") })
		r.insert(3, 2) // The restore loses their rows, and gives their row ids to other events.
		r.drainLog()
		want := r.stored()

		r.restartPrimary(func() { r.copyData("backup", data) })
		want = followedBy(want, r.insert(200, 2)) // The log grows past the position in Kafka.
		r.drainAfterMove()
		require.Equal(t, want, r.published())
		r.verifyReport(0)
	})
}

func TestRestart_StaticMembersDoNotWaitForEachOthersFormerRuns(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	r := newPair(t, onPostgres)
	r.useHosts(r.a.Host)
	r.set("relay.lanes", "4")
	r.set("relay.min_active", "2")
	r.set("relay.session_timeout", "10m")
	r.ownTable()
	for range 2 {
		first, second := r.start("run", "--set", "kafka.group.instance.id=first"), r.start("run", "--set", "kafka.group.instance.id=second")
		first.awaitMetric("outbox_lanes_owned 2")
		second.awaitMetric("outbox_lanes_owned 2")
		r.insert(20, 10)
		r.awaitPublished()
		require.Zero(t, first.stop())
		require.Zero(t, second.stop())
		r.restartPrimary(func() {})
	}
}
