package table

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/state"
)

const (
	// defaultPassRows trades memory against scans: without an index, each pass reads the whole table.
	defaultPassRows = 1 << 18

	// After a listing that took longer than cheapListing, the next one waits for pauseFactor times as long.
	cheapListing    = 25 * time.Millisecond
	pauseFactor     = 3
	defaultMaxPause = 5 * time.Second

	// keysLast is how long the keys of waiting rows are remembered. An operator may edit them.
	keysLast = 30 * time.Second
)

// A pass is the list of unsent rows from one snapshot, in sending order. Fetch walks it and loads rows by id.
//
// If one event of a key committed before another, a snapshot that has the second also has the first. A cursor that
// continued across snapshots could miss the first, so every pass starts at the beginning.
type pass struct {
	entries     []entry
	next        int
	held        map[uint64]bool      // keys whose remaining rows are skipped, because an earlier one was
	firstDue    map[uint64]time.Time // for each key, when the first of its skipped rows with a short delay is due
	large       *entry               // the last batch had no room for it
	truncated   bool
	unplaced    int       // scheduled rows that were listed and dropped
	anyInFlight bool      // among the visited entries
	notBefore   time.Time // of the next pass
	keysSince   time.Time

	// waiting holds the rows that could not be sent, without their payloads. They are often the largest.
	waiting map[event.RowID]*row
}

type entry struct {
	row event.RowID
	tag uint64 // hashed
	key uint64 // hashed; 0 until the row is loaded, and for a row without a key
	visit
}

// visit is what a pass has done with an entry.
type visit uint8

const (
	unvisited visit = iota
	inFlight        // returned by this or an earlier pass
	skipped         // it waits, or its key does
	foreign         // of another relay's lane
	gone
)

// hashKey saves memory. A collision would only make one key wait for another.
func hashKey(key *string) uint64 {
	if key == nil {
		return 0
	}
	return max(event.HashEvent(*key), 1)
}

func (p *pass) finished() bool { return p.next == len(p.entries) }

// cameDue reports whether a row of the key that this pass has skipped is due at a time. The rest of the key then waits for the next pass.
func (p *pass) cameDue(key uint64, at time.Time) bool {
	due, skipped := p.firstDue[key]
	return skipped && !at.Before(due)
}

// reopen goes back to the rows that were skipped or may have been handed back, for the reopened keys and those of
// rows that have failed.
func (p *pass) reopen(reopened []event.Blocked, failed map[event.RowID]bool) {
	if len(reopened)+len(failed) == 0 || p.finished() {
		return
	}
	keys := map[uint64]bool{0: true} // rows that were in flight when the pass began have no known key
	for _, b := range reopened {
		keys[hashKey(&b.Key)] = true
		delete(p.held, hashKey(&b.Key))
		delete(p.firstDue, hashKey(&b.Key))
	}
	for _, e := range p.entries {
		if failed[e.row] {
			keys[e.key] = true
		}
	}
	if p.large != nil && p.large.key != 0 && keys[p.large.key] {
		p.large = nil // older rows of its key go first
	}
	for i := range p.entries {
		if e := &p.entries[i]; e.visit != gone && e.visit != foreign && keys[e.key] {
			e.visit, p.next = unvisited, min(p.next, i)
			delete(p.waiting, e.row)
		}
	}
}

// listed is the condition for rows that can be sent or can block a key.
func (s *Store) listed() string {
	if s.options.OnDead == event.OnDeadSkip {
		return s.markedAs(s.states.Sending, s.states.Failed)
	}
	return s.unsent()
}

// startPass replaces the finished pass. The list is extended by the rows that the last one could not use, so that
// they never starve the rest.
func (s *mapped) startPass(ctx context.Context, busy int) error {
	began, last := time.Now(), &s.pass
	p := pass{held: map[uint64]bool{}, firstDue: map[uint64]time.Time{}, keysSince: last.keysSince}
	limit, known := s.passRows+busy+last.unplaced, map[event.RowID]*entry{}
	for i := range last.entries {
		switch e := &last.entries[i]; e.visit {
		case skipped:
			known[e.row] = e
			limit++
		case foreign:
			limit++
		}
	}
	if time.Since(p.keysSince) > keysLast {
		maps.DeleteFunc(known, func(id event.RowID, _ *entry) bool {
			return last.waiting[id] == nil || state.Blocks(last.waiting[id].State, s.skipsDead())
		})
		p.keysSince = began
	}
	var waiting []event.RowID
	var times listedTimes
	err := s.readListing(ctx, limit, func(values [][]byte) error {
		if values[0] == nil {
			return errors.New("an unsent row has an id that is NULL or of an unusable type; give the row a valid id")
		}
		e := entry{row: event.RowID(values[0]), tag: event.HashEvent(string(values[1]))}
		if was := known[e.row]; was != nil && was.tag == e.tag {
			if e.key = was.key; last.waiting[e.row] != nil {
				waiting = append(waiting, e.row)
			}
		}
		if p.entries = append(p.entries, e); len(values) > 2 {
			times.add(values[2], values[3])
		}
		return nil
	})
	if err != nil {
		return err
	}
	if p.waiting, err = s.lookup(ctx, waiting); err != nil {
		return err
	}
	for id, r := range p.waiting {
		if r.Key, r.ID = last.waiting[id].Key, last.waiting[id].ID; r.sendable() {
			delete(p.waiting, id)
		}
	}
	listed := len(p.entries)
	if p.entries, err = s.placeScheduled(ctx, p.entries, &times, listed == limit); err != nil {
		return err
	}
	p.truncated, p.unplaced = listed == limit, listed-len(p.entries)
	if took := time.Since(began); took > cheapListing && !p.truncated {
		p.notBefore = time.Now().Add(min(pauseFactor*took, s.maxPause))
	}
	s.pass = p
	return nil
}

func (s *mapped) readListing(ctx context.Context, limit int, each func([][]byte) error) error {
	read := s.db.Read
	query, ranges := s.listing(limit)
	if driver, ok := s.db.(interface {
		ReadRanges(context.Context, string, func([][]byte) error) error
	}); ok && ranges {
		read = driver.ReadRanges
	}
	return read(ctx, query, each)
}

// listing leaves out the delayed rows that are not due. If any can be scheduled, it also selects what listedTimes needs. It reports
// whether the query asks for several ranges of an index.
func (s *mapped) listing(limit int) (query string, ranges bool) {
	columns, where := s.rowID()+", "+s.tag(), s.listed()
	if is, c := s.schedules(), &s.m.Columns; is.Scheduled != "FALSE" {
		due := s.micros(c.NextRetryAt)
		columns += fmt.Sprintf(", CASE WHEN %s THEN %s END, %s", is.Scheduled, due, s.micros(c.CreatedAt))
		if s.lookahead.Crowded || s.rule.Own && s.skipsDistantRows() { // Otherwise a distant row may be dated ahead, and must hold its key.
			where, ranges = where+" AND "+s.withoutDistantRows(), true
		}
		// A short delay that ends within the margin is listed, because it holds its key.
		where += fmt.Sprintf(" AND CASE WHEN %[1]s > %[2]s THEN NOT %[3]s AND NOT (%[1]s > %[2]s + %[4]d AND %[5]s) ELSE TRUE END",
			due, s.sql.Now(), is.Scheduled, s.rule.LongestShort().Microseconds(), is.Short)
	}
	return fmt.Sprintf("SELECT %s FROM %s t WHERE %s ORDER BY %s LIMIT %d", columns, s.Table, where, s.orderBy(), limit), ranges
}
