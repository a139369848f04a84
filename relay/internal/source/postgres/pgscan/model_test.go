package pgscan

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"pgregory.net/rapid"

	"github.com/postrider/postrider/relay/internal/event"
)

// modelDB is a database in miniature. Its transactions allocate ids, write, prepare, roll back, or commit in two steps:
// they become visible, then release their locks. Anything may happen between two statements of a request.
type modelDB struct {
	t      *rapid.T
	claims bool
	rows   []*modelRow // by id - 1; ids that nobody has used are nil
	open   []*modelTx
	keys   map[string]*modelTx // who holds the key's row lock
	moment int64               // grows with every commit
	xid    uint32
	txs    int
	// statusIndex: a start finds the first new row by index, as on tables that are not ours.
	statusIndex bool
	quiet       bool // nothing happens any more, and nothing fails
}

type modelRow struct {
	id    int64
	key   string
	tx    *modelTx
	state event.State
}

type modelTx struct {
	name    string
	xid     uint32 // 0 before the first write
	visible int64  // the moment of its commit, 0 before
	drawn   []int64
	gone    bool // rolled back
	keys    []string
}

var errFault = errors.New("the connection broke")

// trace is for the account of a failed run.
func (w *modelDB) trace(format string, args ...any) { w.t.Logf("trace: "+format, args...) }

func (w *modelDB) begin() {
	w.txs++
	w.open = append(w.open, &modelTx{name: fmt.Sprintf("%d/%d/7", w.txs%5, w.txs)})
}

// draw takes an id for a key whose row lock the transaction gets or has.
func (w *modelDB) draw(tx *modelTx, key string) {
	if holder := w.keys[key]; tx.visible > 0 || holder != nil && holder != tx {
		return
	}
	w.keys[key] = tx
	tx.keys = append(tx.keys, key)
	w.rows = append(w.rows, nil)
	id := int64(len(w.rows))
	tx.drawn = append(tx.drawn, id)
	w.trace("%s draws %d for %s", tx.name, id, key)
	if rapid.IntRange(0, 5).Draw(w.t, "unused") == 0 {
		return
	}
	if tx.xid == 0 {
		w.xid++
		tx.xid = w.xid
	}
	w.rows[id-1] = &modelRow{id: id, key: key, tx: tx, state: event.StateNew}
}

func (w *modelDB) unlock(tx *modelTx) {
	for _, key := range tx.keys {
		if w.keys[key] == tx {
			delete(w.keys, key)
		}
	}
}

// step does one thing that services do.
func (w *modelDB) step() {
	if len(w.open) == 0 {
		w.begin()
		return
	}
	tx := rapid.SampledFrom(w.open).Draw(w.t, "tx")
	switch rapid.IntRange(0, 11).Draw(w.t, "step") {
	case 0, 1:
		w.begin()
	case 2, 3, 4:
		w.draw(tx, rapid.SampledFrom([]string{"a", "b", "c"}).Draw(w.t, "key"))
	case 5, 6:
		w.commit(tx)
	case 7:
		w.release(tx)
	case 8:
		if tx.visible == 0 {
			tx.gone = true
			w.trace("%s rolls back %v", tx.name, tx.drawn)
			w.unlock(tx)
			w.end(tx)
		}
	case 9: // as fast as transactions of one statement are
		w.commit(tx)
		w.release(tx)
	case 10:
		if tx.visible == 0 && tx.xid > 0 {
			was := tx.name
			if virtual, ran := strings.CutSuffix(was, "/7"); ran {
				tx.name = virtual + "/0"
			} else { // the server has restarted
				tx.name = fmt.Sprintf("-1/%d/0", tx.xid)
			}
			w.trace("%s is prepared as %s", was, tx.name)
		}
	case 11:
		w.markDead()
	}
}

// markDead marks the oldest unsettled event of a key as DEAD, as a relay does that has not yet noticed the loss of its lane.
func (w *modelDB) markDead() {
	if w.claims {
		return
	}
	key := rapid.SampledFrom([]string{"a", "b", "c"}).Draw(w.t, "judged")
	for id := int64(1); id <= int64(len(w.rows)); id++ {
		r := w.visible(id)
		if r == nil || r.key != key || r.state == event.StateSent {
			continue
		}
		if r.state == event.StateNew {
			r.state = event.StateDead
			w.trace("%d of %s is DEAD", id, key)
		}
		return
	}
}

// commit makes the transaction visible; release takes it out of the locks, if it is.
func (w *modelDB) commit(tx *modelTx) {
	if tx.visible == 0 {
		w.moment++
		tx.visible = w.moment
		w.trace("%s commits %v", tx.name, tx.drawn)
		w.unlock(tx)
	}
}

func (w *modelDB) release(tx *modelTx) {
	if tx.visible > 0 {
		w.trace("%s releases its locks", tx.name)
		w.end(tx)
	}
}

func (w *modelDB) end(tx *modelTx) {
	w.open = slices.DeleteFunc(w.open, func(x *modelTx) bool { return x == tx })
}

func (w *modelDB) churn() {
	if w.quiet {
		return
	}
	for range rapid.IntRange(0, 2).Draw(w.t, "churn") {
		w.step()
	}
}

// visible is a row as of now.
func (w *modelDB) visible(id int64) *modelRow {
	r := w.rows[id-1]
	if r == nil || r.tx.gone || r.tx.visible == 0 {
		return nil
	}
	return r
}

func (w *modelDB) record(r *modelRow) Row {
	rec := Row{ID: r.id, State: r.state, Key: &r.key, Size: 10}
	rec.Event = &event.Event{Row: RowID(r.id), ID: fmt.Sprint(r.id), Key: &r.key, State: r.state}
	switch r.state {
	case event.StateNew, event.StateFailed:
		rec.Kind = KindDue
	case event.StateDead:
		rec.Kind = KindBlocking
	}
	return rec
}

// scan is a statement: one snapshot over a range of ids.
func (w *modelDB) scan(lo, hi int64, most int, want func(*modelRow) bool) (recs []Row) {
	w.churn()
	for id := max(lo, 1); id <= min(hi, int64(len(w.rows))) && len(recs) < most; id++ {
		if r := w.visible(id); r != nil && (want == nil || want(r)) {
			recs = append(recs, w.record(r))
		}
	}
	return recs
}

func (w *modelDB) limited(recs []Row, limit int) []Row {
	due := 0
	for i := range recs {
		if recs[i].Kind == KindDue {
			if due++; due > limit {
				recs[i].Kind = KindOverLimit
			}
		}
	}
	return recs
}

func isNew(r *modelRow) bool { return r.state == event.StateNew }

func blocks(r *modelRow) bool { return r.state == event.StateFailed || r.state == event.StateDead }

// inLanes says whether the row is of the lanes that a request names.
func inLanes(lanes []bool, r *modelRow) bool {
	return lanes == nil || lanes[event.LaneOf(r.key, int32(len(lanes)))]
}

// others makes rows of other lanes nobody's.
func others(lanes []bool, recs []Row) []Row {
	for i := range recs {
		if !inLanes(lanes, &modelRow{key: *recs[i].Key}) {
			recs[i].Kind, recs[i].Key = KindOther, nil
		}
	}
	return recs
}

// Read implements Source.
func (w *modelDB) Read(_ context.Context, q Request) (a Response, err error) {
	if !w.quiet && rapid.IntRange(0, 15).Draw(w.t, "fault") == 0 {
		return a, errFault
	}
	a.Now = time.Unix(1, 0)
	if q.LocksBefore {
		a.LocksBefore = w.locks()
	}
	if q.Due != nil {
		failed := func(r *modelRow) bool {
			may := !q.Due.Exact || !slices.Contains(q.Due.Busy, r.id) && (!slices.Contains(q.Due.Blocked, r.key) || slices.Contains(q.Due.Heads, r.id))
			return r.state == event.StateFailed && inLanes(q.Lanes, r) && may
		}
		a.Due = w.limited(w.scan(1, int64(len(w.rows)), q.Due.Page, failed), q.Limit)
		a.DueFull = len(a.Due) == q.Due.Page
	}
	if p := q.Replay; p != nil {
		looked := w.scan(p.From, p.To, p.Window, nil)
		a.ReplayedTo = p.To
		if len(looked) == p.Window {
			a.ReplayedTo = looked[len(looked)-1].ID
		}
		a.Replay = w.limited(w.scan(p.From, a.ReplayedTo, q.Limit+1, func(r *modelRow) bool { return (isNew(r) || blocks(r)) && slices.Contains(p.Keys, r.key) }), q.Limit)
		if len(a.Replay) > q.Limit {
			a.ReplayedTo = a.Replay[q.Limit].ID
		}
		w.trace("replay %+v: %v to %d", *p, IDs(a.Replay), a.ReplayedTo)
	}
	if f := q.Forward; f != nil {
		a.Forward = w.limited(others(q.Lanes, w.scan(f.After+1, int64(len(w.rows))+10, f.Window, nil)), q.Limit)
		a.ForwardEnd = len(a.Forward) < f.Window
		w.trace("forward after %d: %v", f.After, IDs(a.Forward))
	}
	if len(q.Lookup) > 0 {
		w.churn()
		for _, s := range q.Lookup {
			for id := max(s.Lo, 1); id <= min(s.Hi, int64(len(w.rows))) && len(a.Lookup) <= q.LookupLimit; id++ {
				if r := w.visible(id); r != nil && (isNew(r) || blocks(r) || !inLanes(q.Lanes, r)) {
					a.Lookup = append(a.Lookup, w.record(r))
				}
			}
		}
		a.LookupCut = len(a.Lookup) > q.LookupLimit
		a.Lookup = w.limited(others(q.Lanes, a.Lookup), q.Limit)
		w.trace("lookup %v: %v cut %v", q.Lookup, IDs(a.Lookup), a.LookupCut)
	}
	if b := q.Below; b != nil {
		for _, r := range w.scan(1, b.UpTo, b.Limit, func(r *modelRow) bool {
			_, busy := slices.BinarySearch(b.Busy, r.id)
			return isNew(r) && !busy && !slices.Contains(b.Blocked, r.key) && inLanes(q.Lanes, r)
		}) {
			a.Below = append(a.Below, r.ID)
		}
		if b.Last {
			a.Skipped = w.scan(1, b.UpTo, len(w.rows), func(r *modelRow) bool { return isNew(r) && slices.Contains(b.Blocked, r.key) })
		}
	}
	if b := q.Blockers; b != nil {
		a.Blockers = w.scan(1, int64(len(w.rows)), b.Limit, func(r *modelRow) bool {
			_, busy := slices.BinarySearch(b.Busy, r.id)
			return blocks(r) && !busy && !slices.Contains(b.Blocked, r.key) && inLanes(q.Lanes, r)
		})
	}
	if q.LocksAfter {
		a.LocksAfter = w.locks()
	}
	return a, nil
}

// locks is pg_locks after a snapshot that is a little older.
func (w *modelDB) locks() *Locks {
	w.churn()
	v := &Locks{holders: map[string][]uint32{}, snapshot: snapshot{xmax: uint64(w.xid) + 1}}
	for _, tx := range w.open {
		if tx.visible == 0 && tx.xid > 0 {
			v.snapshot.running = append(v.snapshot.running, uint64(tx.xid))
		}
	}
	w.churn()
	for _, tx := range w.open {
		if len(tx.drawn) == 0 {
			continue
		}
		v.holders[tx.name] = nil
		if tx.xid > 0 {
			v.holders[tx.name] = []uint32{tx.xid}
		}
	}
	w.trace("locks %v running %v", v.holders, v.snapshot.running)
	return v
}

// lowestNew places the cursor as the driver does with a status index.
func (w *modelDB) lowestNew(lanes []bool) (cursor int64, early []string) {
	for _, r := range w.scan(1, int64(len(w.rows)), len(w.rows), nil) {
		cursor = r.ID
	}
	view := w.locks()
	for _, r := range w.scan(1, cursor, 1, func(r *modelRow) bool { return isNew(r) && inLanes(lanes, r) }) {
		cursor = r.ID - 1
	}
	return cursor, view.Holders()
}

func (w *modelDB) time() time.Time { return time.Unix(1, 0) }

// Claim implements Source.
func (w *modelDB) Claim(_ context.Context, picks []Row, limit int, _ int64) (got []Row, err error) {
	w.churn()
	for _, p := range picks {
		r := w.visible(p.ID)
		if r == nil || r.state != event.StateNew && r.state != event.StateFailed || len(got) == limit || !w.quiet && rapid.IntRange(0, 5).Draw(w.t, "locked") == 0 {
			continue
		}
		r.state = event.StateSending
		rec := w.record(r)
		rec.Event.State, rec.State = event.StateSending, event.StateNew
		got = append(got, rec)
	}
	return got, nil
}

// plainKey is the rawKey of text keys.
func plainKey(key string) string { return key }
