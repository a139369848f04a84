package table

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sort"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/schedule"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// anyTime stands for an unknown creation time, which follows every due time.
const anyTime = math.MaxInt64

// listedTimes are the times of a listing's entries, in microseconds.
type listedTimes struct {
	created   []int64 // It is indexed by entry.
	scheduled []listedSchedule
}

type listedSchedule struct {
	entry int
	due   int64
	place int // It goes before this entry.
}

func (t *listedTimes) add(due, created []byte) {
	at := integer(created)
	if due != nil {
		t.scheduled = append(t.scheduled, listedSchedule{entry: len(t.created), due: integer(due)})
	}
	if due != nil || mapping.CreatedAt(time.UnixMicro(at)).IsZero() {
		at = anyTime
	}
	t.created = append(t.created, at)
}

// placeScheduled moves the scheduled entries to their due times. If the listing was truncated, it drops those that an unlisted row
// might precede.
func (s *mapped) placeScheduled(ctx context.Context, entries []entry, t *listedTimes, truncated bool) ([]entry, error) {
	if len(t.scheduled) == 0 {
		return entries, nil
	}
	moved := make([]bool, len(entries))
	for _, row := range t.scheduled {
		moved[row.entry] = true
	}
	if disputed := t.placeByTime(moved); len(disputed) > 0 {
		keys, err := s.listedKeys(ctx, entries, t.scheduled, disputed)
		if err != nil {
			return nil, err
		}
		t.placeByKey(disputed, keys)
	}
	waiting := t.scheduled
	slices.SortStableFunc(waiting, func(a, b listedSchedule) int { return cmp.Compare(a.place, b.place) })
	placed := make([]entry, 0, len(entries))
	for i, e := range entries {
		for ; len(waiting) > 0 && waiting[0].place == i; waiting = waiting[1:] {
			placed = append(placed, entries[waiting[0].entry])
		}
		if !moved[i] {
			placed = append(placed, e)
		}
	}
	for i := 0; !truncated && i < len(waiting); i++ {
		placed = append(placed, entries[waiting[i].entry])
	}
	return placed, nil
}

// placeByTime sorts the scheduled entries by due time, and puts each after those that are due earlier and after the last entry
// that it does not precede. Where times are in the order of the rows, that is right for every key. It returns the other entries,
// which now stand before a scheduled one that was due when they were created.
func (t *listedTimes) placeByTime(moved []bool) (disputed []int) {
	oldestFrom := slices.Clone(t.created)
	for i := len(oldestFrom) - 2; i >= 0; i-- {
		oldestFrom[i] = min(oldestFrom[i], oldestFrom[i+1])
	}
	slices.SortStableFunc(t.scheduled, func(a, b listedSchedule) int { return cmp.Compare(a.due, b.due) })
	place := 0
	for n := range t.scheduled {
		row := &t.scheduled[n]
		place = max(place, row.entry+1, sort.Search(len(oldestFrom), func(i int) bool { return oldestFrom[i] >= row.due }))
		for place < len(moved) && moved[place] {
			place++
		}
		row.place = place
	}
	later := t.scheduled
	for i, created := range t.created {
		for len(later) > 0 && later[0].place <= i {
			later = later[1:]
		}
		if !moved[i] && len(later) > 0 && later[0].due <= created {
			disputed = append(disputed, i)
		}
	}
	return disputed
}

// placeByKey moves each scheduled entry before the first disputed one of its own key that it precedes.
func (t *listedTimes) placeByKey(disputed []int, keys map[int]uint64) {
	waiting := map[uint64][]*listedSchedule{}
	for n := range t.scheduled {
		if key := keys[t.scheduled[n].entry]; key != 0 {
			waiting[key] = append(waiting[key], &t.scheduled[n])
		}
	}
	for _, i := range disputed {
		rows := waiting[keys[i]]
		for len(rows) > 0 && rows[0].place <= i {
			rows = rows[1:]
			waiting[keys[i]] = rows
		}
		for n := 0; n < len(rows) && rows[n].due <= t.created[i]; n++ {
			if schedule.Precedes(time.UnixMicro(rows[n].due), rows[n].entry < i, time.UnixMicro(t.created[i])) {
				rows[n].place = min(rows[n].place, i)
			}
		}
	}
}

// listedKeys reads the keys of the scheduled and the disputed entries. A listing has none, because they may be computed from payloads.
func (s *mapped) listedKeys(ctx context.Context, entries []entry, scheduled []listedSchedule, disputed []int) (map[int]uint64, error) {
	wanted := slices.Clone(disputed)
	for _, row := range scheduled {
		wanted = append(wanted, row.entry)
	}
	var ids []event.RowID
	keys, index := make(map[int]uint64, len(wanted)), map[event.RowID]int{}
	for _, i := range wanted {
		if keys[i] = entries[i].key; keys[i] == 0 {
			ids, index[entries[i].row] = append(ids, entries[i].row), i
		}
	}
	return keys, s.eachRow(ctx, ids, keyFields, func(r *row) { keys[index[r.Row]] = hashKey(r.Key) })
}
