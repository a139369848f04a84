package pgscan

import (
	"math"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/schedule"
)

// selection is the rows that one Fetch returns, and the changes to the tracker that follow. These are applied only
// after the claim has succeeded; see Scanner.commit.
type selection struct {
	limit   int
	bytes   int64
	partial bool // Other relays own some lanes.
	busy    []int64
	heads   map[string]int64 // It maps each blocked key to its head.
	tracker *tracker         // A selection only reads it.
	rule    schedule.Rule
	now     time.Time
	ended   time.Time // No statement of this Fetch ran later.

	picks []Row
	used  int64          // It is the size of picks.
	taken map[int64]bool // It has the ids of picks, since several queries may return the same row.
	bound int64          // From this id on, rows from the second request may have overtaken a gap.

	queue, replayQueue scheduledQueue // These are not picked yet.
	firstDue           time.Time      // See mayOvertake.
	forwardCut         bool           // The forward read had rows behind an id that was not looked up.

	done, appeared, keep Spans // See tracker.resolve.
	readyDone            bool  // Every ready id was read, and is picked or no longer ready.
	skipped, scheduled   []Row
	setAside             []int64
	unindexed            []Row
	blockers             []Row // These block keys that the caller does not know to be blocked.
	replayed             int64 // The replay has read everything below this id.
	replayDone           bool
	noReplay             bool // A BelowQuery replaces the replay.
	cursor               int64
	fresh                Spans // These are the new gaps, which holders may fill.
	holders              []string
	window               int
	more                 bool
	oversize             bool
	tooManyDue           bool
}

// selectRows fills a batch in this order: all rows that are ready below the cursor; a share for retries and one for
// reopened keys, so that neither starves the rest; new events; and more retries if there is room.
func (s *Scanner) selectRows(t *tracker, f event.Fetch, busy []int64, first Request, got Response, second Request, more Response) *selection {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := &selection{
		limit: f.Limit, bytes: f.MaxBytes, partial: first.Lanes != nil, busy: busy, heads: s.blocked.heads, tracker: t, now: got.Now,
		rule: s.opts.Rule, ended: got.Now.Add(first.took),
		taken: map[int64]bool{}, bound: math.MaxInt64, replayed: math.MinInt64, cursor: t.cursor, window: s.window, replayDone: first.Replay == nil,
		more: first.Forward == nil && !f.HeadsOnly, queue: newScheduledQueue(got.Scheduled), replayQueue: newScheduledQueue(got.ScheduledReplay),
	}
	if more.LocksAfter != nil && second.LocksAfter {
		c.bound = t.firstUncertain(more.LocksAfter, covered(second, more))
		if s.startup != nil && (s.startupEnded || s.startup.changed(more.LocksAfter)) {
			c.bound = 0
		}
	}
	c.bound = min(c.bound, s.sight(more.Lookup, got.Now)) // The ScheduledQuery ran too early to see such a row.
	if s.opts.TrackDelays {
		c.findFirstDue(first.planned, got.Replay, got.Forward, got.Lookup)
	}
	for _, r := range got.Blockers {
		c.addBlocker(r)
	}
	forward, ready := c.split(first, got, second, more)
	ready = c.contiguous(ready, first, got)
	c.picks = make([]Row, 0, min(c.limit, len(ready)+len(got.Due)+len(got.Replay)+len(forward)))
	held := c.takeReady(ready)
	due := c.dueCandidates(got.Due, f.HeadsOnly)
	if s.opts.Claims {
		oldestFirstByKey(due)
	}
	// Busy and blocked rows can use up the page or the statement's limits, and then no retry would ever get through.
	full := got.DueFull || slices.ContainsFunc(due, func(r Row) bool { return r.Kind == KindOverLimit })
	c.tooManyDue = full && !first.Due.Exact
	if !s.oversize {
		due = c.takeShare(due, f.Limit/2, f.MaxBytes/2, c.admit)
	}
	if c.readyDone && first.Replay != nil {
		c.takeReplay(got, first.Replay)
	}
	c.takeHeld(held)
	if c.readyDone && first.Forward != nil {
		c.takeForward(forward, first.Forward, got.ForwardEnd)
	}
	if s.opts.Claims {
		c.keepBusy(forward)
	}
	due = c.takeShare(due, f.Limit, f.MaxBytes, c.admit)
	c.more = c.more || c.queue.Unfinished() || c.replayQueue.Unfinished()
	c.more = c.more || !c.readyDone || !c.replayDone || len(due) > 0 || got.DueFull && len(c.picks) > 0 || c.tooManyDue
	return c
}

// split divides the lookups' rows into those up to the cursor, which were ready, and those that belong to the forward
// read. It cuts the forward read at the first missing id that no lookup covered.
func (c *selection) split(first Request, got Response, second Request, more Response) (forward, ready []Row) {
	c.done = covered(first, got).union(covered(second, more))
	ready, forward = slices.Clone(got.Lookup), slices.Clone(got.Forward) // got.Forward is needed unchanged below.
	for _, r := range more.Lookup {
		r.late = true
		if r.ID > c.tracker.cursor {
			forward = append(forward, r)
		} else {
			ready = append(ready, r)
		}
	}
	slices.SortFunc(forward, CompareIDs)
	slices.SortFunc(ready, CompareIDs)
	// The new gaps take their holders from before the lookup. The last list of locks would omit a transaction that
	// filled its gap after the lookup and has already ended.
	for _, view := range []*Locks{got.LocksAfter, more.LocksBefore} {
		if view != nil {
			c.holders = view.Holders()
		}
	}
	if first.unordered || first.Forward == nil {
		return forward, ready
	}
	if unseen := missing(c.tracker.cursor, IDs(got.Forward)).minus(c.done); len(unseen) > 0 {
		forward, c.more, c.forwardCut = rowsBelow(forward, unseen[0].Lo), true, true
	}
	return forward, ready
}

// contiguous drops the ready rows above the first ready id that was not read, because they might overtake it.
func (c *selection) contiguous(ready []Row, first Request, got Response) []Row {
	unseen := c.tracker.ready.minus(c.done)
	if b := first.Below; b != nil {
		c.noReplay = true
		if len(got.Below) == b.Limit {
			unseen = unseen.union(Spans{{got.Below[b.Limit-1] + 1, math.MaxInt64 - 1}})
		}
	}
	// A full page of early rows may be waiting for the replay, so it must not stop that.
	if e := first.Early; e != nil && len(got.Early) == e.Limit && first.Replay == nil {
		unseen = unseen.union(Spans{{got.Early[e.Limit-1] + 1, math.MaxInt64 - 1}})
	}
	if c.readyDone = first.headsOnly || len(unseen) == 0; c.readyDone {
		return ready
	}
	c.done = c.done.upTo(unseen[0].Lo - 1)
	return rowsBelow(ready, unseen[0].Lo)
}

// admit picks a row if it fits. A row that exceeds the byte limit by itself fits only into an empty batch.
func (c *selection) admit(r Row) bool {
	switch {
	case c.taken[r.ID]:
		return true
	case r.Kind == KindOverLimit || r.late && r.ID >= c.bound || len(c.picks) >= c.limit || c.mayOvertake(&r):
		return false
	case len(c.picks) > 0 && c.used+r.Size > c.bytes:
		c.oversize = c.oversize || r.Size > c.bytes
		return false
	}
	c.picks = append(c.picks, r)
	c.used += r.Size
	c.taken[r.ID] = true
	return true
}

// eligible reports whether the row's key is unblocked, or the row is the head that is being retried.
func (c *selection) eligible(r Row) bool {
	if r.Key == nil {
		return true
	}
	head, blocked := c.heads[*r.Key]
	return !blocked || head == r.ID && r.State != event.StateNew
}

func (c *selection) isHead(r Row) bool {
	if r.Key == nil {
		return false
	}
	head, blocked := c.heads[*r.Key]
	return blocked && head == r.ID
}

func (c *selection) isBusy(id int64) bool {
	_, busy := slices.BinarySearch(c.busy, id)
	return busy
}

// replaying returns the id from which the replay is responsible for the row's key, if it is.
func (c *selection) replaying(r Row) (from int64, yes bool) {
	if r.Key == nil || c.noReplay {
		return 0, false
	}
	rest, yes := c.tracker.replay[*r.Key]
	return rest.from, yes
}

// screen reports whether a row may be picked. Otherwise it records why not, if the tracker needs to know.
func (c *selection) screen(r Row) (candidate bool) {
	switch {
	case r.Kind == KindOther || r.Kind == KindByDueTime || c.isBusy(r.ID):
		return false
	case r.Kind == KindBlocking:
		c.addBlocker(r)
		return false
	case r.Kind == KindUnindexed:
		c.addBlocker(r)
		c.unindexed = append(c.unindexed, r)
		return false
	case r.Kind == KindScheduled:
		if c.scheduled = append(c.scheduled, r); r.State == event.StateFailed {
			c.addBlocker(r)
		}
		return false
	case !c.eligible(r):
		c.skipped = append(c.skipped, r)
		return false
	}
	return true
}

// addBlocker records a row that blocks its key, which the lane's previous owner must have marked. If another row already
// blocks the key, the replay will report this one after that is resolved.
func (c *selection) addBlocker(r Row) {
	if r.Key == nil {
		return
	}
	switch head, blocked := c.heads[*r.Key]; {
	case !blocked:
		c.blockers = append(c.blockers, r)
	case head != r.ID:
		c.skipped = append(c.skipped, r)
	}
}

// takeReady picks the rows that have appeared below the cursor. It holds back those that their key's replay has yet to
// reach, since only takeReplay can tell whether it has just passed them.
func (c *selection) takeReady(ready []Row) (held []Row) {
	c.appeared = ofIDs(IDs(ready))
	for i, r := range ready {
		if _, out := c.tracker.inFlight[r.ID]; !out && c.isBusy(r.ID) {
			c.keep = c.keep.union(Spans{{r.ID, r.ID}}) // It was released after the caller listed it as busy.
			continue
		}
		if !c.screen(r) {
			continue
		}
		from, replaying := c.replaying(r)
		if replaying && r.ID >= from {
			held = append(held, r)
			continue
		}
		if replaying && !c.admitBeforeReplay(r) || !replaying && !c.admitInOrder(r) {
			c.keepReady(ready[i:])
			break
		}
	}
	return held
}

func (c *selection) keepReady(rs []Row) {
	c.keep = c.keep.union(ofIDs(IDs(rs)))
	c.readyDone = false
}

// keepBusy remembers new rows that the cursor passed because an earlier row with the same id is still busy.
func (c *selection) keepBusy(forward []Row) {
	for _, r := range forward {
		if r.ID <= c.cursor && r.Kind != KindOther && r.Kind != KindByDueTime && r.State == event.StateNew && c.isBusy(r.ID) {
			c.keep = c.keep.union(Spans{{r.ID, r.ID}})
		}
	}
}

// takeHeld picks the held rows that the replay has passed without seeing them.
func (c *selection) takeHeld(held []Row) {
	for i, r := range held {
		if r.ID < c.replayed && !c.admitInOrder(r) {
			c.keepReady(held[i:])
			return
		}
	}
}

// dueCandidates returns the retries that may be picked: the heads of blocked keys, and rows of unblocked keys up to the
// cursor. The forward read brings the others in id order.
func (c *selection) dueCandidates(due []Row, headsOnly bool) (out []Row) {
	for _, r := range due {
		if r.Kind == KindByDueTime || c.isBusy(r.ID) || !c.eligible(r) {
			continue
		}
		isHead := c.isHead(r)
		if headsOnly && !isHead || !isHead && r.ID > c.tracker.cursor {
			continue
		}
		// Older rows of an unblocked key may still be among those to be read again.
		if from, yes := c.replaying(r); yes && r.ID >= from || !c.readyDone && !isHead && r.Key != nil {
			continue
		}
		r.retry = true
		out = append(out, r)
	}
	return out
}

// oldestFirstByKey gives each key's places in a list ordered by retry time to its rows in id order. It is for rows
// that are about to be claimed, of which only the id is used.
func oldestFirstByKey(due []Row) {
	ids := map[string][]int64{}
	for _, r := range slices.SortedFunc(slices.Values(due), CompareIDs) {
		if r.Key != nil {
			ids[*r.Key] = append(ids[*r.Key], r.ID)
		}
	}
	for i, r := range due {
		if r.Key != nil {
			due[i].ID, ids[*r.Key] = ids[*r.Key][0], ids[*r.Key][1:]
		}
	}
}

// takeShare picks rows up to the given number and size, and returns the rest.
func (c *selection) takeShare(rs []Row, rows int, bytes int64, admit func(Row) bool) []Row {
	var used int64
	for n, r := range rs {
		if n > 0 && (n >= rows || used+r.Size > bytes) || !admit(r) {
			return rs[n:]
		}
		used += r.Size
	}
	return nil
}

// takeReplay picks rows of reopened keys. It leaves half of the batch to the forward read, if that has due rows.
func (c *selection) takeReplay(got Response, query *ReplayQuery) {
	rows, bytes := c.limit, c.bytes
	if slices.ContainsFunc(got.Forward, func(r Row) bool { return r.Kind == KindDue }) {
		rows, bytes = rows/2, bytes/2
	}
	var candidates []Row
	for _, r := range got.Replay {
		if from, yes := c.replaying(r); yes && r.ID >= from && c.screen(r) {
			candidates = append(candidates, r)
		}
	}
	c.replayed = successor(got.ReplayedTo)
	c.replayDone = got.ReplayedTo >= query.To
	if rest := c.takeShare(candidates, rows, bytes, c.admitInOrder); len(rest) > 0 {
		c.replayed, c.replayDone = rest[0].ID, false
	}
}

// takeForward picks new events in id order, and advances the cursor over the rows that it has dealt with.
func (c *selection) takeForward(forward []Row, query *ForwardQuery, end bool) {
	before := len(c.picks)
	cut := false
	c.takeLongDue(forward)
	for _, r := range forward {
		if c.screen(r) {
			// Until the replay has caught up, it is left to bring the rows of its keys.
			if _, yes := c.replaying(r); (!yes || c.replayDone) && !c.admitInOrder(r) {
				cut = true
				break
			}
		}
		c.cursor = r.ID
	}
	if c.cursor > query.After {
		c.fresh = missing(query.After, IDs(forward[:len(rowsBelow(forward, c.cursor))+1]))
	}
	if end && !cut && !c.forwardCut {
		c.takeLastScheduled()
	}
	c.more = c.more || cut || !end
	c.window = 0
	if c.partial {
		c.window = c.nextWindow(forward, query, end)
		return
	}
	if !end && !cut && len(c.picks)-before < c.limit/4 {
		c.window = 4 * query.Window // Few rows are due here, so examine more next time.
	}
}

// nextWindow sizes the next forward read so that it finds about one batch in the owned lanes.
func (c *selection) nextWindow(forward []Row, query *ForwardQuery, end bool) int {
	due := 0
	for i := range forward {
		if k := forward[i].Kind; k != KindOther && k != KindBlocking && k != KindUnindexed && k != KindByDueTime {
			due++
		}
	}
	switch {
	case due > c.limit*5/4:
		return query.Window / 2
	case due < c.limit*3/4 && !end:
		return 2 * query.Window
	}
	return query.Window
}

// claimed replaces the picks with those that were claimed. The others are read again: another relay has them, or they
// are no longer due.
func (c *selection) claimed(got []Row) {
	slices.SortFunc(got, CompareIDs)
	var left []int64
	picks := make([]Row, 0, len(got))
	for _, r := range c.picks {
		if i, ok := slices.BinarySearchFunc(got, r, CompareIDs); ok {
			got[i].Due, got[i].place = r.Due, r.place
			picks = append(picks, got[i])
		} else if r.SetAside {
			c.setAside = append(c.setAside, r.ID)
		} else if r.ID <= c.cursor {
			left = append(left, r.ID)
		}
	}
	c.keep = c.keep.union(ofIDs(left))
	c.more = len(got) > 0 && (c.more || len(left) > 0)
	c.oversize = c.oversize || len(left) > 0 // it may have been too large for what was left
	c.picks = picks
}
