package relaytest

import (
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
)

// leftoverCases start from rows that another relay or an operator left behind.
func leftoverCases() []storeCase {
	noStatus := func(tr Traits) bool { return tr.NoStatus }
	return []storeCase{
		{name: "expired claims of another relay are due and can be settled", run: expiredClaims, skip: noStatus},
		{name: "a fresh claim of another relay blocks its key until it expires", run: freshClaim, skip: noStatus},
		{name: "a claim that appears while reading is reported", run: lateClaim, skip: noStatus, except: event.ClaimRows},
		{name: "a takeover marks a claimed row that was sent", run: claimedAndSent, skip: noStatus, only: event.ClaimLanes},
		{name: "a failed row without a retry time is due", run: failedWithoutTime, skip: noStatus},
		{name: "a retry comes due after many empty reads", run: retryAfterQuiet, skip: noStatus},
	}
}

func (b *bed) claimedAgo(id string, age time.Duration) {
	b.Helper()
	b.table.Edit(b.T, id, Edit{State: ptr(event.StateSending), ClaimAge: &age})
}

func (c *client) await(want ...string) {
	c.Helper()
	got := c.until("due events", func(evs []*event.Event) bool { return len(evs) >= len(want) })
	require.ElementsMatch(c, want, ids(got))
}

func expiredClaims(b *bed) {
	b.commit(newRow("e1", "a"), newRow("e2", "b"), newRow("e3", "c"))
	b.claimedAgo("e1", time.Hour)
	b.claimedAgo("e2", -8*time.Hour) // written in another time zone
	b.claimedAgo("e3", time.Hour)
	c := b.open()
	c.await("e1", "e2", "e3")
	c.sent("e1", "e2")
	c.settle(c.outcome("e3", event.StateFailed))
	require.Equal(b, event.StateSent, b.row("e1").State)
	require.Equal(b, event.StateSent, b.row("e2").State)
	require.Equal(b, 1, b.row("e3").RetryCount)
	require.Empty(b, c.fetch())
}

func longClaims(o *event.StoreOptions) { o.ClaimTimeout = 10 * time.Minute }

func freshClaim(b *bed) {
	b.commit(newRow("e1", "a"), newRow("e2", "a"), newRow("e3", "b"))
	b.claimedAgo("e1", 0)
	row := b.row("e1").ID
	c := b.open(longClaims)
	ds, err := c.Doubts(b.ctx, 10)
	require.NoError(b, err)
	require.Equal(b, []event.Doubt{{Row: row, Key: "a", State: event.StateSending}}, withoutTimes(ds))
	c.block("a", "e1")
	require.Equal(b, []string{"e3"}, c.fetch())
	still, err := c.StillBlocking(b.ctx, []event.RowID{row})
	require.NoError(b, err)
	require.Equal(b, []event.RowID{row}, still)

	b.claimedAgo("e1", time.Hour)
	c.await("e1")
	c.sent("e1")
	c.reopen("a")
	c.await("e2")
}

func lateClaim(b *bed) {
	c := b.open(longClaims)
	require.Empty(b, c.fetch())
	b.commit(newRow("e1", "a"), newRow("e2", "a"))
	b.claimedAgo("e1", 0)
	var ds []event.Doubt
	c.wait("the later event", func() bool {
		got := c.fetchOnce(10, 1<<20)
		ds = append(ds, got.Doubts...)
		require.NotContains(b, ids(got.Events), "e1")
		return len(got.Events) > 0
	})
	require.Contains(b, withoutTimes(ds), event.Doubt{Row: b.row("e1").ID, Key: "a", State: event.StateSending})
}

func claimedAndSent(b *bed) {
	b.commit(newRow("e1", "a"))
	b.claimedAgo("e1", time.Hour)
	row := b.row("e1").ID
	c := b.open()
	left, err := c.Unsettled(b.ctx, []event.RowID{row})
	require.NoError(b, err)
	require.Equal(b, []event.UnsettledRow{{Row: row, EventID: "e1", State: event.StateSending}}, left)
	c.settle(event.Outcome{Row: row, EventID: "e1", From: event.StateSending, State: event.StateSent, Receipt: event.Receipt{Topic: "orders"}})
	require.Equal(b, event.StateSent, b.row("e1").State)
	require.Empty(b, c.fetch())
}

func failedWithoutTime(b *bed) {
	b.commit(newRow("e1", "a"), newRow("e2", "b"))
	b.table.Edit(b.T, "e1", Edit{State: ptr(event.StateFailed), RetryCount: ptr(1)})
	c := b.open()
	c.await("e1", "e2")
	c.sent("e1", "e2")
	require.Equal(b, event.StateSent, b.row("e1").State)
}

// withoutTimes clears Doubt.CreatedAt, which is optional.
func withoutTimes(ds []event.Doubt) []event.Doubt {
	for i := range ds {
		ds[i].CreatedAt = time.Time{}
	}
	return ds
}

// A store may stop reading retries in full while it finds none, but it must notice each one that comes due.
func retryAfterQuiet(b *bed) {
	b.commit(newRow("e1", "a"))
	c := b.open()
	c.await("e1")
	c.block("a", "e1")
	for range 2 {
		c.settle(c.outcome("e1", event.StateFailed))
		for range 110 {
			require.Empty(b, c.fetch())
		}
		b.due("e1")
		c.await("e1")
	}
}
