package pgscan

import (
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/postrider/postrider/relay/internal/event"
)

// modelRelay is the Scanner's caller. It keeps the busy rows and blocked keys, and checks every result.
type modelRelay struct {
	w       *modelDB
	e       *Scanner
	busy    []*event.Event
	blocked []event.Blocked
	reopen  []event.Blocked
	first   map[string]int64 // last id of a key that came for the first time
	seen    map[int64]bool
	ordered bool
	lanes   *modelLanes // nil with other claim modes
}

func (f *modelRelay) headOf(key string) (event.RowID, bool) {
	for _, b := range f.blocked {
		if b.Key == key {
			return b.Head, true
		}
	}
	return "", false
}

func (f *modelRelay) fetch(limit int) event.Fetched {
	req := event.Fetch{Limit: limit, MaxBytes: 1 << 20, Blocked: f.blocked, Reopened: f.reopen}
	for _, e := range f.busy {
		req.Busy = append(req.Busy, e.Row)
	}
	if f.lanes != nil && f.e.View().Lanes.Empty() {
		return event.Fetched{}
	}
	dead := f.dead()
	got, err := f.e.Fetch(f.w.t.Context(), req, time.Unix(1, 0))
	if err != nil {
		return got // the poller names the reopened keys again
	}
	f.reopen = nil
	if len(got.Events) > limit {
		f.w.t.Fatalf("%d events, limit %d", len(got.Events), limit)
	}
	f.w.trace("fetch %d, closed %v: %v more %v; cursor %d ready %v gaps %v waiting %v", limit, f.blocked, got.Events, got.More, f.e.tracker.cursor, f.e.tracker.ready, f.e.tracker.gaps, f.e.tracker.rechecking)
	last, told := map[string]int64{}, f.block(got.Doubts)
	for _, e := range got.Events {
		id := ParseID(e.Row)
		r := f.w.visible(id)
		if r == nil {
			f.w.t.Fatalf("phantom: row %d", id)
		}
		if slices.ContainsFunc(f.busy, func(b *event.Event) bool { return b.Row == e.Row }) {
			f.w.t.Fatalf("row %d came while busy", id)
		}
		if !f.e.View().Lanes.Has(r.key) {
			f.w.t.Fatalf("row %d of another relay's lane came", id)
		}
		if head, closed := f.headOf(r.key); closed && head != e.Row && !told[r.key] {
			f.w.t.Fatalf("row %d of the closed key %s came", id, r.key)
		}
		if id < last[r.key] {
			f.w.t.Fatalf("key %s: row %d after row %d in one answer", r.key, id, last[r.key])
		}
		last[r.key] = id
		if told[r.key] {
			continue // it goes back unsent
		}
		for _, other := range dead[r.key] {
			if other < id && other != ParseID(f.head(r.key)) {
				f.w.t.Fatalf("key %s: row %d came while row %d was DEAD", r.key, id, other)
			}
		}
		if !f.seen[id] {
			if f.ordered && id < f.first[r.key] {
				f.w.t.Fatalf("key %s: row %d was overtaken by row %d", r.key, id, f.first[r.key])
			}
			f.first[r.key] = max(f.first[r.key], id)
			f.seen[id] = true
		}
		f.busy = append(f.busy, e)
	}
	return got
}

// dead returns, by key, the rows that another relay has marked DEAD and that are not busy.
func (f *modelRelay) dead() map[string][]int64 {
	dead := map[string][]int64{}
	for id := int64(1); id <= int64(len(f.w.rows)); id++ {
		r := f.w.visible(id)
		if r != nil && r.state == event.StateDead && !slices.ContainsFunc(f.busy, func(b *event.Event) bool { return b.Row == RowID(id) }) {
			dead[r.key] = append(dead[r.key], id)
		}
	}
	return dead
}

// load blocks the keys of dead rows, as a relay does once its cursor is placed.
func (f *modelRelay) load(mine func(key string) bool) {
	dead := f.dead()
	for _, key := range slices.Sorted(maps.Keys(dead)) {
		if _, closed := f.headOf(key); mine(key) && !closed {
			f.blocked = append(slices.Clone(f.blocked), event.Blocked{Key: key, Head: RowID(dead[key][0])})
		}
	}
}

func (f *modelRelay) head(key string) event.RowID {
	head, _ := f.headOf(key)
	return head
}

// block blocks the keys that a Fetch has reported.
func (f *modelRelay) block(ds []event.Doubt) map[string]bool {
	told := map[string]bool{}
	for _, d := range ds {
		if _, closed := f.headOf(d.Key); closed && !told[d.Key] {
			f.w.t.Fatalf("told of row %s of the closed key %s", d.Row, d.Key)
		}
		if slices.ContainsFunc(f.busy, func(b *event.Event) bool { return b.Row == d.Row }) {
			f.w.t.Fatalf("told of row %s, which is busy", d.Row)
		}
		if !told[d.Key] {
			f.blocked = append(slices.Clone(f.blocked), event.Blocked{Key: d.Key, Head: d.Row})
			told[d.Key] = true
		}
	}
	return told
}

// revive retries a dead head, as an operator would.
func (f *modelRelay) revive() {
	for _, b := range f.blocked {
		if r := f.w.visible(ParseID(b.Head)); r != nil && r.state == event.StateDead {
			r.state = event.StateFailed
			return
		}
	}
}

// act settles, fails or hands back a key's busy rows, oldest first.
func (f *modelRelay) act() {
	if len(f.busy) == 0 {
		return
	}
	e := rapid.SampledFrom(f.busy).Draw(f.w.t, "busy")
	for _, b := range f.busy {
		if *b.Key == *e.Key && ParseID(b.Row) < ParseID(e.Row) {
			e = b
		}
	}
	head, closed := f.headOf(*e.Key)
	switch n := rapid.IntRange(0, 5).Draw(f.w.t, "act"); {
	case n <= 2:
		f.mark(e, event.StateSent)
		if closed && head == e.Row {
			f.open(*e.Key)
		}
	case n == 3 && !closed:
		f.blocked = append(slices.Clone(f.blocked), event.Blocked{Key: *e.Key, Head: e.Row})
		f.mark(e, event.StateFailed)
		f.handBack(*e.Key)
	case n == 4 && !closed:
		f.handBack(*e.Key)
	case n == 5:
		f.revive()
	}
}

func (f *modelRelay) open(key string) {
	head, _ := f.headOf(key)
	f.blocked = slices.DeleteFunc(slices.Clone(f.blocked), func(b event.Blocked) bool { return b.Key == key })
	f.reopen = append(f.reopen, event.Blocked{Key: key, Head: head})
}

func (f *modelRelay) free(row event.RowID) {
	f.busy = slices.DeleteFunc(f.busy, func(b *event.Event) bool { return b.Row == row })
}

func (f *modelRelay) mark(e *event.Event, s event.State) {
	f.w.visible(ParseID(e.Row)).state = s
	f.e.Settled([]event.Outcome{{Row: e.Row, From: e.State, State: s}}, time.Unix(1, 0))
	if rapid.Bool().Draw(f.w.t, "late") {
		f.fetch(3) // the relay's reader does not know of the mark yet
	}
	f.free(e.Row)
}

// handBack gives up all busy rows of a key.
func (f *modelRelay) handBack(key string) {
	for _, e := range slices.Clone(f.busy) {
		if *e.Key != key {
			continue
		}
		if f.e.opts.Claims {
			f.w.visible(ParseID(e.Row)).state = event.StateNew
			f.e.Settled([]event.Outcome{{Row: e.Row, State: event.StateNew}}, time.Unix(1, 0))
			if rapid.Bool().Draw(f.w.t, "late") {
				f.fetch(3)
			}
		}
		f.free(e.Row)
		if _, closed := f.headOf(key); !closed {
			f.reopen = append(f.reopen, event.Blocked{Key: key, Head: e.Row})
		}
	}
}

// settleAll sends everything that is busy and opens every gate.
func (f *modelRelay) settleAll() {
	for len(f.busy) > 0 {
		e := f.busy[0]
		f.w.visible(ParseID(e.Row)).state = event.StateSent
		f.e.Settled([]event.Outcome{{Row: e.Row, State: event.StateSent}}, time.Unix(1, 0))
		f.free(e.Row)
		if head, closed := f.headOf(*e.Key); closed && head == e.Row {
			f.open(*e.Key)
		}
	}
}

// lateStart begins as on a table with a status index: before the first new row, with the transactions open at that time.
func lateStart(e *Scanner, w *modelDB) {
	for range rapid.IntRange(0, 60).Draw(w.t, "before") {
		w.step()
	}
	for id := int64(1); id <= int64(len(w.rows)); id++ {
		if r := w.visible(id); r != nil && rapid.Bool().Draw(w.t, "settled") {
			r.state = event.StateSent
		}
	}
	cursor, early := w.lowestNew(nil)
	e.Reset(cursor, early)
	e.tracker.maxGaps = 3
	w.trace("begins after %d, open %v", cursor, early)
}

func runModel(t *rapid.T, change func(*Scanner, *modelDB)) {
	w := &modelDB{t: t, keys: map[string]*modelTx{}}
	e := &Scanner{source: w, tracker: newTracker(0), limits: limits{
		lookup: rapid.IntRange(1, 4).Draw(t, "lookup"), replay: rapid.IntRange(1, 4).Draw(t, "replay"), due: rapid.IntRange(2, 4).Draw(t, "due"), blockers: 1000,
	}}
	e.tracker.maxGaps = rapid.IntRange(2, 6).Draw(t, "gaps")
	f := &modelRelay{w: w, e: e, first: map[string]int64{}, seen: map[int64]bool{}, ordered: true}
	change(e, w)
	w.claims = e.opts.Claims
	f.ordered = !e.opts.Claims
	f.load(func(string) bool { return e.lanes == nil })
	if e.lanes != nil {
		f.lanes = newModelLanes(f)
	}
	for range rapid.IntRange(1, 120).Draw(t, "steps") {
		switch rapid.IntRange(0, 9).Draw(t, "do") {
		case 0, 1, 2, 3:
			w.step()
		case 4, 5, 6:
			f.fetch(rapid.IntRange(1, 4).Draw(t, "limit"))
			f.lanes.check()
		case 7:
			f.lanes.change()
		default:
			f.act()
		}
	}
	for len(w.open) > 0 {
		w.commit(w.open[0])
		w.release(w.open[0])
	}
	w.quiet = true
	f.lanes.ownAll()
	idle := 0
	for n := 0; idle < 3; n++ {
		if n > 2000 {
			t.Fatalf("no end: cursor %d, ready %v, gaps %v, replay %v, passed %v, out %v", e.tracker.cursor, e.tracker.ready, e.tracker.gaps, e.tracker.replay, e.tracker.skipped, e.tracker.inFlight)
		}
		got := f.fetch(3)
		f.settleAll()
		f.revive()
		if len(got.Events) == 0 && !got.More && len(got.Doubts) == 0 {
			idle++
		}
	}
	for id := int64(1); id <= int64(len(w.rows)); id++ {
		if r := w.visible(id); r != nil && r.state != event.StateSent {
			t.Fatalf("lost: row %d is %s; cursor %d, ready %v, gaps %v, replay %v, passed %v, out %v", id, r.state,
				e.tracker.cursor, e.tracker.ready, e.tracker.gaps, e.tracker.replay, e.tracker.skipped, e.tracker.inFlight)
		}
	}
}

// Whatever the transactions and the relay do, no row is missed, no uncommitted row is returned, and no event overtakes
// another of a key whose writers are serialized.
func TestPromise_P1_P3_Engine(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*Scanner, *modelDB){
		"single": func(*Scanner, *modelDB) {},
		"rows":   func(e *Scanner, _ *modelDB) { e.opts.Claims = true },
		"index":  func(e *Scanner, _ *modelDB) { e.opts.Unordered = true },
		"start":  lateStart,
		"lanes":  func(e *Scanner, _ *modelDB) { e.lanes = NewLaneSet(modelLaneCount, nil, plainKey) },
		"lanes, index of states": func(e *Scanner, w *modelDB) {
			w.statusIndex = true
			e.lanes = NewLaneSet(modelLaneCount, nil, plainKey)
		},
		"lanes, index": func(e *Scanner, w *modelDB) {
			w.statusIndex, e.opts.Unordered = true, true
			e.lanes = NewLaneSet(modelLaneCount, nil, plainKey)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			rapid.Check(t, func(t *rapid.T) { runModel(t, change) })
		})
	}
}
