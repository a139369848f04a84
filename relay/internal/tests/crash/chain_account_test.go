//go:build unix

package crash

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/crashtest"
)

// chainLine is what came of one chain.
type chainLine struct {
	number   int
	database string
	lasts    time.Duration
	crashtest.Report
	letters int
	blows   string
	told    told
}

func (a *accounts) chain(l chainLine) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.chains = append(a.chains, l)
}

const chainsHead = `
## The whole chain

Two producers, three relays that send exactly once and six consumers of one group (inbox/consumer, with retry topics
and dead letters), each a process of its own, on one database server: the producers have a database there and the
consumers another. All the while a blow follows the other within a second: kill -9, an orderly stop, a pause longer
than the session, ways to Kafka or the database that are cut, swallow everything, bring no answers or are slow. Handlers
fail and panic, before and after they have written; some events are poison until a person replays them. When all is
quiet again, the producers' ledger is compared with the topics and with the effects that the handlers wrote.

    POSTRIDER_CRASH=10m go test ./relay/internal/tests/crash -count=1 -timeout 0 -run TestChain

- **doubled**, **lost**: events of the ledger that took effect more than once, or never. **absorbed**: repetitions that
  the inbox dropped. **other findings**: a phantom, a balance that is off, a letter of what was not to die, an offset
  short of the end, or anything that is not as promised in the outbox and the topics.

Bugs planted in the consumer (TestPlantedBugs_Chain) are seen by a storm of twelve seconds: the note outside of the
handler's transaction and offsets committed before it, as events that never took effect; repetitions that are not told,
as events that did twice; events of a key side by side, and later events that do not wait for what is parked, as keys
out of order.

| database | for | events | rolled back | doubled | lost | out of order | other findings | absorbed | failed / panicked | retry topics / letters |
|---|---:|---:|---:|---:|---:|---:|---:|---:|---:|---:|
`

func writeChains(b *strings.Builder, chains []chainLine) {
	if len(chains) == 0 {
		return
	}
	slices.SortFunc(chains, func(x, y chainLine) int { return cmp.Compare(x.number, y.number) })
	b.WriteString(chainsHead)
	for _, c := range chains {
		found := map[string]int{}
		for _, f := range c.Findings {
			found[f.Promise]++
		}
		twice, lost, order := found[crashtest.OnceInEffect], found[crashtest.NoLoss], found[crashtest.Ordered]
		fmt.Fprintf(b, "| %s | %s | %d | %d | %d | %d | %d | %d | %d | %d / %d | %d / %d |\n", c.database, c.lasts, c.Committed, c.RolledBack,
			twice, lost, order, len(c.Findings)-twice-lost-order, c.told.absorbed, c.told.failed, c.told.panicked, c.told.moved, c.letters)
	}
	b.WriteString("\n")
	for _, c := range chains {
		fmt.Fprintf(b, "- %s: %s\n", c.database, c.blows)
	}
}
