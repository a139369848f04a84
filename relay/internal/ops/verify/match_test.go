package verify

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/kafka/topicread"
	"github.com/postrider/postrider/relay/internal/ops/extsort"
)

func TestMatcherClassifiesEventsInMemoryAndOnDisk(t *testing.T) {
	// Each letter is an event of one key. In rows, '-' is a tombstone. In the log, '?' has no event id.
	for name, c := range map[string]struct {
		rows, log string
		compact   bool
		start     int64
		want      Report
	}{
		"equal":                  {rows: "abc", log: "abc"},
		"pruned rows":            {rows: "c", log: "abc"},
		"repeated id":            {rows: "aab", log: "aab"},
		"missing":                {rows: "abc", log: "ac", want: Report{Totals: Totals{Missing: 100}}},
		"duplicate keeps order":  {rows: "abc", log: "abca", want: Report{Totals: Totals{Doubled: 100}}},
		"swapped":                {rows: "abc", log: "acb", want: Report{Totals: Totals{OutOfOrder: 100}}},
		"compacted":              {rows: "abc", log: "c", compact: true, want: Report{Compacted: 200}},
		"compacted by a later":   {rows: "ab", log: "c", compact: true, want: Report{Compacted: 200}},
		"tombstone removed":      {rows: "a-", compact: true, want: Report{Compacted: 200}},
		"newest is not excused":  {rows: "abc", log: "b", compact: true, want: Report{Compacted: 100, Totals: Totals{Missing: 100}}},
		"expired, then one lost": {rows: "abc", log: "b", start: 1, want: Report{Expired: 100, Totals: Totals{Missing: 100}}},
		"another publisher":      {rows: "ab", log: "?b", want: Report{Unidentified: 100}},
	} {
		for _, inMemory := range []int{70, extsort.RunEntries} {
			t.Run(fmt.Sprint(name, "/", inMemory), func(t *testing.T) {
				var entries []*entry
				for key := range uint64(100) {
					for i, letter := range c.rows + c.log {
						e := &entry{ID: fmt.Sprint(key, string(letter)), At: Position{"t", 0, int64(i)}, Time: 1, Sum: digest{Key: key + 1, Value: uint64(letter - '-')}}
						if i < len(c.rows) {
							e.IsRow, e.Seq, e.RowKey, e.At.Offset = true, int64(i+1), key+1, -1
						} else if letter == '?' {
							e.ID = ""
						}
						entries = append(entries, e)
					}
				}
				m := newMatcher(map[string]*topic{"t": {compacted: c.compact, oldest: map[int32]int64{0: 0},
					extents: map[int32]topicread.Extent{0: {From: c.start}}}}, 5, inMemory)
				defer m.close()
				for _, i := range rand.New(rand.NewPCG(1, 2)).Perm(len(entries)) {
					require.NoError(t, m.add(entries[i]))
				}
				require.NoError(t, m.finish(t.Context()))
				require.Equal(t, c.want, Report{Totals: m.Totals, Expired: m.Expired, Compacted: m.Compacted, Unidentified: m.Unidentified})
				require.Len(t, m.Missing, min(5, int(c.want.Totals.Missing)))
			})
		}
	}
}
