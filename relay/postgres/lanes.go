package postgres

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/table/sqlstore"
)

// laneSet is the lanes that a store reads. It does not change once it is made.
type laneSet struct {
	mine []bool           // by lane
	lows map[int32]string // by lane of its own, where its reading began
	keys hexText
}

// newLaneSet takes lanes that were checked (StoreOptions.OwnedLanes).
func newLaneSet(n int32, lanes []relay.OwnLane) *laneSet {
	s := &laneSet{mine: make([]bool, n), lows: make(map[int32]string, len(lanes))}
	for _, l := range lanes {
		s.mine[l.Lane], s.lows[l.Lane] = true, l.Low
	}
	return s
}

// none says that nothing is to be read. A nil set is that of the other claim modes, which read everything.
func (s *laneSet) none() bool { return s != nil && len(s.lows) == 0 }

// filter is the parameter that tells rows of other lanes, nil when there are none: the usual statements do.
func (s *laneSet) filter() []bool {
	if s == nil || len(s.lows) == len(s.mine) {
		return nil
	}
	return s.mine
}

func (s *laneSet) has(key string) bool {
	return s == nil || s.mine[relay.LaneOf(s.keys.decode(key), int32(len(s.mine)))]
}

// added gives the positions of lanes that are not in before, or began elsewhere there.
func (s *laneSet) added(before *laneSet) (lows []string) {
	return slices.Collect(maps.Values(s.without(before).lows))
}

func (s *laneSet) without(before *laneSet) *laneSet {
	var lanes []relay.OwnLane
	for lane, low := range s.lows {
		if was, had := before.lows[lane]; !had || was != low {
			lanes = append(lanes, relay.OwnLane{Lane: lane, Low: low})
		}
	}
	return newLaneSet(int32(len(s.mine)), lanes)
}

// inLane is the condition for rows of the lanes that a bool[] parameter names; see relay.LaneOf.
func (l *layout) inLane(param int) string {
	return fmt.Sprintf("($%d::bool[])[1 + %s]", param, l.laneOf())
}

func (l *layout) laneOf() string {
	sum := "sha256(coalesce(" + sqlstore.KeyExpr(&l.cols, l.bytes) + ", " + l.bytes(l.cols.ID) + "))"
	return fmt.Sprintf("('x' || encode(substr(%s, 1, 4), 'hex'))::bit(32)::int8 %% %d", sum, l.lanes)
}

// Own implements table.Scanner. Taking lanes away needs no database.
func (s *tableDriver) Own(ctx context.Context, lanes []relay.OwnLane) error {
	set := newLaneSet(s.options.Lanes, lanes)
	set.keys = s.layout.binary.key
	s.started.Lock()
	defer s.started.Unlock()
	before := s.engine.owned()
	added := set.added(before)
	if len(added) == 0 {
		s.engine.ownLess(set)
		return nil
	}
	begin, err := s.keeper.startLanes(ctx, set, added)
	if err != nil {
		return fmt.Errorf("assign lanes: %w", err)
	}
	s.engine.ownMore(set, begin, s.layout.own && !before.none())
	if !s.beginning {
		s.keeper.run()
		s.beginning = true
	}
	return nil
}

// Low implements table.Scanner. Only the product's own table is read in a way that knows one: the scans of
// other tables begin at what their index of states finds.
func (s *tableDriver) Low() string {
	if s.options.Claim != relay.ClaimLanes || !s.layout.own || s.layout.gapless || s.engine.owned().none() {
		return ""
	}
	return s.engine.position()
}

// writePosition makes the text of Low: the low end, and the first rows of the keys that wait below it. A gate may
// be closed for weeks, and what is above its rows is not to be read again by each new owner. The rows are looked
// up by their ids; which key one is of, the table says, and whether its gate is closed, the rows in doubt.
func writePosition(low int64, waits []int64) string {
	text := strconv.FormatInt(low, 10)
	for _, id := range waits {
		text += "," + strconv.FormatInt(id, 36)
	}
	return text
}

// readPosition gives 0, the beginning of the table, for a text that it does not understand.
func readPosition(text string) (low int64, waits []int64) {
	first, rest, more := strings.Cut(text, ",")
	low = parseRow(relay.RowID(first))
	for more {
		var part string
		part, rest, more = strings.Cut(rest, ",")
		id, err := strconv.ParseInt(part, 36, 64)
		if err != nil {
			return 0, nil
		}
		if id < low {
			waits = append(waits, id)
		}
	}
	return low, waits
}

// beginning is where reading begins.
type beginning struct {
	cursor int64
	early  []string         // transactions that may hold ids up to the cursor
	waits  map[string]int64 // keys that may have rows below, from these on
}

// startLanes places the cursor for lanes that are new, as start does for a whole table.
func (k *keeper) startLanes(ctx context.Context, set *laneSet, lows []string) (b beginning, err error) {
	if err := k.store.watchTable(ctx); err != nil {
		return b, err
	}
	l := k.store.layout
	switch {
	case !l.own && l.statusIndex:
		b.cursor, b.early, err = k.lowestNew(ctx, set.filter())
		return b, err
	case !l.own:
		return b, nil
	}
	low := int64(math.MaxInt64)
	if slices.Contains(lows, "") {
		// Nobody had the lane, as far as its group knows. What others had settled is settled for good: their low end is
		// a good beginning, however long ago that was.
		saved, err := k.savedCursor(ctx)
		if err != nil {
			return b, err
		}
		low = saved + 1
	} else if _, err := k.mayKeep(ctx); err != nil {
		return b, err
	}
	var waits []int64
	for _, text := range lows {
		if text != "" {
			from, more := readPosition(text)
			low, waits = min(low, from), append(waits, more...)
		}
	}
	if low, b.waits, err = k.waiting(ctx, set, low, waits); err != nil {
		return b, err
	}
	b.cursor, err = k.validate(ctx, max(low, 1)-1, set.without(k.store.engine.owned()).filter(), func(due []record) []record {
		return slices.DeleteFunc(due, func(r record) bool {
			if r.key == nil {
				return false
			}
			first, waits := b.waits[*r.key]
			return waits && r.id >= first
		})
	})
	return b, err
}

// waiting finds out which keys the rows below low are of that the last owners named. A row that is gone does not
// say, so all is read from there.
func (k *keeper) waiting(ctx context.Context, set *laneSet, low int64, ids []int64) (int64, map[string]int64, error) {
	ids = slices.DeleteFunc(ids, func(id int64) bool { return id >= low })
	if len(ids) == 0 {
		return low, nil, nil
	}
	l := k.store.layout
	id := l.col(l.cols.ID, "int8")
	found, err := k.rows(ctx, fmt.Sprintf("SELECT %s::int8, %s FROM %s t WHERE %s = ANY ($1::int8[])", id, l.key(), l.table, id), ids)
	if err != nil {
		return 0, nil, fmt.Errorf("recheck waiting rows: %w", err)
	}
	for _, r := range ofIDs(ids).minus(ofIDs(idsOf(found))) {
		low = min(low, r.lo)
	}
	waits := make(map[string]int64, len(found))
	for _, r := range found {
		if r.key == nil || !set.has(*r.key) {
			continue
		}
		if first, there := waits[*r.key]; !there || r.id < first {
			waits[*r.key] = r.id
		}
	}
	return low, waits, nil
}

// owned gives the lanes that are read.
func (e *engine) owned() *laneSet {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.lanes
}

// ownLess takes lanes away. What the tracker knows of their rows goes as the reads pass over them; only the
// keys that wait would be asked for again.
func (e *engine) ownLess(set *laneSet) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.lanes = set
	e.epoch++
	e.tracker.forget(set)
}

// ownMore sets lanes of which some are new, and begins anew, or at the low end of before if that counts too and is
// lower. What was returned and is not settled stays out, and keys that wait do not begin anew.
func (e *engine) ownMore(set *laneSet, b beginning, before bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	old := e.tracker
	if before {
		b.cursor = min(b.cursor, max(old.unpassed()-1, 0))
	}
	e.lanes = set
	e.epoch++
	e.tracker, e.early = newTracker(b.cursor), nil
	e.tracker.out, e.tracker.settled, e.tracker.maxGaps = old.out, old.settled, old.maxGaps
	for key, first := range b.waits {
		e.tracker.wait(key, stretch{first, first})
	}
	if before {
		for key, rest := range old.passed {
			e.tracker.wait(key, rest)
		}
		e.tracker.forget(set)
	}
	if len(b.early) > 0 {
		e.early = &gapGroup{holders: b.early}
	}
	e.skipForward, e.big, e.window = false, false, 0
}

// position is where the next relay begins, as a text.
func (e *engine) position() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return writePosition(e.tracker.ends())
}

// sweepView is what a sweep looks at: the lanes, the cursor, and the changes of lanes so far.
func (e *engine) sweepView() (set *laneSet, cursor int64, epoch int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.lanes, e.tracker.cursor, e.epoch
}
