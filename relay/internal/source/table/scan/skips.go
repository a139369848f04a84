package scan

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
)

// skips are the ranges of ids that reads leave out. They keep a read short although many new rows wait: behind a blocked
// key, in other relays' lanes, or for their due time. A busy key that waits for an operator may have a million of them.
//
// A range is skipped only if one snapshot had a row for every id in it, and none of these could be sent (classify.go). A
// transaction that is still open has its rows at the missing ids. So however late it commits, every read after that
// sees them, in their place. Where missing ids are too many to list, reads get slower rather than wrong.
//
// A sparse range is the exception. It has missing ids, usually of pruned rows, and otherwise only scheduled rows. Each read
// searches it through Table.Untimed, which sees a late commit there and does not pass the scheduled rows.
type skips struct {
	spans     []span            // ascending, without overlaps
	keys      map[string]uint64 // the first row of each blocked key in spans
	scheduled bool              // spans have scheduled rows

	where   string // the condition for the ids that are read; it starts with AND, unless nothing is skipped
	sparse  string // the condition for the sparse ranges that where leaves out, or ""
	saved   int    // the waiting rows that it leaves out
	highest uint64 // the last id that it leaves out
}

// span is a range of ids that includes both ends.
type span struct {
	first, last uint64
	waiting     int // how many of its rows are new
	sparse      bool
}

// part returns a piece of the span, with an estimate of its waiting rows.
func (s span) part(first, last uint64) span {
	return span{first, last, int(float64(s.waiting) * (float64(last-first) + 1) / (float64(s.last-s.first) + 1)), s.sparse}
}

// replace makes found the only spans from first to last. Call render afterwards.
func (k *skips) replace(first, last uint64, found []span) {
	var below, above []span
	for _, s := range k.spans {
		if s.first < first {
			below = append(below, s.part(s.first, min(s.last, first-1)))
		}
		if s.last > last {
			above = append(above, s.part(max(s.first, last+1), s.last))
		}
	}
	k.spans = slices.Concat(below, found, above)
	for key, row := range k.keys {
		if len(k.spans) == 0 || row > k.spans[len(k.spans)-1].last {
			delete(k.keys, key)
		}
	}
	k.scheduled = k.scheduled && len(k.spans) > 0
}

// addKey records a row that is skipped because its key is blocked.
func (k *skips) addKey(key string, row uint64) {
	if k.keys == nil {
		k.keys = map[string]uint64{}
	}
	if first, known := k.keys[key]; !known || row < first {
		k.keys[key] = row
	}
}

// longest joins adjacent spans, and returns those that save the most, in order.
func (k *skips) longest(limits Limits) (joined []span) {
	for _, s := range k.spans {
		if n := len(joined) - 1; n >= 0 && joined[n].last+1 == s.first && joined[n].sparse == s.sparse {
			joined[n].last, joined[n].waiting = s.last, joined[n].waiting+s.waiting
		} else {
			joined = append(joined, s)
		}
	}
	joined = slices.DeleteFunc(joined, func(s span) bool { return s.waiting < limits.SpanRows })
	slices.SortStableFunc(joined, func(a, b span) int { return cmp.Compare(b.waiting, a.waiting) })
	joined = joined[:min(len(joined), limits.Spans)]
	slices.SortFunc(joined, func(a, b span) int { return cmp.Compare(a.first, b.first) })
	return joined
}

// render writes the ranges between the spans. SQLite seeks only to a single lower bound, so that stands apart.
func (k *skips) render(t *Table, limits Limits) {
	k.where, k.saved, k.highest = "", 0, 0
	var between, sparse []string
	inRange := func(first, last uint64) string {
		return fmt.Sprintf("%s BETWEEN %s AND %s", t.ID, t.IDs.Literal(first), t.IDs.Literal(last))
	}
	var from uint64
	for _, s := range k.longest(limits) {
		if s.sparse {
			sparse = append(sparse, inRange(s.first, s.last))
		}
		if s.first > 0 {
			between = append(between, inRange(from, s.first-1))
		} else {
			k.where = fmt.Sprintf(" AND %s > %s", t.ID, t.IDs.Literal(s.last))
		}
		from, k.saved, k.highest = min(s.last, math.MaxUint64-1)+1, k.saved+s.waiting, s.last
	}
	k.sparse = strings.Join(sparse, " OR ")
	if len(between) > 0 {
		k.where += fmt.Sprintf(" AND (%s OR %s > %s)", strings.Join(between, " OR "), t.ID, t.IDs.Literal(k.highest))
	}
}
