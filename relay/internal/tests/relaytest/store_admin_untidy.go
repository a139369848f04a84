package relaytest

import (
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/text/duration"
)

func untidyAdminCases() []storeCase {
	noStatus := func(tr Traits) bool { return tr.NoStatus }
	return []storeCase{
		{name: "Admin rejects a filter on an unmapped column", run: adminUnmappedFilter},
		{name: "Admin leaves a scheduled event out of the backlog age", run: adminScheduled, skip: noStatus},
		{name: "Admin repairs a scheduled event only if it is selected as one", run: adminScheduledRepairs, skip: noStatus},
		{name: "Admin finds the backlog behind scheduled events", run: adminBehindScheduled, skip: noStatus},
		{name: "Admin retries and discards abandoned claims only", run: adminAbandoned, skip: noStatus},
		{name: "Admin counts a dead row until it is deleted", run: adminDeletedDead},
	}
}

func (c *client) counts() event.Counts {
	c.Helper()
	counts, err := c.Counts(c.ctx, 1000)
	require.NoError(c, err)
	return counts
}

func (c *client) hasCreatedAt(eventID string) bool {
	c.Helper()
	row, _, err := c.Get(c.ctx, eventID)
	require.NoError(c, err)
	return !row.CreatedAt.IsZero()
}

func adminUnmappedFilter(b *bed) {
	c := b.open()
	b.commit(newRow("e1", "a"))
	if !b.h.Traits.NoTopic && !b.h.Traits.NoLastError && c.hasCreatedAt("e1") {
		b.Skip("all columns are mapped")
	}
	rejected := func(f event.Filter, column string) {
		_, err := c.List(b.ctx, f)
		errs := []error{err}
		if !b.h.Traits.NoStatus {
			_, _, retry := c.Retry(b.ctx, f, false)
			_, _, discard := c.Discard(b.ctx, f, "test", false)
			errs = append(errs, retry, discard)
		}
		for _, err := range errs {
			require.ErrorContains(b, err, "outbox.columns."+column)
			require.Equal(b, diagnosis.Usage, diagnosis.As(err).Kind)
		}
	}
	if !c.hasCreatedAt("e1") {
		rejected(event.Filter{Period: event.Period{Since: duration.Bound{Age: time.Hour}}}, "created_at")
	}
	if b.h.Traits.NoTopic {
		rejected(event.Filter{Topic: "orders"}, "topic")
	}
	if b.h.Traits.NoLastError {
		rejected(event.Filter{Error: "refused"}, "last_error")
	}
}

func adminScheduled(b *bed) {
	b.commit(newRow("tomorrow", "a"))
	c := b.open()
	c.wait("a backlog age", func() bool { return c.counts().OldestPendingAge > 0 || !c.hasCreatedAt("tomorrow") })
	b.table.Edit(b.T, "tomorrow", Edit{DueIn: ptr(24 * time.Hour)})
	counts := c.counts()
	require.Zero(b, counts.OldestPendingAge)
	require.Equal(b, event.Count{Exact: true}, counts.New)
	require.Equal(b, event.Count{Value: 1, Exact: true}, counts.Scheduled)
	require.Zero(b, counts.BlockedKeys.Value)
	require.Zero(b, counts.Failed.Value)
	done, _, err := c.Retry(b.ctx, event.Filter{Key: "a"}, false)
	require.NoError(b, err)
	require.Zero(b, done, "a retry must not send it early")
}

func adminScheduledRepairs(b *bed) {
	b.commit(newRow("canceled", "a"), newRow("advanced", "a"), newRow("due", "a"))
	for _, id := range []string{"canceled", "advanced"} {
		b.table.Edit(b.T, id, Edit{DueIn: ptr(24 * time.Hour)})
	}
	c := b.open()
	scheduled, isNew := event.Filter{States: []event.State{event.StateScheduled}}, event.Filter{States: []event.State{event.StateNew}}
	require.Equal(b, []string{"canceled", "advanced"}, b.list(c, scheduled))
	require.Equal(b, []string{"canceled", "advanced", "due"}, b.list(c, isNew))
	blocking, err := c.Doubts(b.ctx, 10)
	require.NoError(b, err)
	require.Empty(b, blocking)
	changed := func(done, _ int64, err error) int64 {
		require.NoError(b, err)
		return done
	}
	require.Zero(b, changed(c.Discard(b.ctx, isNew, "test", false)))
	require.EqualValues(b, 1, changed(c.Discard(b.ctx, event.Filter{EventIDs: []string{"canceled", "due"}}, "test", false)))
	require.EqualValues(b, 1, changed(c.Retry(b.ctx, scheduled, false)))
	require.Equal(b, []string{"advanced", "due"}, b.list(c, isNew))
	c.wait("the event to be due", func() bool { return c.counts().New.Value == 2 })
	require.Zero(b, c.counts().Dead.Value)
}

func adminBehindScheduled(b *bed) {
	b.commit(newRow("s1", "a"), newRow("s2", "a"), newRow("s3", "a"), newRow("s4", "a"), newRow("due", "a"))
	for _, id := range []string{"s1", "s2", "s3", "s4"} {
		b.table.Edit(b.T, id, Edit{DueIn: ptr(24 * time.Hour)})
	}
	counts, err := b.open().Counts(b.ctx, 2)
	require.NoError(b, err)
	require.Equal(b, event.Count{Value: 1, Exact: true}, counts.New)
	require.Equal(b, event.Count{Value: 2}, counts.Scheduled)
}

func adminAbandoned(b *bed) {
	b.commit(newRow("retried", "a"), newRow("discarded", "b"), newRow("live", "c"))
	for id, age := range map[string]time.Duration{"retried": time.Hour, "discarded": time.Hour, "live": 0} {
		b.table.Edit(b.T, id, Edit{State: ptr(event.StateSending), ClaimAge: &age})
	}
	c := b.open(func(o *event.StoreOptions) { o.ClaimTimeout = 10 * time.Minute })
	require.EqualValues(b, 3, c.counts().Sending.Value)
	c.wait("a backlog age", func() bool { return c.counts().OldestPendingAge > 0 || !c.hasCreatedAt("live") })
	require.Equal(b, []string{"retried", "discarded"}, b.list(c, event.Filter{States: []event.State{event.StateAbandoned}}))
	result := func(done, skipped int64, err error) [2]int64 {
		require.NoError(b, err)
		return [2]int64{done, skipped}
	}
	require.Equal(b, [2]int64{0, 1}, result(c.Discard(b.ctx, event.Filter{Key: "b"}, "test", false)), "selected by neither id nor state")
	require.Equal(b, [2]int64{1, 1}, result(c.Discard(b.ctx, event.Filter{EventIDs: []string{"discarded", "live"}}, "test", false)))
	require.Equal(b, [2]int64{1, 1}, result(c.Retry(b.ctx, event.Filter{States: []event.State{event.StateSending}}, false)))
	require.Equal(b, b.failedState(), b.row("retried").State)
	require.Equal(b, event.StateSending, b.row("live").State)
	if c.KeepsDiscarded() {
		require.Equal(b, []string{"discarded"}, b.list(c, event.Filter{States: []event.State{event.StateDiscarded}}))
	}
	require.Equal(b, []string{"retried"}, ids(c.until("the retried row", func(got []*event.Event) bool { return len(got) > 0 })))
}

func adminDeletedDead(b *bed) {
	c := b.open()
	b.commit(newRow("dead", "a"))
	require.Equal(b, []string{"dead"}, c.fetch())
	rows := []event.RowID{b.row("dead").ID}
	c.settle(c.outcome("dead", event.StateDead))
	expect := func(dead int) {
		counts := c.counts()
		require.Zero(b, counts.New.Value)
		require.EqualValues(b, dead, counts.Dead.Value)
		require.EqualValues(b, dead, counts.BlockedKeys.Value)
		still, err := c.StillBlocking(b.ctx, rows)
		require.NoError(b, err)
		require.Len(b, still, dead)
	}
	expect(1)
	b.table.Edit(b.T, "dead", Edit{Delete: true})
	expect(0)
}
