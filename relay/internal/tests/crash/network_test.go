//go:build unix

package crash

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/tests/crashtest"
)

// networkFaults strike the ways of one of two relays. Holes outlast the session: the other relay takes over, while
// the one behind the hole is alive and does not know.
var networkFaults = []fault{
	{kind: "kafka-hole", relay: 0, lasts: sessionTimeout + 2*time.Second},
	{kind: "db-hole", relay: 1, lasts: sessionTimeout + 2*time.Second},
	{kind: "kafka-mute", relay: 1, lasts: 3 * time.Second},
	{kind: "db-mute", relay: 0, lasts: 3 * time.Second},
	{kind: "kafka-slow", relay: 0, lasts: 3 * time.Second},
	{kind: "db-slow", relay: 1, lasts: 3 * time.Second},
	{kind: "kafka-cut", relay: 1, lasts: time.Second},
	{kind: "db-cut", relay: 0, lasts: time.Second},
}

var networkSection = section{
	title: "Network faults",
	about: "One of two relays has its link to Kafka or the database blackholed, stripped of responses, slowed or" +
		" repeatedly cut.",
}

// TestNetwork cuts, delays and black-holes either side of two relays with lanes, while services write. What a relay
// had in flight is settled by whoever has its lanes then: nothing is lost, in order, and nothing stands twice with
// exactly-once.
func TestNetwork(t *testing.T) {
	t.Parallel()
	for _, delivery := range []string{exactlyOnce, atLeastOnce} {
		for _, s := range []server{postgres, mysqlServer, mariadb} {
			t.Run(s.name+"/"+delivery, func(t *testing.T) {
				fullUnless(t, false)
				t.Parallel()
				w := sharedWorld(t, s, settings{claim: event.ClaimLanes, relays: 2, delivery: delivery, batch: 20, prune: true,
					env: []string{"POSTRIDER_RELAY_RETRY_MAX_ATTEMPTS=2"}})
				w.start(t)
				w.divided(t, laneCount/2, laneCount/2)
				tr := newTraffic(t, w.db, w.types...)
				tr.start(t, 1)
				w.some(t, 50)
				var longest time.Duration
				for _, f := range networkFaults {
					r := w.relays[f.relay]
					way := r.db
					if f.kind[:5] == "kafka" {
						way = r.kafka
					}
					way.harm(f.kind, f.lasts, f.lasts/10, time.Sleep)
					took := w.caughtUp(t)
					t.Logf("%s: what was written meanwhile is sent %s after its end", f, took.Round(10*time.Millisecond))
					longest = max(longest, took)
					require.True(t, r.alive(), r.tail(10))
				}
				doubles := 0
				if delivery == atLeastOnce { // what a relay had in flight, each time
					doubles = len(networkFaults) * (3 + int(w.settings.partitions)*len(w.topics.names)) * w.settings.batch
				}
				r := w.over(t, tr, crashtest.Rules{Ordered: true, MaxDoubles: doubles})
				account.add(line{networkSection, delivery, r, w.uncommitted(t), longest})
			})
		}
	}
}
