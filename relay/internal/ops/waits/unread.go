package waits

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// forgetAfter bounds the memory for groups that are gone.
const forgetAfter = 10 * time.Minute

// unreadTimes remembers when records were first seen unread. That saves reading the newest, and dates those whose
// timestamp is not the time of sending.
type unreadTimes struct {
	mu  sync.Mutex
	all map[groupPartition]backlog
}

type groupPartition struct {
	group, topic string
	partition    int32
}

// backlog is the history of a partition in which a group is behind.
type backlog struct {
	ends   []sighting // The group has not reached these yet. The oldest is first.
	passed sighting   // It is the latest that the group has reached.
	last   time.Time
}

// sighting is where a partition ended at one time.
type sighting struct {
	end int64
	at  time.Time
}

// see records that a group stands before end.
func (u *unreadTimes) see(w Wait, end int64, now time.Time) backlog {
	u.mu.Lock()
	defer u.mu.Unlock()
	at := groupPartition{w.Group, w.Topic, w.Partition}
	b := u.all[at]
	if w.Offset < b.passed.end { // The group's offset was reset.
		b = backlog{}
	}
	for len(b.ends) > 0 && b.ends[0].end <= w.Offset {
		b.passed, b.ends = b.ends[0], b.ends[1:]
	}
	// The gaps grow with the delay, so a group that stays down for weeks takes only a few hundred sightings.
	if n := len(b.ends); n == 0 || end > b.ends[n-1].end && now.Sub(b.ends[n-1].at) > now.Sub(b.ends[0].at)/20 {
		b.ends = append(slices.Clip(b.ends), sighting{end, now})
	}
	if u.all == nil {
		u.all = map[groupPartition]backlog{}
	}
	b.last = now
	u.all[at] = b
	return b
}

// firstSeen returns when the record at an offset was first seen.
func (b backlog) firstSeen(offset int64) time.Time {
	if i := slices.IndexFunc(b.ends, func(s sighting) bool { return s.end > offset }); i >= 0 {
		return b.ends[i].at
	}
	return b.last
}

// clear forgets a partition in which nothing waits.
func (u *unreadTimes) clear(w Wait) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.all, groupPartition{w.Group, w.Topic, w.Partition})
}

func (u *unreadTimes) forget(now time.Time) {
	u.mu.Lock()
	defer u.mu.Unlock()
	maps.DeleteFunc(u.all, func(_ groupPartition, b backlog) bool { return now.Sub(b.last) > forgetAfter })
}
