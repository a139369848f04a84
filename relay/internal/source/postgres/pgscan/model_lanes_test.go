package pgscan

import (
	"math"
	"slices"

	"pgregory.net/rapid"

	"github.com/postrider/postrider/relay/internal/event"
)

// modelLaneCount puts the keys a, b and c of a modelDB into lanes of their own.
const modelLaneCount = 16

// modelLanes moves lanes between a modelRelay and other relays, which send the rows of the lanes that they own.
type modelLanes struct {
	f    *modelRelay
	keys []string
	mine map[string]bool
	low  map[string]string // by key, the position that the lane's last owner named
}

func newModelLanes(f *modelRelay) *modelLanes {
	return &modelLanes{f: f, keys: []string{"a", "b", "c"}, mine: map[string]bool{}, low: map[string]string{}}
}

// change gives lanes and takes lanes.
func (m *modelLanes) change() {
	if m == nil {
		return
	}
	w := m.f.w
	low := m.f.e.Position()
	var added []string
	for _, key := range m.keys {
		own := rapid.Bool().Draw(w.t, "own")
		switch {
		case m.mine[key] && !own:
			m.leave(key, low)
		case !m.mine[key] && own:
			added = append(added, key)
			m.arrive(key)
		}
	}
	m.tell(added, low)
}

func (m *modelLanes) ownAll() {
	if m == nil {
		return
	}
	low := m.f.e.Position()
	var added []string
	for _, key := range m.keys {
		if !m.mine[key] {
			added = append(added, key)
			m.arrive(key)
		}
	}
	m.tell(added, low)
}

// leave gives up a key's lane: its rows are not busy any more, sent or not.
func (m *modelLanes) leave(key, low string) {
	f := m.f
	delete(m.mine, key)
	m.low[key] = low
	for _, e := range slices.Clone(f.busy) {
		if *e.Key != key {
			continue
		}
		if rapid.Bool().Draw(f.w.t, "sent at last") {
			f.w.visible(ParseID(e.Row)).state = event.StateSent
			f.e.Settled([]event.Outcome{{Row: e.Row, From: e.State, State: event.StateSent}}, f.w.time())
		}
		f.free(e.Row)
	}
	f.blocked = slices.DeleteFunc(slices.Clone(f.blocked), func(b event.Blocked) bool { return b.Key == key })
	f.reopen = slices.DeleteFunc(slices.Clone(f.reopen), func(b event.Blocked) bool { return b.Key == key })
}

// arrive takes a key's lane, of whose rows the other relay has sent the first so many, and closes its gate if
// one has failed. What has come before and is not sent comes again, in order.
func (m *modelLanes) arrive(key string) {
	f := m.f
	m.mine[key] = true
	sends := rapid.IntRange(0, 3).Draw(f.w.t, "sent elsewhere")
	f.first[key] = 0
	failed := false
	for id := int64(1); id <= int64(len(f.w.rows)); id++ {
		r := f.w.visible(id)
		if r == nil || r.key != key || r.state == event.StateSent {
			continue
		}
		if sends--; sends >= 0 && !failed {
			r.state = event.StateSent
			continue
		}
		delete(f.seen, id)
		if blocks(r) && !failed {
			failed = true
			f.blocked = append(slices.Clone(f.blocked), event.Blocked{Key: key, Head: RowID(id)})
		}
	}
}

// tell does what Store.Own does.
func (m *modelLanes) tell(added []string, low string) {
	f := m.f
	var own []event.OwnLane
	for _, key := range m.keys {
		if m.mine[key] {
			own = append(own, event.OwnLane{Lane: event.LaneOf(key, modelLaneCount)})
		}
	}
	o := event.StoreOptions{Claim: event.ClaimLanes, Lanes: modelLaneCount}
	if _, err := o.OwnedLanes(own); err != nil {
		f.w.t.Fatalf("lanes: %v", err)
	}
	set := NewLaneSet(modelLaneCount, own, plainKey)
	before := f.e.View().Lanes
	if len(added) == 0 {
		f.e.Revoke(set)
		f.w.trace("own %v", own)
		return
	}
	var b Start
	if f.w.statusIndex {
		b.Cursor, b.Holders = f.w.lowestNew(set.Filter())
	} else {
		b = m.begin(added)
	}
	f.e.Assign(set, b, !f.w.statusIndex && !before.Empty())
	f.load(func(key string) bool { return m.mine[key] })
	f.w.trace("own %v, new %v, position was %s: begins after %d, waits %v, early %v", own, added, low, f.e.tracker.cursor, b.Blocked, f.e.startup)
}

// begin does what the driver does with the positions of new lanes.
func (m *modelLanes) begin(added []string) (b Start) {
	low := int64(math.MaxInt64)
	b.Blocked = map[string]int64{}
	for _, key := range added {
		from, waits := ParsePosition(m.low[key])
		low = min(low, from)
		for _, id := range waits {
			if key := m.f.w.rows[id-1].key; m.mine[key] && (b.Blocked[key] == 0 || id < b.Blocked[key]) {
				b.Blocked[key] = id
			}
		}
	}
	b.Cursor = max(low-1, 0)
	return b
}

// check holds that nothing of its lanes is unsettled below Low, but for keys that it names.
func (m *modelLanes) check() {
	if m == nil || m.f.w.statusIndex || m.f.e.View().Lanes.Empty() {
		return
	}
	low, waits := ParsePosition(m.f.e.Position())
	first := map[string]int64{}
	for _, id := range waits {
		first[m.f.w.rows[id-1].key] = id
	}
	for id := int64(1); id < low; id++ {
		r := m.f.w.rows[id-1]
		open := r != nil && !r.tx.gone
		if open && r.state == event.StateNew && m.mine[r.key] && (first[r.key] == 0 || id < first[r.key]) {
			m.f.w.t.Fatalf("low is %d, but for %v, and row %d of %s is new", low, waits, id, r.key)
		}
	}
}
