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

// matrixCase is one fall of a relay.
type matrixCase struct {
	server   server
	delivery string
	point    killPoint
	freeze   bool
	short    bool // runs in the wide tier
}

func (c matrixCase) name() string {
	return fmt.Sprintf("%s/%s/%s/%s", c.server.name, c.delivery, c.strike(), c.point.name)
}

func (c matrixCase) strike() string {
	if c.freeze {
		return "freeze"
	}
	return "kill"
}

// matrix lists all cases.
func matrix() (cases []matrixCase) {
	for _, s := range []server{postgres, mysqlServer, mariadb} {
		for _, delivery := range []string{exactlyOnce, atLeastOnce} {
			for _, freeze := range []bool{false, true} {
				for _, p := range killPoints {
					if p.once && delivery == atLeastOnce {
						continue
					}
					short := s == postgres && p.much && (delivery == exactlyOnce || !freeze) ||
						s == mysqlServer && p.mark && delivery == exactlyOnce
					cases = append(cases, matrixCase{s, delivery, p, freeze, short})
				}
			}
		}
	}
	return cases
}

var matrixSection = section{
	title: "Kill points",
	about: "A relay is killed, or frozen past its session, at each step of reading, sending, committing, " +
		"marking, revocation and takeover. Another relay takes over, and a frozen one then resumes.",
}

// TestMatrix ends a relay, or stops it for longer than its session, at each point of its work. Another takes its
// lanes over; one that was stopped goes on where it was. Nothing is lost, all stands in order, every receipt leads
// to its record, and what stands twice is what was in flight: nothing at all with exactly-once.
func TestMatrix(t *testing.T) {
	t.Parallel()
	for _, c := range matrix() {
		t.Run(c.name(), func(t *testing.T) {
			fullUnless(t, c.short && c.delivery == "exactly-once")
			t.Parallel()
			// The points inside a mark would mistake a delete for it.
			w := sharedWorld(t, c.server, settings{
				claim: event.ClaimLanes, relays: 3, delivery: c.delivery, prune: !c.point.mark, env: []string{longTransactionTimeout},
			})
			defer func() { w.struck() }()
			w.relays[0].start(t)
			w.commit(t, len(keys), keys...)
			w.drained(t, 60*time.Second)
			w.falls(t, c)
		})
	}
}

// falls takes a relay to its point, strikes it there and holds what comes of it.
func (w *world) falls(t *testing.T, c matrixCase) {
	t.Helper()
	fallen := c.point.reach(t, w)
	heir := w.relays[1]
	if fallen == heir {
		heir = w.relays[2]
	}
	began := time.Now()
	if c.freeze {
		fallen.signal(syscall.SIGSTOP)
	} else {
		fallen.kill()
		fallen.kafka.Cut() // what it had not sent yet goes with it
		fallen.db.Cut()
		w.heal()
	}
	w.struck()
	w.commit(t, inFlight, keys...)
	if !heir.alive() {
		heir.start(t)
	}
	w.drained(t, 60*time.Second)
	took := time.Since(began)
	if c.freeze {
		w.heal() // what the brokers and the database had not got yet comes now
		fallen.signal(syscall.SIGCONT)
		w.commit(t, inFlight, keys...)
		w.divided(t, laneCount/2, laneCount/2)
	}
	w.commit(t, inFlight, keys...)
	w.drained(t, 60*time.Second)
	w.terminated(t)

	doubles := 0
	if c.delivery == atLeastOnce {
		doubles = inFlight
		if fallen != w.relays[0] { // its predecessor fell too
			doubles += inFlight
		}
		if c.freeze { // until its next heartbeat it does not know, and no broker fences it
			doubles += inFlight
		}
	}
	r := w.check(t, nil, crashtest.Rules{Ordered: true, MaxDoubles: doubles})
	account.add(line{matrixSection, c.delivery, r, w.uncommitted(t), took})
	require.Empty(t, r.Findings, r.String())
}

// uncommitted counts the records beyond the first of each event that a read_uncommitted reader sees.
func (w *world) uncommitted(t *testing.T) (doubled int) {
	t.Helper()
	seen := map[string]bool{}
	for _, r := range w.topics.everything(t) {
		if seen[r.EventID] {
			doubled++
		}
		seen[r.EventID] = true
	}
	return doubled
}
