package pgscan

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
)

// Start is where a scan begins.
type Start struct {
	Cursor  int64
	Holders []string         // These transactions may still commit ids up to the cursor.
	Blocked map[string]int64 // These keys may have unsent rows below the cursor, from the given id on.
}

// Reset forgets everything and restarts the scan after cursor. The holders may still commit ids up to it.
func (s *Scanner) Reset(cursor int64, holders []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tracker, s.startup, s.nextScheduled = newTracker(cursor), nil, time.Time{}
	if len(holders) > 0 {
		s.startup = &gapGroup{holders: holders}
	}
}

// Rewind moves the cursor back, and keeps what is known of the rows up to it.
func (s *Scanner) Rewind(cursor int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tracker = s.tracker.rewound(min(cursor, s.tracker.cursor))
}

// Low returns the low watermark, which is the lowest id that may still have to be returned, and the lanes that it holds
// for. Blocked keys hold it down.
func (s *Scanner) Low() (low int64, lanes []int32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lanes != nil {
		lanes = slices.Sorted(maps.Keys(s.lanes.positions))
	}
	return s.tracker.low(), lanes
}

// Oldest is Low for visible rows only, because a transaction may keep a gap open for hours.
func (s *Scanner) Oldest() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return min(s.tracker.lowVisible(), s.tracker.firstSkipped())
}

// View is the extent of the scan at one moment.
type View struct {
	Lanes  *LaneSet
	Cursor int64
	epoch  int
}

// View returns the current lanes and cursor.
func (s *Scanner) View() View {
	s.mu.Lock()
	defer s.mu.Unlock()
	return View{s.lanes, s.tracker.cursor, s.epoch}
}

// Position returns where the next owner of the lanes begins, as the text that is stored with them.
func (s *Scanner) Position() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return formatPosition(s.tracker.position())
}

// formatPosition writes the low watermark, then in base 36 the first row of each blocked key below it. A key may be
// blocked for weeks, and each new owner would otherwise reread the table from there. It looks up those rows' keys instead.
func formatPosition(low int64, blocked []int64) string {
	text := strconv.FormatInt(low, 10)
	for _, id := range blocked {
		text += "," + strconv.FormatInt(id, 36)
	}
	return text
}

// ParsePosition reverses Scanner.Position. It returns 0, the start of the table, for any other text.
func ParsePosition(text string) (low int64, blocked []int64) {
	first, rest, more := strings.Cut(text, ",")
	low = ParseID(event.RowID(first))
	for more {
		var part string
		part, rest, more = strings.Cut(rest, ",")
		id, err := strconv.ParseInt(part, 36, 64)
		if err != nil {
			return 0, nil
		}
		if id < low {
			blocked = append(blocked, id)
		}
	}
	return low, blocked
}

// Watch has the ids up to the cursor read by the next Fetch, and again as the holders end.
func (s *Scanner) Watch(ids Spans, holders []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ids = ids.upTo(s.tracker.cursor)
	s.tracker.ready = s.tracker.ready.union(ids)
	s.tracker.addGaps(holders, ids)
}

// Reread has the next Fetch read rows that were set aside.
func (s *Scanner) Reread(rows []event.RowID) {
	if len(rows) == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tracker.ready = s.tracker.ready.union(ofIDs(ParseIDs(rows)).upTo(s.tracker.cursor))
}

// Untracked filters due rows, in place, to those that no later Fetch would find.
func (s *Scanner) Untracked(rows []Row, now time.Time) []Row {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(rows, func(r Row) bool { return s.tracker.knows(r.ID, r.Key, now) })
}

// Recover has the next Fetch read rows that a sweep found untracked, unless the lanes have changed since it began.
func (s *Scanner) Recover(rows []Row, began View) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.epoch != began.epoch {
		return
	}
	s.tracker.ready = s.tracker.ready.union(ofIDs(IDs(rows)))
	// With row claims, other relays release rows unannounced. While reads look below the cursor, the sweep only came first.
	if !s.opts.Claims && !s.opts.Unordered && s.startup == nil {
		for _, r := range rows {
			if r.Kind != KindScheduled { // An operator's retry can bring these forward.
				s.recovered++
			}
		}
	}
}

// Recovered counts the rows that only a sweep would have found.
func (s *Scanner) Recovered() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.recovered
}
