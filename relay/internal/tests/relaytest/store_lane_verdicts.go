package relaytest

import (
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
)

func laneVerdictCases() []storeCase {
	lanes := event.ClaimLanes
	noStatus := func(tr Traits) bool { return tr.NoStatus }
	return []storeCase{
		{name: "a late verdict is told before later events of its key", run: verdictTold, only: lanes, skip: noStatus},
		{name: "a late verdict on an event that was handed back is told", run: verdictBehind, only: lanes, skip: noStatus},
		{name: "a late verdict on an event that was passed over is told", run: verdictPassed, only: lanes, skip: noStatus},
		{name: "a late verdict on an event that committed late is told", run: verdictInGap, only: lanes, skip: func(tr Traits) bool { return tr.OneWriter || tr.NoStatus }},
		{name: "what blocks no key of these lanes is not told", run: verdictOfNoInterest, only: lanes, skip: noStatus},
	}
}

// told reads until the table has no more to give. No event may come before what is in doubt of its key has been told;
// events of keys that are told to be in doubt go back, as the relay hands them back.
func (c *client) told() (events []string, doubts map[string]event.Doubt) {
	c.Helper()
	doubts = map[string]event.Doubt{}
	for more := true; more; {
		got := c.fetchOnce(1000, 1<<20)
		more = got.More
		for _, d := range got.Doubts {
			require.Empty(c, c.headOf(d.Key), "told of a key that is known to be blocked")
			require.NotContains(c, c.busy, d.Row)
			doubts[d.Key] = d
		}
		for key, d := range doubts {
			if c.headOf(key) == "" {
				c.blocked = append(c.blocked, event.Blocked{Key: key, Head: d.Row})
			}
		}
		for _, e := range got.Events {
			if c.headOf(*e.Key) == "" {
				events = append(events, e.ID)
			} else {
				delete(c.busy, e.Row)
			}
		}
	}
	return events, doubts
}

// wantTold holds that the rows in doubt are told with their states, and nothing else.
func (b *bed) wantTold(doubts map[string]event.Doubt, want map[string]event.State) {
	b.Helper()
	require.Len(b, doubts, len(want))
	for id, state := range want {
		row := b.row(id)
		found := false
		for _, d := range doubts {
			if d.Row == row.ID {
				found = true
				require.Equal(b, state, d.State, id)
			}
		}
		require.True(b, found, "%s is in doubt and was not told", id)
	}
}

// verdictTold: a relay that has lost its lanes judges what it had read; the new owner has not read that yet.
func verdictTold(b *bed) {
	b.commit(events("e", 2, "a", "b")...)
	late, owner := b.open(), b.open(second)
	require.Len(b, late.fetch(), 2)
	late.settle(late.outcome("e00001", event.StateFailed), late.outcome("e00002", event.StateDead))
	b.commit(events("f", 3, "a", "b", "c")...)
	got, doubts := owner.told()
	require.Equal(b, []string{"f00003"}, got)
	b.wantTold(doubts, map[string]event.State{"e00001": event.StateFailed, "e00002": event.StateDead})
	b.commit(events("g", 3, "a", "b", "c")...)
	got, doubts = owner.told()
	require.Equal(b, []string{"g00003"}, got)
	require.Empty(b, doubts)
	b.due("e00001")
	require.Equal(b, []string{"e00001"}, owner.fetch(), "its time has come")
	owner.sent("e00001")
	owner.reopen("a")
	require.Equal(b, []string{"f00001", "g00001"}, owner.fetch())
	b.discard(owner, "e00002")
	owner.reopen("b")
	require.Equal(b, []string{"f00002", "g00002"}, owner.fetch())
	owner.sent(ids(values(owner.busy))...)
	got, doubts = owner.told()
	require.Empty(b, got)
	require.Empty(b, doubts)
}

// verdictBehind: the new owner has read the event, and handed it back.
func verdictBehind(b *bed) {
	b.commit(events("e", 6, "a", "b", "c")...)
	late, owner := b.open(), b.open(second)
	require.Len(b, late.fetch(), 6)
	require.Len(b, owner.fetch(), 6)
	for _, id := range []string{"e00001", "e00002", "e00004", "e00005"} {
		delete(owner.busy, b.row(id).ID)
	}
	late.settle(late.outcome("e00001", event.StateFailed), late.outcome("e00002", event.StateDead), late.outcome("e00003", event.StateFailed))
	got, doubts := owner.told()
	require.Empty(b, got)
	b.wantTold(doubts, map[string]event.State{"e00001": event.StateFailed, "e00002": event.StateDead})
}

// verdictPassed: the new owner has passed over the event while its key was blocked.
func verdictPassed(b *bed) {
	b.commit(events("e", 6, "a", "b")...)
	late, owner := b.open(), b.open(second)
	require.Len(b, late.fetch(), 6)
	require.Equal(b, []string{"e00001"}, ids(owner.fetchOnce(1, 1<<20).Events))
	owner.settle(owner.outcome("e00001", event.StateFailed))
	owner.block("a", "e00001")
	require.Equal(b, []string{"e00002", "e00004", "e00006"}, owner.fetch())
	late.settle(late.outcome("e00003", event.StateDead))
	b.due("e00001")
	require.Equal(b, []string{"e00001"}, owner.fetch())
	owner.sent("e00001", "e00002", "e00004", "e00006")
	owner.reopen("a")
	got, doubts := owner.told()
	require.Empty(b, got)
	b.wantTold(doubts, map[string]event.State{"e00003": event.StateDead})
	b.discard(owner, "e00003")
	owner.reopen("a")
	require.Equal(b, []string{"e00005"}, owner.fetch())
}

// verdictInGap: the event commits behind others that the new owner has read, and is judged before that looks.
func verdictInGap(b *bed) {
	late, owner := b.open(), b.open(second)
	for i, state := range []event.State{event.StateFailed, event.StateDead} {
		n := string(rune('a' + i))
		tx := b.table.Begin(b.T)
		tx.Insert(newRow(n+"1", "a"+n))
		b.commit(newRow(n+"2", "b"+n))
		require.Equal(b, []string{n + "2"}, owner.fetch())
		owner.sent(n + "2")
		tx.Commit()
		require.Contains(b, late.fetch(), n+"1")
		late.settle(late.outcome(n+"1", state))
		b.commit(newRow(n+"3", "a"+n))
		got, doubts := owner.told()
		require.Empty(b, got)
		b.wantTold(doubts, map[string]event.State{n + "1": state})
	}
}

// verdictOfNoInterest: what is given up, of another lane, or DEAD where DEAD blocks nothing.
func verdictOfNoInterest(b *bed) {
	one, other := keyIn(1, 0), keyIn(2, 0)
	given := keyIn(1, 1)
	b.commit(events("e", 3, one, given, other)...)
	late, owner := b.open(), b.openLaneless(second)
	owner.own(lanes(1)...)
	skip := b.open(func(o *event.StoreOptions) { o.Relay, o.OnDead = "relay-3", event.OnDeadSkip })
	require.Len(b, late.fetch(), 3)
	late.settle(late.outcome("e00001", event.StateDead), late.outcome("e00002", event.StateDead), late.outcome("e00003", event.StateFailed))
	b.discard(late, "e00002")
	b.commit(events("f", 3, one, given, other)...)
	got, doubts := owner.told()
	require.Equal(b, []string{"f00002"}, got)
	b.wantTold(doubts, map[string]event.State{"e00001": event.StateDead})

	got, doubts = skip.told()
	require.Equal(b, []string{"f00001", "f00002"}, got)
	b.wantTold(doubts, map[string]event.State{"e00003": event.StateFailed})
}
