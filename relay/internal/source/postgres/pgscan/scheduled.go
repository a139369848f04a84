package pgscan

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/schedule"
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
	q := &ScheduledQuery{Limit: max(req.Limit, schedule.MinPage), Busy: busy, Blocked: allKeys(s.blocked.list)}
	if req.Replay != nil {
		q.Replaying = req.Replay.Keys
	}
	return q
}

// earlyMargin is how long after the new due time the change that sets it may commit. The sweep finds later ones.
const earlyMargin = 5 * time.Second

// earlyQuery looks for rows whose time an operator or a service has brought forward, and for those that the tracker had no room
// for. It is nil while none can be waiting.
func (s *Scanner) earlyQuery(f event.Fetch, busy []int64) *EarlyQuery {
	if !s.opts.FindEarly || s.nextScheduled.Equal(never) && !s.earlyRead.Before(s.lastShort) {
		s.lastShort = time.Time{}
		return nil
	}
	since := time.Unix(0, 0)
	if !s.earlyRead.IsZero() {
		since = s.earlyRead.Add(-earlyMargin)
	}
	return &EarlyQuery{UpTo: s.tracker.cursor, Limit: min(f.Limit, s.limits.lookup), Busy: busy, Blocked: allKeys(f.Blocked), DueSince: since}
}

// pageMayHide reports whether a crowded page of the retry index may leave out a row whose time was brought forward.
func (s *Scanner) pageMayHide(crowded bool) bool { return crowded && !s.opts.TrackDelays }

// noteScheduled learns due times from the first response. It reports whether the request lacked a ScheduledQuery that it
// turns out to need, and must be repeated.
func (s *Scanner) noteScheduled(req Request, got Response) (repeat bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.nextScheduled.IsZero() && !s.nextScheduled.Equal(never) { // An update can turn a scheduled row into one with a short delay.
		s.lastShort = schedule.Latest(s.lastShort, got.Now.Add(s.opts.Rule.LongestShort()))
	}
	if req.Scheduled != nil {
		if s.nextScheduled = got.NextScheduled; s.nextScheduled.IsZero() {
			s.nextScheduled = never
		}
	}
	for _, rows := range [][]Row{got.Due, got.Replay, got.Forward, got.Lookup} {
		s.sight(rows, got.Now)
	}
	if !s.opts.Schedules || req.Scheduled != nil || req.headsOnly || got.Now.Before(s.nextScheduled) && !s.pageMayHide(got.DueFull) && len(got.Early) == 0 {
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

// scheduledQueue is one result of a ScheduledQuery while it is merged with the other rows.
type scheduledQueue struct {
	*schedule.Queue[int64]
	rows  []Row
	place int64 // It is that of the last pick.
}

func newScheduledQueue(page ScheduledRows) scheduledQueue {
	var rows []schedule.Row[int64]
	for _, r := range page.Rows {
		if r.Kind == KindOverLimit { // The queue may offer any of its rows first, so each needs its content.
			break
		}
		rows = append(rows, schedule.Row[int64]{Key: r.Key, ID: r.ID, At: r.Due})
	}
	return scheduledQueue{Queue: schedule.NewQueue(rows, page.Full || len(rows) < len(page.Rows)), rows: page.Rows}
}

// before returns the function that picks a queue's rows ahead of the row with this id.
func (c *selection) before(q *scheduledQueue, id int64) func(int) bool {
	return func(i int) bool {
		q.place = max(q.place, id)
		q.rows[i].place = q.place
		return c.admit(q.rows[i])
	}
}

func unscheduled(r *Row) schedule.Row[int64] {
	return schedule.Row[int64]{Key: r.Key, ID: r.ID, At: r.Event.CreatedAt}
}

// admitInOrder is admit, after the scheduled rows that precede r. Keys that are being replayed have their own queue, because the
// replay is behind the forward read.
func (c *selection) admitInOrder(r Row) bool {
	q := &c.queue
	if _, yes := c.replaying(r); yes {
		q = &c.replayQueue
	}
	if q.Unfinished() && r.Event != nil && !c.taken[r.ID] && !q.Before(unscheduled(&r), c.before(q, r.ID)) {
		return false
	}
	return c.admit(r)
}

// admitBeforeReplay is admitInOrder for a row that precedes its key's replay. It says nothing about the other keys, whose replay
// may be far behind it.
func (c *selection) admitBeforeReplay(r Row) bool {
	q := c.replayQueue // The copy has its own place.
	return (r.Event == nil || q.OfKey(unscheduled(&r), c.before(&q, r.ID))) && c.admit(r)
}

// takeLongDue picks the scheduled rows that were due well before the rows of the forward read were created.
func (c *selection) takeLongDue(forward []Row) {
	if !c.queue.Unfinished() {
		return
	}
	var upcoming []schedule.Row[int64]
	for i := range forward {
		if r := &forward[i]; r.Event != nil {
			upcoming = append(upcoming, unscheduled(r))
		}
	}
	c.queue.LongDue(c.rule, upcoming, c.before(&c.queue, successor(c.cursor)))
}

// takeLastScheduled picks the scheduled rows that follow every other row, once all of those are picked.
func (c *selection) takeLastScheduled() {
	c.queue.UpTo(c.cursor, time.Time{}, c.before(&c.queue, successor(c.cursor)))
	if c.replayDone {
		c.replayQueue.UpTo(c.cursor, time.Time{}, c.before(&c.replayQueue, successor(c.cursor)))
	}
}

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
