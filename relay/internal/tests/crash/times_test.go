//go:build unix

package crash

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/tests/crashtest"
)

var timesSection = section{
	title: "Failover",
	about: "One of two relays is stopped, killed or frozen while 24 keys are being written.",
}

// TestTakeOver_Times records how long a takeover lasts, and checks that it waits for no timeout that it should not.
// TestPromise_P7_TakeOver asserts the promised times in virtual time, and bench measures them on real servers.
func TestTakeOver_Times(t *testing.T) {
	fullUnless(t, false)
	t.Parallel()
	var many []string
	for i := range 24 {
		many = append(many, fmt.Sprint("key-", i))
	}
	for _, delivery := range []string{exactlyOnce, atLeastOnce} {
		for _, c := range []struct {
			what   string
			strike func(*process)
			env    []string
		}{
			{"killed", (*process).kill, []string{longTransactionTimeout}},
			{"frozen", func(p *process) { p.signal(syscall.SIGSTOP) }, []string{longTransactionTimeout}},
			{"stopped", func(p *process) { p.signal(syscall.SIGTERM) }, []string{longTransactionTimeout, "POSTRIDER_RELAY_SESSION_TIMEOUT=5m"}},
		} {
			t.Run(delivery+"/"+c.what, func(t *testing.T) {
				fullUnless(t, delivery == exactlyOnce)
				t.Parallel()
				w := sharedWorld(t, postgres, settings{claim: event.ClaimLanes, relays: 2, delivery: delivery, env: c.env})
				w.start(t)
				w.divided(t, laneCount/2, laneCount/2)
				w.commit(t, len(many), many...)
				w.drained(t, 60*time.Second)
				began := time.Now()
				c.strike(w.relays[0])
				w.commit(t, len(many), many...)
				w.drained(t, 60*time.Second)
				took := time.Since(began)
				if c.what == "stopped" { // a second signal would cut it
					code, _ := w.relays[0].ended(t, 20*time.Second)
					require.Equal(t, 0, code, w.relays[0].tail(5))
				}
				w.relays[0].signal(syscall.SIGCONT)
				w.terminated(t)
				doubles := 0
				if delivery == atLeastOnce {
					doubles = len(many)
				}
				r := w.good(t, crashtest.Rules{Ordered: true, MaxDoubles: doubles})
				account.add(line{timesSection, delivery + ", " + c.what, r, w.uncommitted(t), took})
				t.Logf("all sent %s after one of two relays was %s", took.Round(time.Millisecond), c.what)
			})
		}
	}
}
