package e2e

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// leftover is a state that a row can be found in. Its times are offsets from now.
type leftover struct {
	status           string
	retries          int
	retryAt, updated time.Duration
	blocks           bool // neither this row nor later ones of its key may be sent
}

const noRetryTime = time.Duration(math.MinInt64)

var leftovers = []leftover{
	{status: "NEW", retryAt: noRetryTime},
	{status: "NEW", retryAt: noRetryTime, updated: -time.Hour},
	{status: "NEW", retryAt: noRetryTime, retries: 2},
	{status: "NEW", retryAt: -time.Hour},
	{status: "SENT", retryAt: noRetryTime},
	{status: "SENT", retryAt: -time.Hour, retries: 1},
	{status: "SENDING", retryAt: noRetryTime, updated: -time.Hour},
	{status: "SENDING", retryAt: -time.Hour, updated: -time.Hour, retries: 1},
	{status: "SENDING", retryAt: noRetryTime}, // expires while the relay runs
	{status: "FAILED", retryAt: noRetryTime, retries: 1},
	{status: "FAILED", retryAt: -time.Hour, retries: 1000},
	{status: "FAILED", retryAt: 3 * time.Second, retries: 1},
	{status: "FAILED", retryAt: 24 * time.Hour, retries: 1, blocks: true},
	{status: "DEAD", retryAt: noRetryTime, retries: 10, blocks: true},
}

// arbitraryIDs returns ascending row ids: mostly small, some negative, huge or at the limits of BIGINT.
func arbitraryIDs(random *rand.Rand, n int) (ids []int64) {
	bases := []int64{1, 1, 1, 1}
	for _, extreme := range []int64{math.MinInt64, -200, 1 << 31, 1 << 53, math.MaxInt64 - 199} {
		if random.IntN(2) == 0 {
			bases = append(bases, extreme)
			ids = append(ids, extreme, extreme+199)
		}
	}
	for range n {
		ids = append(ids, bases[random.IntN(len(bases))]+random.Int64N(200))
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// nowPlus is an SQL expression for the time that an application would write to the table.
func nowPlus(r *rig, d time.Duration) string {
	switch seconds := int(d.Seconds()); {
	case r.isPostgres():
		return fmt.Sprintf("now() + interval '%d seconds'", seconds)
	case r.server == onSQLite:
		return fmt.Sprintf("strftime('%%Y-%%m-%%dT%%H:%%M:%%fZ', 'now', '%d seconds')", seconds)
	case r.table == "outbox_event":
		return fmt.Sprintf("NOW() + INTERVAL %d SECOND", seconds)
	default:
		return fmt.Sprintf("UTC_TIMESTAMP(6) + INTERVAL %d SECOND", seconds)
	}
}

// fillArbitrarily writes rows in random states. It returns the events that must be published, and the number of
// rows that must stay unsent.
func fillArbitrarily(r *rig, random *rand.Rand, article bool) (want map[string][]string, unsent int) {
	columns := "id, event_id, aggregate_type, aggregate_id, event_type, payload, status, retry_count, next_retry_at, created_at"
	hasUpdatedAt := !article || !r.isPostgres()
	if hasUpdatedAt {
		columns += ", updated_at, topic"
	}
	words := strings.NewReplacer()
	if article && !r.isPostgres() {
		words = strings.NewReplacer("NEW", "PENDING", "SENDING", "PROCESSING", "FAILED", "PENDING", "DEAD", "FAILED")
	}
	want = map[string][]string{}
	blocked := map[string]bool{}
	var rows []string
	for _, id := range arbitraryIDs(random, 150) {
		l, key := leftovers[random.IntN(len(leftovers))], fmt.Sprint("a", random.IntN(25))
		eventID := fmt.Sprintf("%d/%s", id, l.status)
		retryAt := nowPlus(r, l.retryAt)
		if l.retryAt == noRetryTime {
			retryAt = "NULL"
			if !hasUpdatedAt { // NOT NULL in that table
				retryAt = nowPlus(r, l.updated)
			}
		}
		row := fmt.Sprintf("%d, '%s', 'Order', '%s', 'OrderCreated', '{}', '%s', %d, %s, %s",
			id, eventID, key, words.Replace(l.status), l.retries, retryAt, nowPlus(r, l.updated))
		if hasUpdatedAt {
			row += fmt.Sprintf(", %s, '%s'", nowPlus(r, l.updated), r.name)
		}
		rows = append(rows, "("+row+")")
		blocked[key] = blocked[key] || l.blocks
		switch {
		case l.status == "SENT":
		case blocked[key]:
			unsent++
		default:
			want[key] = append(want[key], eventID)
		}
	}
	overriding := ""
	if r.isPostgres() {
		overriding = "OVERRIDING SYSTEM VALUE"
	}
	r.exec(fmt.Sprintf("INSERT INTO %s (%s) %s VALUES %s", r.table, columns, overriding, strings.Join(rows, ", ")))
	return want, unsent
}

// Whatever the table holds, each key's unsent events are published once and in order, up to the first that blocks it.
func TestArbitraryTable_DueEventsArePublishedOnceInOrder(t *testing.T) {
	t.Parallel()
	first := tier.Seed(t)
	for i, claim := range []string{"lanes", "single", "rows", "lanes"} {
		for _, shape := range []string{"own", "article"} {
			seed := first + uint64(i)
			t.Run(fmt.Sprintf("%s/%s/seed=%d", claim, shape, seed), func(t *testing.T) {
				if i > 0 {
					tier.Full(t)
				}
				t.Parallel()
				eachDatabase(t, []string{onPostgres, onMySQL, onSQLite}, func(_ *testing.T, r *rig) {
					r.set("relay.claim", claim)
					drainArbitraryTable(r, rand.New(rand.NewPCG(seed, 0)), shape == "article")
				})
			})
		}
	}
}

func drainArbitraryTable(r *rig, random *rand.Rand, article bool) {
	if article {
		r.articleTable()
	} else {
		r.ownTable()
	}
	r.set("relay.claim_timeout", "4s")
	r.set("relay.batch", fmt.Sprint([]int{3, 20, 1000}[random.IntN(3)]))

	// An earlier life of the table leaves a saved position in the middle of the new rows.
	want := r.insert(100, 5)
	r.ok("run", "--until-drained")
	r.exec("DELETE FROM " + r.table)
	due, unsent := fillArbitrarily(r, random, article)
	appendEvents(want, due)

	// Rows due within seconds may or may not be awaited by --until-drained, so a plain relay goes first.
	relay := r.start("run")
	defer func() { require.Equal(r.t, want, r.published()) }() // also names the missing events after a timeout
	r.await("the due rows to be sent", func() bool { return r.count("status <> 'SENT'") <= unsent })
	require.Zero(r.t, relay.stop())
	r.ok("run", "--until-drained")
	require.Equal(r.t, unsent, r.count("status <> 'SENT'"))
}
