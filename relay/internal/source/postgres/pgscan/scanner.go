package pgscan

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/schedule"
	"github.com/postrider/postrider/relay/internal/source/table/keyhold"
)

// MinWindow is the least number of rows that a forward read examines.
const MinWindow = 500

const (
	maxWindow    = 20_000           // A forward read grows to this many rows while few of them are due.
	filterKeys   = 1_000            // A forward read names at most this many blocked keys.
	exactDueFor  = 30 * time.Second // DueQuery.Exact stays on for this long.
	recheckEvery = time.Second      // Blocking rows that no index finds are reread this often.
)

// limits are variables so that tests can make them small.
type limits struct {
	lookup   int // It bounds the id ranges in one lookup.
	replay   int // It bounds the rows that one replay examines.
	due      int // It is the size of a page of due rows.
	blockers int // It bounds a BlockerQuery. Beyond it, a previous owner's late failure is not seen at once.
}

var defaultLimits = limits{lookup: 5_000, replay: 10_000, due: 1_000, blockers: 5_000}

// Options describe the table and the claim mode.
type Options struct {
	Claims      bool           // Rows are claimed before they are returned.
	Unordered   bool           // Ids are not allocated in order, so gaps mean nothing and every Fetch has a BelowQuery.
	TrackDelays bool           // The retry index does not find new rows with a time, so the Scanner remembers their times.
	Schedules   bool           // The table can have rows of KindByDueTime.
	FindEarly   bool           // An index serves the EarlyQuery, and the retry index does not find those rows.
	Rule        schedule.Rule  // It says which rows are scheduled.
	Holds       *keyhold.Holds // It has the keys that wait behind a row that is dated ahead. It may be nil if no row can be.
	Lanes       *LaneSet       // It is the initial set, or nil in the claim modes without lanes.
}

// Scanner reads one table.
type Scanner struct {
	source Source
	opts   Options
	limits limits

	mu      sync.Mutex // It guards the fields below.
	lanes   *LaneSet
	epoch   int // It counts lane changes.
	tracker *tracker
	blocked blockedKeys

	// startup has the holders from when the cursor was placed. Their ids are unknown, so every Fetch has a BelowQuery
	// until they have all ended. Then it is nil.
	startup      *gapGroup
	startupEnded bool // One of them ended after this Fetch's BelowQuery, which may have missed its rows.
	startupDone  bool // This Fetch's BelowQuery ran after the last of them had ended.

	window        int  // It is the next ForwardQuery.Window.
	skipForward   bool // The last Fetch left ready rows behind, and nothing newer may overtake them.
	oversize      bool // The last Fetch had no room for an oversize event, so reattempts must not go first.
	exactDueUntil time.Time
	dueFlowing    bool      // See DueQuery.Flowing.
	nextScheduled time.Time // No scheduled row is due before then. It is zero if that is unknown.
	lastShort     time.Time // No new row that keeps its place is due after then.
	earlyRead     time.Time // Rows that were brought forward to an earlier time are known. It is zero if none are.
	recovered     int64
}

// New returns a Scanner that starts at the beginning of the table.
func New(source Source, o Options) *Scanner {
	return &Scanner{source: source, opts: o, limits: defaultLimits, lanes: o.Lanes, tracker: newTracker(0)}
}

// blockedKeys caches the blocked keys of the last Fetch, because they seldom change.
type blockedKeys struct {
	list  []event.Blocked
	heads map[string]int64
	keys  []string // These are the first filterKeys.
}

func (g *blockedKeys) update(list []event.Blocked) {
	if g.heads != nil && slices.Equal(g.list, list) {
		return
	}
	g.list = slices.Clone(list)
	g.heads = make(map[string]int64, len(list))
	g.keys = g.keys[:0:0]
	for _, b := range list {
		g.heads[b.Key] = ParseID(b.Head)
		if len(g.keys) < filterKeys {
			g.keys = append(g.keys, b.Key)
		}
	}
}

// Fetch returns the next events, as event.Store.Fetch specifies. now is the caller's estimate of the database's clock.
func (s *Scanner) Fetch(ctx context.Context, f event.Fetch, now time.Time) (event.Fetched, error) {
	busy := ParseIDs(f.Busy)
	given, began := f, time.Now()
	f = s.opts.Holds.Begin(f)
	t, first := s.plan(f, busy, now)
	got, err := s.source.Read(ctx, first)
	if err != nil {
		return event.Fetched{}, err
	}
	if s.noteScheduled(first, got) {
		return s.Fetch(ctx, given, now)
	}
	second := s.planRecheck(t, first, got)
	var more Response
	if len(second.Lookup) > 0 {
		if more, err = s.source.Read(ctx, second); err != nil {
			return event.Fetched{}, err
		}
	}
	first.took = time.Since(began)
	c := s.selectRows(t, f, busy, first, got, second, more)
	c.holdAhead(s.opts.Holds)
	if s.opts.Claims && len(c.picks) > 0 {
		claimed, err := s.source.Claim(ctx, c.picks, f.Limit, f.MaxBytes)
		if err != nil {
			return event.Fetched{}, err
		}
		c.claimed(claimed)
	}
	return s.commit(t, c), nil
}

// plan updates the tracker with the caller's busy rows and blocked keys, and returns the first request.
func (s *Scanner) plan(f event.Fetch, busy []int64, now time.Time) (*tracker, Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.tracker
	s.blocked.update(f.Blocked)
	if !s.opts.Claims && t.adopt(busy) < len(t.inFlight) {
		t.requeueReturned(busy)
	}
	reopened := make([]int64, 0, len(f.Reopened))
	for _, b := range f.Reopened {
		reopened = append(reopened, ParseID(b.Head))
	}
	t.syncBlocked(s.blocked.heads, reopened)
	t.wakeDelayed(now)
	t.includeNonPositive()

	req := Request{Limit: f.Limit, LookupLimit: f.Limit, MaxBytes: f.MaxBytes, Lanes: s.lanes.Filter(), Due: s.dueQuery(busy, now), unordered: s.opts.Unordered, planned: now}
	if len(f.Reopened) > 0 {
		s.earlyRead = time.Time{} // The rows of blocked keys were left out.
	}
	if f.HeadsOnly {
		req.headsOnly = true
		if len(t.ready) > 0 {
			req.Lookup = s.firstSpans(t.ready.intersect(ofIDs(slices.Collect(maps.Values(s.blocked.heads)))))
		}
		return t, req
	}
	// A BelowQuery finds the rows of reopened keys too, so it replaces the replay.
	below := s.opts.Unordered || s.startup != nil
	if s.opts.Unordered && s.opts.TrackDelays { // No replay will ever run, and no position is saved.
		clear(t.replay)
	}
	if len(t.replay) > 0 && !below {
		req.Replay = &ReplayQuery{From: t.replayFrom(), To: t.cursor, Keys: slices.Sorted(maps.Keys(t.replay)), Window: s.limits.replay}
	}
	req.Lookup, req.Scheduled = s.firstSpans(t.ready), s.scheduledQuery(&req, busy, now)
	if !s.skipForward {
		s.window = min(max(s.window, f.Limit, MinWindow), max(maxWindow, f.Limit))
		req.Forward = &ForwardQuery{After: t.cursor, Window: s.window, Blocked: s.blocked.keys}
	}
	if req.Lanes != nil {
		req.LookupLimit = max(req.LookupLimit, s.window)
	}
	req.LocksAfter = len(t.gaps) > 0 || s.startup != nil
	if below && !s.opts.Claims {
		req.Blockers = &BlockerQuery{Limit: s.limits.blockers, Busy: busy, Blocked: allKeys(f.Blocked)}
	}
	if below {
		req.Below = &BelowQuery{UpTo: t.cursor, Limit: min(f.Limit, s.limits.lookup), Busy: busy, Blocked: allKeys(f.Blocked)}
		req.Below.Last = s.startup != nil && len(s.startup.holders) == 0
	} else {
		req.Early = s.earlyQuery(f, busy)
	}
	return t, req
}

func (s *Scanner) dueQuery(busy []int64, now time.Time) *DueQuery {
	req := &DueQuery{Page: s.limits.due, Flowing: s.dueFlowing, Exact: now.Before(s.exactDueUntil)}
	if req.Exact {
		req.Blocked, req.Busy = allKeys(s.blocked.list), busy
		for _, head := range s.blocked.heads {
			req.Heads = append(req.Heads, head)
		}
	}
	return req
}

func allKeys(list []event.Blocked) []string {
	keys := make([]string, len(list))
	for i := range list {
		keys[i] = list[i].Key
	}
	return keys
}

func (s *Scanner) firstSpans(ids Spans) Spans {
	return slices.Clone(ids[:min(len(ids), s.limits.lookup)])
}

// planRecheck returns the second request. It reads the gaps whose holders have changed, and the ids that the forward read
// missed, once it is known who may still fill them.
func (s *Scanner) planRecheck(t *tracker, first Request, got Response) Request {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.startupEnded, s.startupDone = false, false
	if got.LocksAfter != nil {
		t.recheck(got.LocksAfter)
		switch {
		case s.startup == nil:
		case first.Below != nil && first.Below.Last:
			for _, r := range got.Skipped {
				t.skip(*r.Key, r.ID)
			}
			s.startupDone = len(got.Below) < first.Below.Limit
		default:
			s.startupEnded = s.startup.refresh(got.LocksAfter)
		}
	}
	t.ready = t.ready.union(ofIDs(slices.Concat(got.Below, got.Early)))
	if first.Below != nil && len(got.Below) < first.Below.Limit || first.Early != nil && len(got.Early) < first.Early.Limit {
		s.earlyRead = got.Now
	}
	second := Request{Limit: first.Limit, LookupLimit: first.LookupLimit, MaxBytes: first.MaxBytes, Lanes: first.Lanes}
	if first.headsOnly {
		return second
	}
	look := t.ready.minus(first.Lookup)
	if first.Forward != nil && !s.opts.Unordered {
		fresh := missing(first.Forward.After, IDs(got.Forward))
		second.LocksBefore = len(fresh) > 0 && got.LocksAfter == nil
		look = look.union(fresh)
	}
	second.Lookup = s.firstSpans(look)
	second.LocksAfter = len(t.gaps)+len(t.rechecking) > 0 || s.startup != nil
	return second
}

// covered returns the part of a request's lookup that the response accounts for.
func covered(r Request, got Response) Spans {
	if got.LookupCut {
		return r.Lookup.upTo(got.Lookup[len(got.Lookup)-1].ID)
	}
	return r.Lookup
}

// commit applies a selection to the tracker and builds the result.
func (s *Scanner) commit(t *tracker, c *selection) event.Fetched {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.startupDone {
		s.startup = nil // This waits until here so that a failed Fetch repeats the BelowQuery.
	}
	if len(c.picks) == 0 && len(t.inFlight) == 0 && len(t.settled) == 0 { // Maps never shrink after a backlog.
		t.inFlight, t.settled = map[int64]returned{}, map[int64]returned{}
	}
	t.resolve(c.done, c.appeared, c.keep)
	for _, r := range c.skipped {
		t.skip(*r.Key, r.ID)
	}
	for _, r := range c.scheduled {
		if s.opts.TrackDelays {
			t.delay(r.ID, c.now.Add(r.Wait))
		}
		if r.State == event.StateNew {
			s.lastShort = schedule.Latest(s.lastShort, c.now.Add(r.Wait))
		}
	}
	pinned := c.setAside
	for _, r := range c.unindexed {
		// Rechecks go before new events, so they are spaced by the number of reads they take.
		t.delay(r.ID, c.now.Add(recheckEvery+time.Duration(t.delayed.Len()/c.limit)*recheckEvery/10))
		// The saved position must not move past it. Skipping a row of an unblocked key would restart its replay forever.
		if c.isHead(r) || !c.eligible(r) {
			t.skip(*r.Key, r.ID)
		} else {
			pinned = append(pinned, r.ID)
		}
	}
	t.pinned = t.pinned.minus(c.done).union(ofIDs(pinned))
	s.dueFlowing = slices.ContainsFunc(c.picks, func(r Row) bool { return r.retry })
	t.replayedTo(c.replayed)
	if c.replayDone && c.replayed == math.MaxInt64 { // replayedTo needs an id beyond the cursor, and none exists.
		clear(t.replay)
	}
	t.cursor = c.cursor
	t.addGaps(c.holders, c.fresh)
	sortPicks(c.picks)
	got := event.Fetched{More: c.more, Events: make([]*event.Event, 0, len(c.picks))}
	for i := range c.picks {
		r := &c.picks[i]
		if !s.opts.Claims {
			t.inFlight[r.ID] = returned{attempts: int32(r.Event.RetryCount), retry: r.retry && r.State != event.StateNew || !r.Due.IsZero()}
		}
		if s.opts.Claims && r.State == event.StateSending {
			got.Reclaimed++
		}
		if !r.Due.IsZero() {
			r.Event.NotBefore = r.Due
		}
		got.Events = append(got.Events, r.Event)
	}
	for _, r := range c.blockers {
		state := r.State
		if state == event.StateNew { // Statements have no state code for DEAD.
			state = event.StateDead
		}
		got.Doubts = append(got.Doubts, event.Doubt{Row: RowID(r.ID), Key: *r.Key, State: state})
	}
	s.skipForward, s.oversize, s.window = !c.readyDone, c.oversize, c.window
	if c.tooManyDue {
		s.exactDueUntil = c.now.Add(exactDueFor)
	}
	return got
}

// Settled records outcomes that are in the table. Rows that were released unsent will be read again.
func (s *Scanner) Settled(outs []event.Outcome, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var back []int64
	for i := range outs {
		id := ParseID(outs[i].Row)
		if outs[i].State == event.StateFailed && s.opts.TrackDelays {
			s.tracker.delay(id, now.Add(outs[i].RetryAfter))
		}
		switch {
		case outs[i].State != event.StateNew && !s.opts.Claims:
			s.tracker.settled[id] = s.tracker.inFlight[id]
			delete(s.tracker.inFlight, id)
		case outs[i].State == event.StateNew && s.opts.Claims && id <= s.tracker.cursor:
			back = append(back, id) // Without claims it stays in flight until it is no longer busy.
		}
	}
	s.tracker.ready = s.tracker.ready.union(ofIDs(back))
}

// Attempts fills in the retry count that each row had when it was returned. It leaves those of unknown rows unchanged.
func (s *Scanner) Attempts(ids []int64, attempts []int32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, id := range ids {
		row, ok := s.tracker.inFlight[id]
		if !ok {
			row, ok = s.tracker.settled[id] // The caller is writing the same outcomes again.
		}
		if ok {
			attempts[i] = row.attempts
		}
	}
}

// ForgetAttempts makes Attempts report -1, so that the row's next mark applies although its retry count has changed.
func (s *Scanner) ForgetAttempts(id int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if row, ok := s.tracker.inFlight[id]; ok {
		row.attempts = -1
		s.tracker.inFlight[id] = row
	}
}
