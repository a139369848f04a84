package verify

import (
	"cmp"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/ops/extsort"
)

const second, hour, start, relayHeaders = 1000, 3_600_000, 1_700_000_000_000, 1<<len(profileHeaders) - 1

func TestAbsentRowIsMissingOnlyIfNoOtherProducerCanHaveSentIt(t *testing.T) {
	row := func(id string, at int64) entry {
		return entry{IsRow: true, Seq: 1, ID: id, Time: start + at, Created: start + at, Sum: digest{Key: 1, Value: 1}, Profile: relayHeaders}
	}
	record := func(id string, at int64, value uint64, profile uint8) entry {
		return entry{ID: id, Time: start + at, Sum: digest{Key: 1, Value: value}, Profile: profile}
	}
	undated := func(sent int64) entry {
		return entry{IsRow: true, Seq: 1, ID: "p-1", Sent: start + sent, SentKnown: true}
	}
	under := func(key uint64, e entry) entry { e.Sum.Key = key; return e }
	committed := func(key uint64, id string) entry {
		return entry{ID: id, Time: start, Sum: digest{Key: key, Value: 1}, Transactional: true}
	}
	old, debezium := record("", 0, 2, 0), row("p-1", 0)
	debezium.Profile = 0
	for name, c := range map[string]struct {
		entries       []entry
		compact, lost bool
	}{
		"time rounded up":                   {entries: []entry{old, row("p-1", second/2)}},
		"same key, just after cutover":      {entries: []entry{old, row("p-1", 2*second)}},
		"same key, a minute later":          {entries: []entry{old, row("p-1", 60*second)}},
		"same key, over a minute later":     {entries: []entry{old, row("p-1", 61*second)}, lost: true},
		"other key, just after cutover":     {entries: []entry{under(9, old), row("p-1", 2*second)}, lost: true},
		"same key, but with an id":          {entries: []entry{record("x", 0, 2, 0), row("p-1", 2*second)}, lost: true},
		"same value, clocks differ":         {entries: []entry{record("", 0, 1, 0), row("p-1", 30*second)}},
		"same value under another key":      {entries: []entry{{Time: start, Sum: digest{Key: 9, Value: 1}}, row("p-1", 30*second)}, lost: true},
		"a value that repeats":              {entries: []entry{record("", 0, 1, 0), record("", 1, 1, 0), row("p-1", 30*second)}},
		"it repeats over a minute earlier":  {entries: []entry{record("", 0, 1, 0), record("", 1, 1, 0), row("p-1", 90*second)}, lost: true},
		"transaction, other keys":           {entries: []entry{committed(0, "p-2"), committed(9, "p-3"), row("p-1", 0)}, lost: true},
		"transaction, same key":             {entries: []entry{committed(0, "p-2"), committed(1, "p-3"), committed(9, "p-4"), row("p-1", 0)}},
		"foreign beside a transaction":      {entries: []entry{under(9, record("x", 0, 1, 0)), committed(0, "p-2"), debezium}},
		"no prefix, transaction, other key": {entries: []entry{committed(9, "1"), row("p-1", 0)}, lost: true},
		"no prefix, transaction, same key":  {entries: []entry{committed(1, "1"), row("p-1", hour)}},
		"a later row shows the clock":       {entries: []entry{old, row("p-1", 30*second), row("p-2", hour+30*second), record("p-2", hour, 1, relayHeaders)}},
		"a later row shows the zone":        {entries: []entry{old, row("p-1", 8*hour), row("p-2", 9*hour), record("p-2", 2*hour, 1, relayHeaders)}},
		"no created_at, before cutover":     {entries: []entry{old, undated(10 * second)}},
		"no created_at, after cutover":      {entries: []entry{old, undated(hour)}, lost: true},
		"no created_at, same key":           {entries: []entry{old, under(1, undated(hour))}, lost: true},
		"compacted under another key":       {entries: []entry{{Time: start, Sum: digest{Key: 9, Value: 9}}, row("p-1", -hour)}, compact: true},
		"old producer wrote our ids":        {entries: []entry{row("p-1", 0), row("p-2", 0), record("p-2", hour, 1, 1)}, lost: true},
		"prefix was set later":              {entries: []entry{row("p-1", 0), record("1", 0, 1, relayHeaders)}},
		"another outbox, same number":       {entries: []entry{row("p-1", 0), record("1", 0, 2, relayHeaders)}, lost: true},
		"another outbox, same value":        {entries: []entry{row("p-1", 0), record("q-1", 0, 1, relayHeaders)}, lost: true},
	} {
		t.Run(name, func(t *testing.T) {
			eachMatch(t, c.compact, c.entries, func(m *matcher) {
				require.Equal(t, 1, len(m.Missing)+len(m.UnidentifiedEvents))
				require.Equal(t, c.lost, len(m.Missing) == 1)
			})
		})
	}
}

// eachMatch matches the entries in memory and on disk. Rows have no receipts, and the default topic is "t".
func eachMatch(t *testing.T, compact bool, entries []entry, check func(*matcher)) {
	for _, inMemory := range []int{1, extsort.RunEntries} {
		m := newMatcher(map[string]*topic{"t": {compacted: compact}, "u": {}}, 5, inMemory)
		t.Cleanup(m.close)
		m.prefix = "p-"
		for i, e := range entries {
			if e.At = (Position{cmp.Or(e.At.Topic, "t"), 0, int64(i)}); e.IsRow {
				e.At.Offset = -1
			}
			require.NoError(t, m.add(&e))
		}
		require.NoError(t, m.finish(t.Context()))
		check(m)
	}
}

func TestEveryUnidentifiedRowFailsTheCheck(t *testing.T) {
	row := func(seq, at int64) entry {
		return entry{IsRow: true, Seq: seq, ID: fmt.Sprint("p-", seq), Time: start + at, Sum: digest{Key: uint64(seq), Value: 1}}
	}
	record := func(seq, at int64) entry {
		return entry{ID: fmt.Sprint("p-", seq), Time: start + at, Sum: digest{Key: uint64(seq), Value: 1}, Profile: relayHeaders}
	}
	withoutID := func(e entry) entry { e.ID = ""; return e }
	test := entry{Time: start + 9*hour, Sum: digest{Key: 99, Value: 99}}
	for name, entries := range map[string][]entry{
		"between two records":           {row(1, 0), record(1, 0), row(2, hour), row(3, 2*hour), record(3, 2*hour), test},
		"before the first record":       {row(1, 0), test, row(2, hour), record(2, hour)},
		"no record at all":              {row(1, 0), test},
		"its key has a record":          {row(1, 0), record(1, 0), row(2, hour), withoutID(record(2, hour))},
		"published without an event id": {row(1, 0), record(1, 0), withoutID(row(2, hour)), withoutID(record(2, hour))},
	} {
		t.Run(name, func(t *testing.T) {
			eachMatch(t, false, entries, func(m *matcher) {
				require.Zero(t, m.Totals)
				require.Len(t, m.UnidentifiedEvents, 1)
				require.True(t, m.Failed())
			})
		})
	}
	eachMatch(t, false, []entry{row(1, 0), record(1, 0), test}, func(m *matcher) { require.False(t, m.Failed()) })
}
