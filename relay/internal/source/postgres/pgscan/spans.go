package pgscan

import (
	"cmp"
	"math"
	"slices"
)

// Span is a range of ids that includes both ends.
type Span struct{ Lo, Hi int64 }

// Spans is a set of ids, as ascending ranges that neither overlap nor touch.
type Spans []Span

// successor is id + 1 without overflow.
func successor(id int64) int64 { return min(id, math.MaxInt64-1) + 1 }

// newSpans builds a set from ranges in any order.
func newSpans(all []Span) Spans {
	slices.SortFunc(all, func(a, b Span) int { return cmp.Compare(a.Lo, b.Lo) })
	var out Spans
	for _, s := range all {
		if n := len(out); n > 0 && s.Lo <= successor(out[n-1].Hi) {
			out[n-1].Hi = max(out[n-1].Hi, s.Hi)
			continue
		}
		out = append(out, s)
	}
	return out
}

func (s Spans) union(t Spans) Spans {
	switch {
	case len(s) == 0:
		return t
	case len(t) == 0:
		return s
	case t[0].Lo > successor(s[len(s)-1].Hi): // Usually t has newer ids.
		return append(slices.Clip(s), t...)
	}
	return newSpans(slices.Concat(s, t))
}

// index finds the first range that ends at id or later.
func (s Spans) index(id int64) int {
	i, _ := slices.BinarySearchFunc(s, id, func(r Span, id int64) int { return cmp.Compare(r.Hi, id) })
	return i
}

func (s Spans) has(id int64) bool {
	i := s.index(id)
	return i < len(s) && s[i].Lo <= id
}

// firstPositive is the lowest id above 0, or the highest possible id if there is none.
func (s Spans) firstPositive() int64 {
	if i := s.index(1); i < len(s) {
		return max(s[i].Lo, 1)
	}
	return math.MaxInt64
}

// ofIDs builds a set from ids in any order.
func ofIDs(ids []int64) Spans {
	all := make([]Span, len(ids))
	for i, id := range ids {
		all[i] = Span{id, id}
	}
	return newSpans(all)
}

func (s Spans) intersect(t Spans) Spans {
	var out Spans
	for len(s) > 0 && len(t) > 0 {
		if lo, hi := max(s[0].Lo, t[0].Lo), min(s[0].Hi, t[0].Hi); lo <= hi {
			out = append(out, Span{lo, hi})
		}
		if s[0].Hi < t[0].Hi {
			s = s[1:]
		} else {
			t = t[1:]
		}
	}
	return out
}

// minus returns the ids of s that are not in t.
func (s Spans) minus(t Spans) Spans {
	var out Spans
	for _, r := range s {
		for len(t) > 0 && t[0].Hi < r.Lo {
			t = t[1:]
		}
		covered := false
		for i := 0; i < len(t) && t[i].Lo <= r.Hi; i++ {
			if t[i].Lo > r.Lo {
				out = append(out, Span{r.Lo, t[i].Lo - 1})
			}
			r.Lo, covered = successor(t[i].Hi), t[i].Hi >= r.Hi
		}
		if !covered {
			out = append(out, r)
		}
	}
	return out
}

// upTo returns the ids of s that are not above id.
func (s Spans) upTo(id int64) Spans {
	i := s.index(id)
	out := slices.Clip(s[:i])
	if i < len(s) && s[i].Lo <= id {
		out = append(out, Span{s[i].Lo, id})
	}
	return out
}

// coarsen returns a superset of s with at most n ranges, by joining the nearest neighbors. The extra ids only cost a
// read of rows that are already settled.
func (s Spans) coarsen(n int) Spans {
	for reach := int64(2); len(s) > n && reach > 0; reach *= 2 {
		out := s[:0:0]
		for _, r := range s {
			if k := len(out); k > 0 && r.Lo-out[k-1].Hi <= reach {
				out[k-1].Hi = r.Hi
				continue
			}
			out = append(out, r)
		}
		s = out
	}
	return s
}

// missing returns the ids between after and the last of ids that are not among the ascending ids.
func missing(after int64, ids []int64) Spans {
	var out Spans
	for _, id := range ids {
		if id > successor(after) {
			out = append(out, Span{after + 1, id - 1})
		}
		after = max(after, id)
	}
	return out
}
