package pgscan

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/db/schedule"
)

// A scheduled event stands among its key's events at its due time, not at its id. So the cursor passes over these rows, due
// or not, and a ScheduledQuery returns the due ones in the order of their times. The selection merges them with the others.
//
// Most tables have none, and may have no index for that query. It runs only from the earliest due time that is known.

// never is later than any due time.
var never = time.Unix(1<<40, 0)

// scheduledQuery returns the query that a request needs, or nil.
func (s *Scanner) scheduledQuery(req *Request, busy []int64, now time.Time) *ScheduledQuery {
	unseen := s.opts.Unordered || s.startup != nil // Rows may appear below the cursor without being read.
	if !s.opts.Schedules || now.Before(s.nextScheduled) && !unseen && !s.pageMayHide(req.Due.Exact) {
		return nil
	}
	q := &ScheduledQuery{Busy: busy, Blocked: allKeys(s.blocked.list)}
	if req.Replay != nil {
		q.Replaying = req.Replay.Keys
	}
	return q
}

// earlyMargin is how long after the new due time the change that sets it may commit. The sweep finds later ones.
const earlyMargin = 5 * time.Second

// earlyQuery looks for scheduled rows whose time an operator or a service has brought forward. It is nil while none wait.
func (s *Scanner) earlyQuery(f relay.Fetch, busy []int64) *BelowQuery {
	if !s.opts.FindEarly || s.nextScheduled.Equal(never) {
		return nil
	}
	since := time.Unix(0, 0)
	if !s.earlyRead.IsZero() {
		since = s.earlyRead.Add(-earlyMargin)
	}
	return &BelowQuery{UpTo: s.tracker.cursor, Limit: min(f.Limit, s.limits.lookup), Busy: busy, Blocked: allKeys(f.Blocked), DueSince: since}
}

// pageMayHide reports whether a crowded page of the retry index may leave out a row whose time was brought forward.
func (s *Scanner) pageMayHide(crowded bool) bool { return crowded && !s.opts.TrackDelays }

// noteScheduled learns due times from the first response. It reports whether the request lacked a ScheduledQuery that it
// turns out to need, and must be repeated.
func (s *Scanner) noteScheduled(req Request, got Response) (repeat bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if req.Scheduled != nil {
		if s.nextScheduled = got.NextScheduled; s.nextScheduled.IsZero() {
			s.nextScheduled = never
		}
	}
	for _, rows := range [][]Row{got.Due, got.Replay, got.Forward, got.Lookup} {
		s.sight(rows, got.Now)
	}
	if !s.opts.Schedules || req.Scheduled != nil || req.headsOnly || got.Now.Before(s.nextScheduled) && !s.pageMayHide(got.DueFull) && len(got.Below) == 0 {
		return false
	}
	s.nextScheduled = time.Time{}
	return true
}

// sight lowers nextScheduled to the due times of rows. It returns the lowest id of those that are due.
func (s *Scanner) sight(rows []Row, now time.Time) (firstDue int64) {
	firstDue = math.MaxInt64
	for i := range rows {
		r := &rows[i]
		if r.Kind != KindByDueTime {
			continue
		}
		if due := now.Add(r.Wait); due.Before(s.nextScheduled) {
			s.nextScheduled = due
		}
		if r.Wait <= 0 {
			firstDue = min(firstDue, r.ID)
		}
	}
	return firstDue
}

// queueOf returns the scheduled rows that are merged with r. Keys that are being replayed have their own, because the replay
// is behind the forward read.
func (c *selection) queueOf(r Row) *ScheduledRows {
	if _, yes := c.replaying(r); yes {
		return &c.replayQueue
	}
	return &c.queue
}

// admitInOrder is admit, after the scheduled rows that precede r.
func (c *selection) admitInOrder(r Row) bool {
	if q := c.queueOf(r); q.unfinished() && r.Event != nil && !c.taken[r.ID] && !c.takeScheduled(q, r.ID, r.Event.CreatedAt) {
		return false
	}
	return c.admit(r)
}

// takeScheduled picks the rows that precede an event with this id and creation time. It reports whether those were all.
func (c *selection) takeScheduled(q *ScheduledRows, id int64, created time.Time) bool {
	for ; len(q.Rows) > 0; q.Rows = q.Rows[1:] {
		r := q.Rows[0]
		if !schedule.Precedes(r.Due, r.ID < id, created) {
			return true
		}
		q.place = max(q.place, id)
		if r.place = q.place; !c.admit(r) {
			return false
		}
	}
	return !q.Full
}

// takeLastScheduled picks the scheduled rows that follow every other row, once all of those are picked.
func (c *selection) takeLastScheduled() {
	c.takeScheduled(&c.queue, successor(c.cursor), time.Time{})
	if c.replayDone {
		c.takeScheduled(&c.replayQueue, successor(c.cursor), time.Time{})
	}
}

func (q *ScheduledRows) unfinished() bool { return len(q.Rows) > 0 || q.Full }

// sortPicks puts rows in sending order: by id, with each scheduled row before the row that it was picked ahead of.
func sortPicks(picks []Row) {
	slices.SortStableFunc(picks, func(a, b Row) int { return cmp.Compare(a.position(), b.position()) })
}

func (r *Row) position() int64 {
	if r.Due.IsZero() {
		return r.ID
	}
	return r.place
}
