package pgscan

import (
	"maps"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
)

// LaneSet is an immutable set of lanes to read. The claim modes without lanes use nil, which has every key.
type LaneSet struct {
	owned     []bool           // It is indexed by lane.
	positions map[int32]string // Each owned lane has the position at which its reading began.
	rawKey    func(string) string
}

// NewLaneSet returns the given lanes out of n, which event.StoreOptions.OwnedLanes must have validated. rawKey converts
// a key as the Source returns it to the bytes that event.LaneOf hashes.
func NewLaneSet(n int32, lanes []event.OwnLane, rawKey func(string) string) *LaneSet {
	s := &LaneSet{owned: make([]bool, n), positions: make(map[int32]string, len(lanes)), rawKey: rawKey}
	for _, l := range lanes {
		s.owned[l.Lane], s.positions[l.Lane] = true, l.Low
	}
	return s
}

// Empty reports whether there is nothing to read.
func (s *LaneSet) Empty() bool { return s != nil && len(s.positions) == 0 }

// Filter reports for each lane whether it is owned. It is nil if all are, so that statements need not hash keys.
func (s *LaneSet) Filter() []bool {
	if s == nil || len(s.positions) == len(s.owned) {
		return nil
	}
	return s.owned
}

// Has reports whether the key is in an owned lane.
func (s *LaneSet) Has(key string) bool {
	return s == nil || s.owned[event.LaneOf(s.rawKey(key), int32(len(s.owned)))]
}

// Positions returns the positions at which the lanes begin, in any order.
func (s *LaneSet) Positions() []string { return slices.Collect(maps.Values(s.positions)) }

// Without returns the lanes that are not in before, or that began at another position there.
func (s *LaneSet) Without(before *LaneSet) *LaneSet {
	var lanes []event.OwnLane
	for lane, low := range s.positions {
		if was, had := before.positions[lane]; !had || was != low {
			lanes = append(lanes, event.OwnLane{Lane: lane, Low: low})
		}
	}
	return NewLaneSet(int32(len(s.owned)), lanes, s.rawKey)
}

// Revoke narrows the lanes to set. Rows of the revoked lanes drop out of the tracker as reads pass over them. Only their
// blocked keys must be dropped here, since those would be replayed.
func (s *Scanner) Revoke(set *LaneSet) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lanes = set
	s.epoch++
	s.tracker.dropOtherLanes(set)
}

// Assign switches to a set that has new lanes, and restarts the scan at start. With resume, the previous lanes keep their
// blocked keys, and their low watermark applies if it is lower. Rows in flight stay in flight.
func (s *Scanner) Assign(set *LaneSet, start Start, resume bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.tracker
	if resume {
		start.Cursor = min(start.Cursor, max(old.lowUnblocked()-1, 0))
	}
	s.lanes = set
	s.epoch++
	s.tracker, s.startup, s.nextScheduled = newTracker(start.Cursor), nil, time.Time{}
	s.tracker.inFlight, s.tracker.settled, s.tracker.maxGaps = old.inFlight, old.settled, old.maxGaps
	for key, first := range start.Blocked {
		s.tracker.inherit(key, keyRange{first, first})
	}
	if resume {
		for key, rest := range old.skipped {
			s.tracker.inherit(key, rest)
		}
		s.tracker.dropOtherLanes(set)
	}
	if len(start.Holders) > 0 {
		s.startup = &gapGroup{holders: start.Holders}
	}
	s.skipForward, s.oversize, s.window = false, false, 0
}
