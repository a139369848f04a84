//go:build unix

package crash

import (
	"syscall"
	"testing"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/tests/crashtest"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

func TestTail_ExactlyOnceThroughKillsAndOutages(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for _, s := range []server{postgres, postgresNewest, mysqlServer, mariadb} {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			w := sharedWorld(t, s, settings{claim: event.ClaimLanes, delivery: exactlyOnce, relays: 2, env: []string{"POSTRIDER_RELAY_SOURCE=tail"}})
			w.start(t)
			victim, other := w.relays[0], w.relays[1]
			reaches := func(state string) { victim.counts(t, `outbox_source_state{state="`+state+`"}`, 1) }
			recovers := func() {
				reaches("tailing")
				w.shared(t)
			}
			recovers()
			tr := newTraffic(t, w.db, w.types...)
			tr.start(t, tier.Seed(t))
			w.some(t, 50)

			victim.kill()
			victim.start(t)
			recovers()

			for _, outage := range []func(){victim.db.Down, victim.db.hole} {
				const warning = "cannot tail the log; falling back to polling"
				before := victim.said(warning)
				outage()
				eventually(t, time.Minute, func() bool { return victim.said(warning) > before }, func() string { return victim.tail(10) })
				victim.db.heal()
				recovers()
			}

			victim.signal(syscall.SIGSTOP)
			other.counts(t, "outbox_lanes_owned", laneCount)
			victim.signal(syscall.SIGCONT)
			recovers()

			w.caughtUp(t)
			w.over(t, tr, crashtest.Rules{Ordered: true})
		})
	}
}
