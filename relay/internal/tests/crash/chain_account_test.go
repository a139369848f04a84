//go:build unix

package crash

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/internal/tests/crashtest"
)

// chainLine is what came of one chain.
type chainLine struct {
	number   int
	database string
	lasts    time.Duration
	crashtest.Report
	letters int
	told    told
}

func (a *accounts) chain(l chainLine) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.chains = append(a.chains, l)
}

const chainsHead = `
### Producer to consumer

Two producers, three exactly-once relays and six consumers run as separate processes. About once a second, one is killed,
stopped, frozen or given a network fault. Handlers fail and panic, and some events fail until they are replayed.
The ledger is then compared with the handlers' writes. TestPlantedBugs_Chain checks that this catches consumer mutations.

    POSTRIDER_CRASH=10m go test ./relay/internal/tests/crash -count=1 -timeout 0 -run TestChain

| Database | Duration | Events | Rolled back | Applied twice | Lost | Out of order | Other violations | Duplicates skipped | Failures / panics | Retry / dead-letter records |
|---|--:|--:|--:|--:|--:|--:|--:|--:|--:|--:|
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
}
