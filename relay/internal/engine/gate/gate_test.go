package gate

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func keyed(row RowID, key string, read uint64) *Event { return &Event{Row: row, Key: &key, Seq: read} }

func taken(g *Gate, evs ...*Event) {
	for _, e := range evs {
		g.Admit([]*Event{e})
	}
}

func reopened(g *Gate) []KeyRow {
	f := g.Snapshot(false)
	return f.Reopened
}

// TestGate_ReopensOnlyWhenNothingIsInFlight walks through the race that the gate's rule is made for.
func TestGate_ReopensOnlyWhenNothingIsInFlight(t *testing.T) {
	t.Parallel()
	wakes := 0
	g := NewGate(Options{OnReopen: func() { wakes++ }})
	one, two := keyed("1", "k", 1), keyed("2", "k", 2)
	taken(g, one, two)                            // two is in the batch behind
	g.BlockUnavailable(one, "t", time.Unix(3, 0)) // the partition of one is busy
	g.BlockReturning(one)
	g.Return(one)
	g.TopicResponded("t") // the partition answers, nothing blocks any more
	require.Empty(t, reopened(g), "two is still under way")
	require.False(t, g.MaySend(two), "and must not pass one")
	g.BlockReturning(two)
	g.Return(two)
	require.Equal(t, 1, wakes)
	require.Equal(t, []KeyRow{{Key: "k", Row: "1"}}, reopened(g))
	require.Empty(t, g.keys)
}

// TestGate_ReadOlderThanReopeningBlocksAgain: a Fetch that began before the key was blocked must not bring its later
// rows past those that were returned meanwhile.
func TestGate_ReadOlderThanReopeningBlocksAgain(t *testing.T) {
	t.Parallel()
	g := NewGate(Options{})
	one, two := keyed("1", "k", 1), keyed("2", "k", 2)
	taken(g, one)
	require.Empty(t, reopened(g)) // the Fetch that will bring two takes its snapshot
	g.BlockReturning(one)
	g.Return(one)
	taken(g, two)
	require.False(t, g.MaySend(two))
	require.Empty(t, reopened(g))
	g.BlockReturning(two)
	g.Return(two)
	require.Equal(t, []KeyRow{{Key: "k", Row: "1"}}, reopened(g))
}

// TestGate_LateRowBelowHead: a row that was committed late, and returned because a later one
// blocks the key, must be looked for below that one.
func TestGate_LateRowBelowHead(t *testing.T) {
	t.Parallel()
	g := NewGate(Options{})
	nine, ten := keyed("9", "k", 2), keyed("10", "k", 1)
	taken(g, ten, nine)
	g.BlockFailed(ten, Failed)
	require.False(t, g.MaySend(nine))
	g.BlockReturning(nine)
	g.Return(nine)
	g.Settle(ten, Sent)
	require.Equal(t, []KeyRow{{Key: "k", Row: "9"}}, reopened(g))
}

// TestGate_RowsFoundAtStartupBlockTheirKeys: a restart does not let their successors pass.
func TestGate_RowsFoundAtStartupBlockTheirKeys(t *testing.T) {
	t.Parallel()
	g := NewGate(Options{})
	g.blockIdle([]BlockingRow{{Row: "1", Key: "k", State: Failed}, {Row: "2", Key: "k", State: Dead}, {Row: "3", Key: "l", State: Dead}})
	require.Equal(t, 2, g.BlockedKeys())
	f := g.Snapshot(false)
	require.ElementsMatch(t, []KeyRow{{Key: "k", Row: "1"}, {Key: "l", Row: "3"}}, f.Blocked)
	require.Empty(t, f.Skip)
	head, next := keyed("1", "k", 1), keyed("4", "k", 2)
	taken(g, head, next)
	require.True(t, g.MaySend(head))
	require.False(t, g.MaySend(next))
	g.Settle(head, Sent)
	g.BlockReturning(next)
	g.Return(next)
	require.Empty(t, reopened(g), "row 2 is still dead")
	g.Checked([]RowID{"2", "3"}, []RowID{"3"}) // an operator discarded row 2
	require.Equal(t, []KeyRow{{Key: "k", Row: "1"}}, reopened(g))
	require.Equal(t, 1, g.BlockedKeys())
}

// TestGate_HeadWaitingInMemoryIsSkipped: the head of a key that waits in memory is NEW in the table and must not
// come again before its wait is over.
func TestGate_HeadWaitingInMemoryIsSkipped(t *testing.T) {
	t.Parallel()
	g := NewGate(Options{})
	e := keyed("7", "k", 1)
	taken(g, e)
	g.BlockUnavailable(e, "t", time.Unix(3, 0))
	g.BlockReturning(e)
	g.Return(e)
	f := g.Snapshot(false)
	require.Equal(t, []RowID{"7"}, f.Skip)
	g.ExpireWaits(time.Unix(2, 0))
	require.Empty(t, reopened(g))
	g.ExpireWaits(time.Unix(3, 0))
	require.Equal(t, []KeyRow{{Key: "k", Row: "7"}}, reopened(g))
}

// TestGate_FailedHeadWaits: a head that is FAILED in the table keeps its key blocked when its wait is over,
// and comes when the table brings it.
func TestGate_FailedHeadWaits(t *testing.T) {
	t.Parallel()
	g := NewGate(Options{OnReopen: func() { t.Error("the key opened") }})
	g.blockIdle([]BlockingRow{{Row: "1", Key: "k", State: Failed}})
	head := keyed("1", "k", 1)
	head.State = Failed
	taken(g, head)
	g.BlockUnavailable(head, "t", time.Unix(3, 0))
	g.BlockReturning(head)
	g.Return(head)
	f := g.Snapshot(false)
	require.Equal(t, []RowID{"1"}, f.Skip)
	g.TopicResponded("t")
	f = g.Snapshot(false)
	require.Empty(t, f.Skip)
	require.Equal(t, []KeyRow{{Key: "k", Row: "1"}}, f.Blocked)
	again := keyed("1", "k", 9)
	taken(g, again)
	require.True(t, g.MaySend(again))
	require.True(t, g.MayFail(again), "its own having been returned does not keep it from failing")
}

// TestGate_RowFoundInTableWaitsForLateResults: a lane comes back while records of it are still unacknowledged. A row that another
// relay has marked FAILED meanwhile is not sent ahead of their answers.
func TestGate_RowFoundInTableWaitsForLateResults(t *testing.T) {
	t.Parallel()
	g := NewGate(Options{Lanes: 1})
	late := keyed("1", "k", 1)
	taken(g, late)
	g.BlockLate(late)
	g.blockAndVerify([]BlockingRow{{Row: "2", Key: "k", State: Failed}})
	f := g.Snapshot(false)
	require.Equal(t, []KeyRow{{Key: "k", Row: "1"}}, f.Blocked)
	head := keyed("2", "k", 2)
	taken(g, head)
	require.False(t, g.MaySend(head))
	g.BlockReturning(head)
	g.Return(head)
	g.Settle(late, Sent)
	f = g.Snapshot(false)
	require.Equal(t, []KeyRow{{Key: "k", Row: "2"}}, f.Blocked)
	again := keyed("2", "k", 3)
	taken(g, again)
	require.True(t, g.MaySend(again))
	require.True(t, g.MayFail(again))
}

// TestGate_LostMark: only the table knows what a row is whose mark may have been written by a try of
// which nothing was heard.
func TestGate_LostMark(t *testing.T) {
	t.Parallel()
	g := NewGate(Options{})
	e := keyed("1", "k", 1)
	taken(g, e)
	g.BlockFailed(e, Failed)
	g.SettleLost(e, Failed)
	require.Equal(t, 1, g.BlockedKeys(), "it may be FAILED by our own mark")
	require.True(t, g.NeedsCheck())
	require.False(t, g.Idle())
	require.Equal(t, []RowID{"1"}, g.RowsToCheck(10))
	g.Checked([]RowID{"1"}, []RowID{"1"})
	require.False(t, g.NeedsCheck())
	require.Equal(t, 1, g.BlockedKeys())
	g.Checked([]RowID{"1"}, nil)
	require.Zero(t, g.BlockedKeys())
}

// TestGate_OnDead: a dead event holds its key or lets it go, and not before it is marked.
func TestGate_OnDead(t *testing.T) {
	t.Parallel()
	for onDead, opens := range map[string]int{"hold": 0, "skip": 1} {
		g := NewGate(Options{SkipDead: onDead == "skip"})
		e, next := keyed("1", "k", 1), keyed("2", "k", 2)
		taken(g, e, next)
		g.BlockFailed(e, Dead)
		require.False(t, g.MaySend(next), onDead)
		g.BlockReturning(next)
		g.Return(next)
		require.Empty(t, reopened(g), "the row is not marked yet")
		g.Settle(e, Dead)
		require.Len(t, reopened(g), opens, onDead)
	}
}

// TestGate_OnlyTheOldestEventMayFail: an earlier event that was returned is still NEW.
func TestGate_OnlyTheOldestEventMayFail(t *testing.T) {
	t.Parallel()
	g := NewGate(Options{})
	one, two, three := keyed("1", "k", 1), keyed("2", "k", 2), keyed("3", "k", 3)
	taken(g, one, two, three)
	g.BlockReturning(two)
	g.Return(two)
	require.True(t, g.MayFail(one))
	require.False(t, g.MayFail(three), "two is NEW and comes first")
	g.BlockFailed(one, Failed)
	require.True(t, g.MayFail(one))
	require.False(t, g.MayFail(three))
	require.True(t, g.MayFail(&Event{Row: "4"}), "without a key nothing comes before")

	g = NewGate(Options{})
	taken(g, one, two)
	g.BlockLate(one)
	g.BlockLate(two)
	g.BlockUnavailable(one, "t", time.Unix(3, 0)) // the answer for one comes late: it was not written
	g.BlockReturning(one)
	g.Return(one)
	g.TopicResponded("t")
	require.False(t, g.MayFail(two), "one is NEW, though it no longer blocks")
}

// TestGate_FailedFetch: what a Fetch was told must be told again when it fails.
func TestGate_FailedFetch(t *testing.T) {
	t.Parallel()
	g := NewGate(Options{})
	e := keyed("1", "k", 1)
	taken(g, e)
	g.BlockReturning(e)
	g.Return(e)
	first := reopened(g)
	require.Len(t, first, 1)
	require.Empty(t, reopened(g))
	g.Restore(Snapshot{Reopened: first})
	require.Equal(t, first, reopened(g))
	require.Empty(t, g.keys)
}

func TestGate_ScheduledEventWaitsForAFailedRowWithAHigherID(t *testing.T) {
	t.Parallel()
	due := time.Unix(100, 0)
	for name, c := range map[string]struct {
		due, created time.Time
		waits        bool
	}{
		"not scheduled":           {},
		"unknown creation time":   {due: due, waits: true},
		"created before it's due": {due: due, created: due.Add(-time.Second), waits: true},
		"created once it was due": {due: due, created: due},
	} {
		g := NewGate(Options{})
		g.AddBarriers([]BlockingRow{{Row: "2", Key: "k", State: Dead, Created: c.created}})
		g.AddBarriers([]BlockingRow{{Row: "2", Key: "k", State: Dead}})
		e := keyed("1", "k", 1)
		e.State, e.Due = New, c.due
		g.ApplyBarriers([]*Event{e}, true)
		taken(g, e)
		require.Equal(t, !c.waits, g.MaySend(e), name)
	}
}

func TestGate_FailedRowIsNotRetriedAheadOfRowsThatTheStoreHoldsBack(t *testing.T) {
	t.Parallel()
	g := NewGate(Options{HeldByStore: func(key string) bool { return key == "held" }})
	g.AddBarriers([]BlockingRow{{Row: "2", Key: "held", State: Failed}, {Row: "3", Key: "free", State: Failed}})
	g.Snapshot(false)
	g.ApplyBarriers(nil, true)
	require.Equal(t, []KeyRow{{"free", "3"}}, g.Snapshot(false).Blocked)
	require.False(t, g.AwaitsClaim(), "a drain must not wait for the held key")
}

func TestGate_RowFoundDuringAReadBlocksItsKeyAfterOneMoreRead(t *testing.T) {
	t.Parallel()
	g, found := NewGate(Options{}), []BlockingRow{{Row: "2", Key: "k", State: Dead}}
	g.Snapshot(false)
	g.AddBarriers(found)
	require.True(t, g.ApplyBarriers(nil, true), "the next read must follow at once")
	require.Empty(t, g.Snapshot(false).Blocked)
	g.AddBarriers(found) // Stores report such a row in every read, which must not postpone it again.
	g.ApplyBarriers(nil, true)
	require.Equal(t, []KeyRow{{"k", "2"}}, g.Snapshot(false).Blocked)
	require.False(t, g.ApplyBarriers(nil, true))
}

func TestGate_EventsOfAFailedReadAreReadAgainAfterThoseInFlight(t *testing.T) {
	t.Parallel()
	g, inFlight := NewGate(Options{}), keyed("1", "busy", 1)
	taken(g, inFlight)
	g.Reread([]*Event{keyed("2", "busy", 0), keyed("3", "idle", 0), keyed("4", "idle", 0), {Row: "5"}})
	require.Equal(t, []KeyRow{{"idle", "3"}}, g.Snapshot(false).Reopened)
	g.Settle(inFlight, Sent)
	require.Equal(t, []KeyRow{{"busy", "2"}}, g.Snapshot(false).Reopened)
	require.Empty(t, g.Dump())
}

// TestOlderOf covers ids of every kind.
func TestOlderOf(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ a, b, want RowID }{
		{"9", "10", "9"}, {"10", "9", "9"}, {"10", "10", "10"}, {"123", "99", "99"}, {"99", "123", "99"},
		{"b", "a", "b"}, {"10", "a", "10"}, {"-1", "5", "-1"}, {"", "5", ""},
	} {
		require.Equal(t, c.want, olderOf(c.a, c.b), fmt.Sprintf("%q %q", c.a, c.b))
	}
}
