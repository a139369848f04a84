package pgscan

import (
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// drawSpans makes a set and the same set as a map, over ids from 1 to 40.
func drawSpans(t *rapid.T, name string) (Spans, map[int64]bool) {
	var all []Span
	want := map[int64]bool{}
	for range rapid.IntRange(0, 6).Draw(t, name) {
		lo := rapid.Int64Range(1, 40).Draw(t, name+" lo")
		hi := min(40, lo+rapid.Int64Range(0, 6).Draw(t, name+" width"))
		all = append(all, Span{lo, hi})
		for id := lo; id <= hi; id++ {
			want[id] = true
		}
	}
	return newSpans(all), want
}

func TestSpans(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		a, inA := drawSpans(t, "a")
		b, inB := drawSpans(t, "b")
		cut := rapid.Int64Range(0, 41).Draw(t, "cut")
		n := rapid.IntRange(1, 4).Draw(t, "n")
		sets := map[string]Spans{"union": a.union(b), "intersect": a.intersect(b), "minus": a.minus(b), "upTo": a.upTo(cut)}
		for name, s := range sets {
			for i, r := range s {
				if r.Lo > r.Hi || i > 0 && r.Lo <= s[i-1].Hi {
					t.Fatalf("%s: %v is no ascending set", name, s)
				}
			}
		}
		coarse := a.coarsen(n)
		if len(coarse) > n {
			t.Fatalf("coarse(%d) has %d ranges", n, len(coarse))
		}
		for id := int64(0); id <= 41; id++ {
			for name, want := range map[string]bool{
				"union": inA[id] || inB[id], "intersect": inA[id] && inB[id], "minus": inA[id] && !inB[id], "upTo": inA[id] && id <= cut,
			} {
				if sets[name].has(id) != want {
					t.Fatalf("%s of %v and %v: %d is in: %v", name, a, b, id, !want)
				}
			}
			if inA[id] && !coarse.has(id) {
				t.Fatalf("coarse lost %d", id)
			}
		}
	})
	require.Equal(t, Spans{{3, 4}, {7, 7}}, missing(2, []int64{5, 6, 8, 9}))
	require.Empty(t, missing(0, nil))
	require.Equal(t, Spans{{1, 1_000_000_000}}, missing(0, []int64{1_000_000_001}), "a jump of the sequence is one range")
}
