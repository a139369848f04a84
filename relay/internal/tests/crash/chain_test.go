//go:build unix

package crash

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/crashtest"
)

// shortStorm is how long each database's chain is struck in every run of the tests, longStorm in a run that writes the
// account, unless POSTRIDER_CRASH says otherwise.
const (
	shortStorm = 12 * time.Second
	longStorm  = 10 * time.Minute
)

// TestChain runs the whole chain as processes, producers, relays that send exactly once and consumers of one group, and
// strikes them while they work. When all is quiet again each committed event has taken effect once, in the order of
// its key, and nothing else has.
func TestChain(t *testing.T) {
	t.Parallel()
	for number, s := range []server{postgres, mysqlServer} {
		t.Run(s.name, func(t *testing.T) {
			fullUnless(t, false)
			t.Parallel()
			lasts, seed := chaosOptions(t)
			switch {
			case lasts > 0:
			case long():
				lasts = longStorm
			default:
				lasts = shortStorm
			}
			t.Cleanup(func() {
				if t.Failed() {
					t.Logf("to deal these blows again: POSTRIDER_CRASH_SEED=%d POSTRIDER_CRASH=%s go test ./relay/internal/tests/crash -count=1 -timeout 0 -run 'TestChain/%s$'",
						seed, lasts, s.name)
				}
			})
			runChain(t, s, number, seed, lasts)
		})
	}
}

func runChain(t *testing.T, s server, number int, seed uint64, lasts time.Duration) {
	c := newChain(t, s)
	c.start(t)
	c.working(t)
	blows := newStorm(c, seed)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the blows:\n%s", strings.Join(blows.story, "\n"))
		}
	})
	began := time.Now()
	blows.rage(t, lasts)
	for _, p := range c.producers {
		c.stop(t, p)
	}
	c.heal()
	c.revive(t)
	quiet := time.Now()
	c.drained(t, 90*time.Second)
	c.applied(t)
	history, read := c.left(t)
	for _, p := range append(c.consumers, c.relays...) {
		c.stop(t, p)
	}
	took := time.Since(quiet)

	report := c.check(t, c.attempts(), crashtest.Rules{Ordered: true})
	c.checkParts(t)
	history.Ledger, history.Read = c.ledger(t), read
	report.Findings = append(report.Findings, crashtest.CheckChain(history)...)
	told := c.told()
	t.Logf("seed %d, %s of %s; quiet after %s: %s\nin the consumers: %s", seed, time.Since(began).Round(time.Second), blows,
		took.Round(100*time.Millisecond), report, told)
	account.chain(chainLine{number, s.name, lasts, report, len(history.Letters), told})
	require.Empty(t, report.Findings)
	require.Greater(t, report.Committed, 50, "there was too little traffic for the result to mean anything")
	require.Positive(t, report.RolledBack)
	if lasts > time.Minute { // a short storm may miss some of it
		require.Positive(t, told.failed)
		require.Positive(t, told.absorbed, "nothing came twice, so nothing was held against the inbox")
		require.Positive(t, told.panicked)
		require.NotEmpty(t, history.Letters)
	}
}

// told is what the consumers' logs count.
type told struct{ absorbed, failed, panicked, moved, dead int }

func (n told) String() string {
	return fmt.Sprintf("%d repetitions absorbed, %d planned failures, %d panics, %d times to a retry topic, %d letters",
		n.absorbed, n.failed, n.panicked, n.moved, n.dead)
}

func (c *chain) told() (n told) {
	for _, p := range c.consumers {
		n.absorbed += p.said(absorbed)
		n.failed += p.said(handlerMsg)
		n.panicked += p.said(panicMsg)
		n.moved += p.said("event failed; moved to a retry topic")
		n.dead += p.said("event is dead")
	}
	return n
}
