package scan

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
)

const (
	// probePart stands for the number of a part in the row of its probe.
	probePart = -1
	// probeColumns has the shape that a rowReader expects.
	probeColumns = "%d, %s, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, NULL, NULL, 0, NULL, 0"
	// readsAfterHit is how many reads go without probes once such a part has had rows. It keeps repeated reads rare.
	readsAfterHit = 100
)

var errProbeHit = errors.New("a part that was only probed has rows")

// readUnion reads all parts in one statement. Those for retries and expired claims are usually empty, yet preparing them is
// most of the statement's cost. So a probe only asks whether they have a row, and if one does, the read is repeated in full.
func (s *Scanner) readUnion(ctx context.Context, db DB, r *read, parts []part) error {
	usuallyEmpty := func(n int) bool { return n < len(parts)-1 && !parts[n].InOrder && !parts[n].byTime }
	selects := make([]string, len(parts))
	for n, p := range parts {
		if s.fullReads == 0 && usuallyEmpty(n) {
			selects[n] = fmt.Sprintf("SELECT "+probeColumns+" FROM %s WHERE %s%s LIMIT 1", probePart, r.ID, p.From, p.Where, p.filter)
		} else {
			selects[n] = r.selectEvents(n, p)
		}
	}
	err := s.collect(ctx, db, r, r.union(selects), parts)
	switch {
	case errors.Is(err, errProbeHit):
		s.fullReads, r.rows, r.horizon, r.moreScheduled = readsAfterHit, nil, math.MaxUint64, false
		return s.readUnion(ctx, db, r, parts)
	case slices.ContainsFunc(r.rows, func(found row) bool { return usuallyEmpty(found.part) }):
		s.fullReads = readsAfterHit
	default:
		s.fullReads = max(0, s.fullReads-1)
	}
	return err
}
