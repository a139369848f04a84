package services

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

const chainSteps, chainKeys = 40, 8

// chain is three services. The source only writes. The middle one books each event and writes a follow-up, which the last
// one books. Their two databases share a server, on which every fault happens.
type chain struct {
	t            *testing.T
	random       *rand.Rand
	source       *world
	middle, last *service
	server       *chainServer
	relay        *process // It is the middle service's.
	events       []event
	expired      bool // The source's topic has lost records, so each restore of the middle service brings back a gap.
	backfilledAt int  // This is the number of its restores at the last backfill.
}

// TestChain_AppliesEachEventOnceAndInOrder draws faults from a seed, in any overlap. The seed fixes the steps, but not
// where they meet the services. POSTRIDER_TEST_CHAIN_SEEDS sets the number of seeds.
func TestChain_AppliesEachEventOnceAndInOrder(t *testing.T) {
	tier.Wide(t)
	t.Parallel()
	seeds := tier.Pick(2, 6)
	if text := os.Getenv("POSTRIDER_TEST_CHAIN_SEEDS"); text != "" {
		var err error
		seeds, err = strconv.Atoi(text)
		require.NoError(t, err)
	}
	for n := range uint64(seeds) {
		for _, language := range []string{"go", "python", "async", "django", "spring"} {
			seed := tier.Seed(t) + n
			dialect := []string{"mysql", "postgres"}[seed%2]
			t.Run(fmt.Sprintf("%s/%s/seed=%d", language, dialect, seed), func(t *testing.T) {
				t.Parallel()
				c := newChain(t, language, dialect, seed)
				for range chainSteps {
					c.write(1 + c.random.IntN(4))
					time.Sleep(time.Duration(c.random.IntN(1200)) * time.Millisecond)
					c.supervise()
					c.drawFault()
					c.requireNoDuplicateOrOvertaking()
				}
				c.recover()
			})
		}
	}
}

func newChain(t *testing.T, language, dialect string, seed uint64) *chain {
	c := &chain{t: t, random: rand.New(rand.NewPCG(seed, 0)), source: newWorld(t, language, dialect)}
	c.middle = newService(newWorld(t, language, dialect), "middle", c.source, 2)
	c.last = newService(newWorld(t, language, dialect), "last", c.middle.world, 1)
	c.server = newChainServer(c.middle.world, c.last.world, dialect == "postgres" && seed%8 != 3)
	c.source.setUp()
	for _, s := range c.services() {
		s.create()
	}
	c.startRelay()
	c.supervise()
	c.write(chainKeys)
	c.await("the first events and positions", func() bool {
		return c.complete() && c.middle.count("inbox_watermarks") > partitions && c.last.count("inbox_watermarks") > partitions
	})
	c.server.snapshot()
	c.middle.dump()
	c.last.dump()
	return c
}

func (c *chain) services() []*service { return []*service{c.middle, c.last} }

func (c *chain) write(n int) {
	for range n {
		c.events = append(c.events, c.source.write(c.draft())...)
	}
}

func (c *chain) draft() event {
	return c.source.event("ItemOrdered", fmt.Sprint("k", c.random.IntN(chainKeys)))
}

func (c *chain) startRelay() {
	c.relay = c.middle.run(c.middle.postriderCommand("run"))
	c.relay.signaled = true
}

// supervise starts what has ended. For the relay it first does what the manual says after a restore.
func (c *chain) supervise() {
	if c.server.readOnly { // A shop could not create its tables.
		return
	}
	for _, s := range c.services() {
		s.supervise()
	}
	if c.closeGap(); !c.relay.Exited() {
		return
	}
	if code := c.relay.Cmd.ProcessState.ExitCode(); code == 0 || code == 5 {
		if out, err := c.middle.postriderCommand("lanes", "reset", "--yes").CombinedOutput(); err != nil {
			c.t.Logf("lanes reset: %s", out) // A relay that was killed is a member until its session ends.
			return
		}
	}
	c.startRelay()
}

func (c *chain) await(what string, done func() bool) {
	c.t.Helper()
	c.source.await(what, func() bool {
		c.supervise()
		c.requireNoDuplicateOrOvertaking()
		return done()
	})
}

// recover ends the faults, and repairs what an operator must. Then every event has to be in both ledgers.
func (c *chain) recover() {
	c.t.Log("recovering")
	c.server.setReadOnly(false)
	for _, s := range c.services() {
		s.thaw()
		s.fix()
	}
	c.supervise()
	c.write(chainKeys)
	defer func() {
		if c.t.Failed() {
			c.t.Logf("missing in the middle: %v; in the last: %v", c.missing(c.middle), c.missing(c.last))
		}
	}()
	for _, s := range c.services() {
		var next time.Time
		c.await("the ledger of the "+s.role+" service", func() bool {
			if time.Now().After(next) {
				s.recoverLostKeys()
				s.deadLetterCommand("replay", "--all", "--yes")
				next = time.Now().Add(5 * time.Second)
			}
			return len(c.missing(s)) == 0
		})
	}
	// A duplicate can still be on its way, but not behind a later event of its key.
	for key := range chainKeys {
		c.events = append(c.events, c.source.write(c.source.event("ItemOrdered", fmt.Sprint("k", key)))...)
	}
	c.await("the last events", func() bool {
		for _, s := range c.services() {
			s.recoverLostKeys()
			s.deadLetterCommand("replay", "--all", "--yes")
		}
		return c.complete()
	})
}
