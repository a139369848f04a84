package e2e

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// twoServers returns article tables on MySQL and MariaDB with the same database name, outbox name and topic.
func twoServers(t *testing.T) (first, second *rig) {
	t.Parallel()
	first = newRig(t, onMySQL)
	first.set("relay.lanes", "4")
	other := *first
	other.server, other.env = onMariaDB, slices.Clone(first.env)
	other.createDatabase()
	other.set("database.url", other.url)
	first.articleTable()
	other.articleTable()
	return first, &other
}

func TestTwoServers_DifferentEventsAreRefusedUntilReset(t *testing.T) {
	first, second := twoServers(t)
	want := first.insert(20, 7)
	first.ok("run", "--until-drained")
	second.written = first.written
	want = followedBy(want, second.insert(20, 7))
	second.followResetAdvice()
	second.ok("run", "--until-drained")
	require.Equal(t, want, first.published())
}

func TestTwoServers_ACopyIsRefusedWhileTheOriginalRuns(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for name, b := range map[string]binary{"current": current, "released": lastRelease.binary} {
		t.Run(name, func(t *testing.T) {
			first, second := twoServers(t)
			want := first.insert(20, 7)
			second.insert(20, 7)
			relay := first.startBinary(b, "run")
			first.awaitCount("status = 'SENT'", 20)
			reset := second.start("lanes", "reset", "--yes")
			require.Equal(t, 5, reset.wait())
			require.Equal(t, 5, second.start("run").wait())
			peer := first.start("run", "--set", "relay.min_active=2")
			peer.awaitMetric("outbox_lanes_owned 2")
			require.Zero(t, peer.stop())
			relay.awaitMetric("outbox_lanes_owned 4")
			require.Equal(t, want, first.published())
		})
	}
}

func TestTwoServers_OneOfTwoSimultaneousRelaysIsRefused(t *testing.T) {
	tier.Full(t)
	first, second := twoServers(t)
	loser, winner := first.start("run"), second.start("run")
	first.await("a relay to exit", func() bool {
		select {
		case <-winner.Done:
			loser, winner = winner, loser
		case <-loser.Done:
		default:
			return false
		}
		return true
	})
	require.Equal(t, 5, loser.wait())
	winner.awaitMetric("outbox_lanes_owned 4")
}

func TestTwoServers_FailoverIsAcceptedOnlyAtAListedAddress(t *testing.T) {
	tier.Full(t)
	primary, replica := twoServers(t)
	sever := primary.proxyDatabase().Close
	want := primary.insert(20, 7)
	replica.insert(20, 7)
	replica.exec("UPDATE outbox_event SET status = 'SENT'")
	stranded := primary.start("run")
	primary.awaitCount("status = 'SENT'", 20)
	sever()
	want = followedBy(want, replica.insert(20, 7))
	require.Contains(t, replica.refusal(5, "run"), "database.known_addresses")
	replica.set("database.known_addresses", "localhost")
	// A rolling deploy starts the new relay while the one that has lost its database is still a member.
	replica.start("run", "--set", "relay.min_active=2").awaitMetric("outbox_lanes_owned 4")
	stranded.stop()
	replica.awaitCount("status = 'SENT'", 40)
	require.Equal(t, want, primary.published())
}
