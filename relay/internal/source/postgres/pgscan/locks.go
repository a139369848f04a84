package pgscan

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// isPrepared recognizes a holder after PREPARE TRANSACTION, which detaches it from its process and so renames it.
func isPrepared(name string) bool { return strings.HasSuffix(name, "/0") }

// mayHaveBecome reports whether a holder that is gone may now be the given prepared transaction. Those are named -1/…
// after a server restart, and from the start in minor releases before November 2021.
func mayHaveBecome(gone, prepared string) bool {
	if strings.HasPrefix(gone, "-1/") {
		return false
	}
	return strings.HasPrefix(prepared, "-1/") || strings.HasPrefix(gone, strings.TrimSuffix(prepared, "0"))
}

// Locks lists the holders: the transactions that pg_locks shows with the table's ROW EXCLUSIVE lock, and that may
// therefore have allocated ids. Its snapshot must be taken after the forward read and before pg_locks is read.
type Locks struct {
	holders  map[string][]uint32 // Each has the xids of its transaction and subtransactions, or none until it writes.
	snapshot snapshot
}

// SetSnapshot takes the text of pg_current_snapshot().
func (v *Locks) SetSnapshot(text string) { v.snapshot = parseSnapshot(text) }

// Add records a holder and its comma-separated xids. The name is "virtualtransaction/pid", with 0 for no process. It is
// unique while the server runs.
func (v *Locks) Add(name, xids string) {
	if v.holders == nil {
		v.holders = map[string][]uint32{}
	}
	v.holders[name] = parseXIDs[uint32](xids, 32)
}

func parseXIDs[T uint32 | uint64](list string, bits int) (xids []T) {
	for x := range strings.SplitSeq(list, ",") {
		if n, err := strconv.ParseUint(x, 10, bits); err == nil {
			xids = append(xids, T(n))
		}
	}
	return xids
}

// snapshot is a parsed pg_current_snapshot(). Transactions from xmax on had not finished when it was taken.
type snapshot struct {
	xmax    uint64
	running []uint64 // These top-level transactions below xmax are in progress.
}

// parseSnapshot reads "xmin:xmax:xip,xip,…". Any other text gives the empty snapshot, in which every transaction has
// ended. Gaps are then read more often, never less.
func parseSnapshot(text string) snapshot {
	parts := strings.Split(text, ":")
	if len(parts) != 3 {
		return snapshot{}
	}
	xmax, err := strconv.ParseUint(parts[1], 10, 64)
	if err != nil {
		return snapshot{}
	}
	return snapshot{xmax: xmax, running: parseXIDs[uint64](parts[2], 64)}
}

// unfinished reports whether nothing that the holder of these xids wrote is visible in the snapshot.
func (s snapshot) unfinished(xids []uint32) bool {
	if len(xids) == 0 {
		return true // It had written nothing when the locks were read, which was after the snapshot.
	}
	if s.xmax == 0 {
		return false
	}
	return slices.ContainsFunc(xids, func(x uint32) bool {
		// pg_locks shows only the low 32 bits of an xid. The full value is within 2^31 of the snapshot's.
		full := uint64(int64(s.xmax) + int64(int32(x-uint32(s.xmax))))
		return full >= s.xmax || slices.Contains(s.running, full)
	})
}

// Holders returns the holders' names in ascending order.
func (v *Locks) Holders() []string { return slices.Sorted(maps.Keys(v.holders)) }

// gapGroup is a set of missing ids, with the holders that may still fill them.
type gapGroup struct {
	holders []string // They are sorted.
	ids     Spans
}

// refresh removes the holders that have ended, and reports whether one of the ids may have appeared since the last call.
//
// A transaction becomes visible just before it releases its locks, so a holder that is still listed counts as a change
// if the snapshot shows it as finished. A holder that is gone may have been prepared under a new name, so the prepared
// transactions that it may have become take its place.
func (g *gapGroup) refresh(v *Locks) (changed bool) {
	var left, gone []string
	for _, name := range g.holders {
		xids, listed := v.holders[name]
		if !listed {
			changed = true
			gone = append(gone, name)
			continue
		}
		if !v.snapshot.unfinished(xids) {
			changed = true
		}
		left = append(left, name)
	}
	if len(gone) > 0 {
		for holder := range v.holders {
			same := func(name string) bool { return mayHaveBecome(name, holder) }
			if isPrepared(holder) && slices.ContainsFunc(gone, same) && !slices.Contains(left, holder) {
				left = append(left, holder)
			}
		}
		slices.Sort(left)
	}
	g.holders = left
	return changed
}

// changed is refresh on a copy of the group.
func (g *gapGroup) changed(v *Locks) bool { return (&gapGroup{holders: g.holders}).refresh(v) }
