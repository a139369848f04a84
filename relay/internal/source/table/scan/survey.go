package scan

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/db/position"
)

const (
	// verySlowRead also bounds the time that one Fetch spends on the survey.
	verySlowRead = 200 * time.Millisecond
	// A periodic check gets one part in checkShare of the time, and pauses for at least checkPause.
	checkShare = 20
	checkPause = time.Second
)

// Limits say when rows are skipped. None of them affects which events a read returns.
type Limits struct {
	SlowRead   time.Duration // A read that takes so long may have stepped over waiting rows.
	Backlog    int           // Fewer new rows are not worth a survey.
	SurveyRows int           // One step of a survey reads so many rows.
	SpanRows   int           // A range with fewer waiting rows is not worth skipping.
	Spans      int           // A read skips at most so many ranges.
}

// DefaultLimits are those of a Scanner without its own. Simulations lower them.
var DefaultLimits = Limits{SlowRead: 3 * time.Millisecond, Backlog: 1_000, SurveyRows: 10_000, SpanRows: 20, Spans: 256}

// Pause returns how long to wait before repeating a periodic check that took so long.
func Pause(took time.Duration) time.Duration { return max(checkPause, checkShare*took) }

// survey paces the search for ranges to skip. It goes on above the part that it has seen. When there is nothing to gain
// there, it sweeps that part again, for ranges that have filled since and for rows that were edited by hand.
type survey struct {
	top, swept uint64        // where the next step of each kind starts
	lastRead   time.Duration // how long the last read took
	quiet      bool          // the lanes and blocked keys are as they were at the last step that gained nothing
	notBefore  time.Time

	anchor   position.Anchor // a skipped row, which shows if the table is replaced
	anchored uint64          // the anchor's row
}

// reopen stops skipping the rows of keys that are no longer blocked.
func (s *Scanner) reopen(r *read, blockedChanged bool) error {
	from := uint64(math.MaxUint64)
	for _, b := range r.fetch.Reopened { // An operator may have reset the head, or the relay has released it.
		head, err := r.IDs.Number(b.Head)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(s.skips.spans, func(in span) bool { return in.first <= head && head <= in.last }) {
			from = min(from, head)
		}
	}
	if blockedChanged && len(s.skips.keys) > 0 {
		blocked := make(map[string]bool, len(r.fetch.Blocked))
		for _, b := range r.fetch.Blocked {
			blocked[b.Key] = true
		}
		for key, first := range s.skips.keys {
			if !blocked[key] {
				from = min(from, first)
				delete(s.skips.keys, key)
			}
		}
	}
	if from < math.MaxUint64 {
		s.skips.replace(from, math.MaxUint64, nil)
		s.skips.render(r.Table, s.limits())
		s.survey.top, s.survey.notBefore = min(s.survey.top, from), time.Time{}
	}
	return nil
}

// findSkips takes steps while they gain something, for about as long as the last read took. If the next read may be very
// slow, it reports that this should wait for more steps.
func (s *Scanner) findSkips(ctx context.Context, q DB, r *read) (unfinished bool, err error) {
	v, limits := &s.survey, s.limits()
	needless := v.quiet && v.lastRead < limits.SlowRead && s.skips.saved == 0
	if needless || r.fetch.HeadsOnly || !r.New.InOrder || r.began.Before(v.notBefore) {
		return false, nil
	}
	for {
		began := s.now()
		gained, err := s.surveyStep(ctx, q, r, &v.top, math.MaxUint64)
		if err == nil && !gained && v.top > 0 {
			if gained, err = s.surveyStep(ctx, q, r, &v.swept, v.top-1); v.swept >= v.top {
				v.swept = 0
			}
		}
		now := s.now()
		switch {
		case err != nil:
			return false, err
		case !gained:
			v.quiet, v.notBefore = true, now.Add(Pause(now.Sub(began)))
			return false, nil
		case !v.quiet || v.lastRead > verySlowRead:
			if now.Sub(r.began) > verySlowRead {
				return true, nil
			}
		case now.Sub(r.began) > v.lastRead:
			return false, nil
		}
	}
}

// surveyStep surveys the next rows from the cursor up to end, and moves the cursor. It reports whether reads gain by it.
func (s *Scanner) surveyStep(ctx context.Context, q DB, r *read, cursor *uint64, end uint64) (gained bool, err error) {
	from, limits, before := *cursor, s.limits(), s.skips.saved
	sweeps := end < math.MaxUint64
	if sweeps && before > 0 { // The last few rows are skipped too, and may have changed.
		limits.Backlog = 1
	}
	start, found, err := r.surveyStart(ctx, q, from, end, limits)
	if err != nil {
		return false, err
	}
	if !found {
		if s.skips.replace(from, end, nil); sweeps {
			*cursor = end + 1
		}
		s.skips.render(r.Table, limits)
		return false, nil
	}
	rows, err := r.classify(ctx, q, start, end, limits.SurveyRows)
	if err != nil || len(rows) == 0 {
		return false, err
	}
	last := rows[len(rows)-1].number
	s.skips.replace(from, last, r.spansOf(rows, from, start, limits))
	s.skips.render(r.Table, limits)
	gained, *cursor = s.skips.saved-before >= limits.SpanRows, min(last, math.MaxUint64-1)+1
	for _, row := range slices.Backward(rows) {
		switch {
		case row.class == classBlocked:
			s.skips.addKey(row.key, row.number)
		case row.class == classScheduled:
			s.skips.scheduled = true
		case row.class == classDue && !gained && !sweeps: // The survey does not run ahead of a backlog that is being sent.
			*cursor = row.number
		}
	}
	return gained, nil
}

// surveyStart returns where the next new rows begin, if there are enough of them. It reads only the index.
func (r *read) surveyStart(ctx context.Context, q DB, from, end uint64, limits Limits) (start uint64, found bool, err error) {
	ids, err := db.RowIDs(ctx, q, fmt.Sprintf("SELECT %[1]s FROM %[2]s WHERE %[3]s AND %[1]s BETWEEN %[4]s AND %[5]s ORDER BY %[1]s LIMIT %[6]d",
		r.ID, r.New.From, r.Backlog, r.IDs.Literal(from), r.IDs.Literal(end), limits.Backlog))
	if err != nil || len(ids) < limits.Backlog {
		return 0, false, err
	}
	if start, err = r.IDs.Number(ids[0]); from > 0 && start-from < uint64(limits.SurveyRows/2) {
		start = from // The span before can then continue.
	}
	if i, _ := slices.BinarySearch(r.busy, from); i < len(r.busy) && !r.LateCommits {
		start = min(start, r.busy[i]) // It may be claimed, and is new again when it is released.
	}
	return start, true, err
}

// checkAnchor reports whether the skips were valid during the read that has just ended, and drops them if not.
func (s *Scanner) checkAnchor(ctx context.Context, q DB, t *Table) (bool, error) {
	v, highest := &s.survey, s.skips.highest
	if s.skips.saved == 0 {
		return true, nil
	}
	switch holds, err := v.anchor.Holds(ctx, q, t.Table); {
	case err != nil:
		return false, err
	case !holds:
		s.skips, s.survey = skips{}, survey{notBefore: v.notBefore} // The pause stays, since other relays may delete anchors all the time.
		s.blockers = blockerCheck{}
		return false, nil
	case highest != v.anchored:
		from := max(min(v.anchored, highest), highest-min(highest, position.AnchorReach))
		if err := v.anchor.Move(ctx, q, t.Table, t.IDs.Literal(from), t.IDs.Literal(highest)); err != nil {
			return false, err
		}
		v.anchored = highest
	}
	return true, nil
}
