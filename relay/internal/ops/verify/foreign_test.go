package verify

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAbsentRowIsMissingOnlyIfNoOtherProducerCanHaveSentIt(t *testing.T) {
	const second, hour, start, relayHeaders = 1000, 3_600_000, 1_700_000_000_000, 1<<len(profileHeaders) - 1
	row := func(id string, at int64) entry {
		return entry{IsRow: true, Seq: 1, ID: id, Time: start + at, Created: start + at, Sum: digest{Key: 1, Value: 1}, Profile: relayHeaders}
	}
	record := func(id string, at int64, value uint64, profile uint8) entry {
		return entry{ID: id, Time: start + at, Sum: digest{Key: 1, Value: value}, Profile: profile}
	}
	undated := func(sent int64) entry {
		return entry{IsRow: true, Seq: 1, ID: "p-1", Sent: start + sent, SentKnown: true}
	}
	old := record("", 0, 2, 0)
	for name, c := range map[string]struct {
		entries       []entry
		compact, lost bool
	}{
		"time rounded up":               {entries: []entry{old, row("p-1", second/2)}},
		"same key, just after cutover":  {entries: []entry{old, row("p-1", 2*second)}, lost: true},
		"same value, clocks differ":     {entries: []entry{record("", 0, 1, 0), row("p-1", 30*second)}},
		"same value under another key":  {entries: []entry{{Time: start, Sum: digest{Key: 9, Value: 1}}, row("p-1", 30*second)}, lost: true},
		"a value that repeats":          {entries: []entry{record("", 0, 1, 0), record("", 1, 1, 0), row("p-1", 30*second)}, lost: true},
		"a later row shows the clock":   {entries: []entry{old, row("p-1", 30*second), row("p-2", hour+30*second), record("p-2", hour, 1, relayHeaders)}},
		"a later row shows the zone":    {entries: []entry{old, row("p-1", 8*hour), row("p-2", 9*hour), record("p-2", 2*hour, 1, relayHeaders)}},
		"no created_at, before cutover": {entries: []entry{old, undated(10 * second)}},
		"no created_at, after cutover":  {entries: []entry{old, undated(hour)}, lost: true},
		"compacted under another key":   {entries: []entry{{Time: start, Sum: digest{Key: 9, Value: 9}}, row("p-1", -hour)}, compact: true},
		"old producer wrote our ids":    {entries: []entry{row("p-1", 0), row("p-2", 0), record("p-2", hour, 1, 1)}, lost: true},
		"prefix was set later":          {entries: []entry{row("p-1", 0), record("1", 0, 1, relayHeaders)}},
		"another outbox, same number":   {entries: []entry{row("p-1", 0), record("1", 0, 2, relayHeaders)}, lost: true},
		"another outbox, same value":    {entries: []entry{row("p-1", 0), record("q-1", 0, 1, relayHeaders)}, lost: true},
	} {
		t.Run(name, func(t *testing.T) {
			for _, inMemory := range []int{1, runEntries} {
				m := newMatcher(map[string]*topic{"t": {compacted: c.compact}}, 5, inMemory)
				t.Cleanup(m.close)
				m.prefix = "p-"
				for i, e := range c.entries {
					if e.At = (Position{"t", 0, int64(i)}); e.IsRow {
						e.At.Offset = -1
					}
					require.NoError(t, m.add(&e))
				}
				require.NoError(t, m.finish(t.Context()))
				require.Equal(t, 1, len(m.Missing)+len(m.UnidentifiedEvents))
				require.Equal(t, c.lost, len(m.Missing) == 1)
			}
		})
	}
}
