package verify

import (
	"context"
	"slices"
	"time"
)

// A row's id is also absent from its topic if another producer published the row. This file tells that from a loss.

const (
	// rounding allows for time columns without a fraction. It is small so that a loss just after a cutover is repaired.
	rounding = int64(time.Second / time.Millisecond)
	// zoneStep is the smallest difference between time zones.
	zoneStep = int64(15 * time.Minute / time.Millisecond)
)

// profileHeaders are on every record of the default profile, so they show that a relay wrote it.
var profileHeaders = [...]string{"event_id", "event_type", "aggregate_type", "aggregate_id", "content-type"}

func (e *entry) noteHeader(name string) {
	if i := slices.Index(profileHeaders[:], name); i >= 0 {
		e.Profile |= 1 << i
	}
}

func (e *entry) hasProfileHeaders() bool { return e.Profile == 1<<len(profileHeaders)-1 }

// foreign reports whether a record without a row lacks every sign that a relay wrote it.
func (e *entry) foreign() bool { return !e.hasProfileHeaders() && (e.ID == "" || !e.Transactional) }

// mayBeOf reports whether a record without a row can be a lookalike of this one. Payloads repeat, so a record that a relay
// may have written needs the row's key too.
func (e *entry) mayBeOf(row *entry) bool { return e.foreign() || e.Sum.Key == row.Sum.Key }

// producers is what one topic's records show about who wrote them. Times are in milliseconds, and zero if there is none.
type producers struct {
	lastWithoutID int64
	lastOtherID   int64 // of a record with an unknown id, that has neither a relay's headers nor a transaction
	firstOwn      int64 // of a record that has a row's id or a relay's headers
	ahead         int64 // the most by which a row is dated after its own record or the present
}

func (p *producers) addOwn(record *entry) {
	if p.firstOwn == 0 || record.Time < p.firstOwn {
		p.firstOwn = record.Time
	}
}

// addUnmatched takes a record without a known row, and reports whether it may be another producer's.
func (p *producers) addUnmatched(record *entry) bool {
	switch {
	case record.hasProfileHeaders(): // Its row is pruned, out of range or in another outbox.
		p.addOwn(record)
		return false
	case record.ID == "":
		p.lastWithoutID = max(p.lastWithoutID, record.Time)
	case record.foreign():
		p.lastOtherID = max(p.lastOtherID, record.Time)
	}
	return true
}

// checkClock takes a time at which the row existed.
func (p *producers) checkClock(row *entry, existed int64) {
	if ahead := row.Created - existed; ahead <= zoneSkew { // Neither a clock nor a zone explains more.
		p.ahead = max(p.ahead, ahead)
	}
}

// earliest is the lowest timestamp that a record of the row can have.
func (p *producers) earliest(row *entry) int64 {
	switch {
	case row.Time == 0 && row.SentKnown: // There is no created_at, and a poller marks a row after it has sent it.
		return row.Sent - clockSkew
	case p.ahead >= zoneStep: // The zone is wrong by at least that much.
		return row.Time - zoneSkew
	}
	return row.Time - p.ahead - rounding
}

// lookalikes are the unmatched records that have a row's clue.
type lookalikes struct {
	last    *entry
	several bool
}

func (l *lookalikes) add(record *entry) {
	l.several = l.several || l.last != nil && l.last.At != record.At
	if l.last == nil || record.Time > l.last.Time {
		l.last = record
	}
}

// clues are the hashes by which a record can be recognized without its id.
func (e *entry) clues() (position, value uint64) {
	content := digest{Value: e.Sum.Value}
	if content.Value == 0 { // Tombstones differ only in their keys.
		content.Key = e.Sum.Key
	}
	return groupOf(e.At.Topic, e.At), groupOf(e.At.Topic, content)
}

// clue is a row's receipt, or else its value.
func (e *entry) clue() uint64 {
	position, value := e.clues()
	if e.At.Offset >= 0 {
		return position
	}
	return value
}

// noteUnprefixed takes a record that has the row's id without outbox.event_id_prefix. Another outbox may use that id too.
func (e *entry) noteUnprefixed(record *entry) {
	e.Unprefixed = e.Unprefixed || record.mayBeOf(e) && (!record.hasProfileHeaders() || record.Sum.Value == e.Sum.Value)
}

// explain says why a row whose id is not in its topic may have been published all the same. It returns "" for a loss.
func (p *producers) explain(ctx context.Context, t *topic, row *entry, like lookalikes) (string, error) {
	earliest, record := p.earliest(row), like.last
	if row.At.Offset >= 0 { // Some pollers store receipts too. In a recreated topic, the offset has a later record.
		if record != nil && (record.Sum.Value == row.Sum.Value && record.ID == "" || earliest <= record.Time && record.Time <= row.Sent+rounding) {
			return "its receipt points to a record without its id", nil
		}
		return "", nil
	}
	last := p.lastWithoutID
	if row.hasProfileHeaders() { // Otherwise this outbox's own records have no more than an id.
		last = max(last, p.lastOtherID)
	}
	// A value that only one record has identifies it even if the clocks disagree, unless that record has another key.
	unique := record != nil && !like.several && (record.Sum.Key == row.Sum.Key || record.Sum.Key == hash(nil))
	switch {
	case row.Unprefixed:
		return "a record has its id without outbox.event_id_prefix", nil
	case record != nil && (record.Time >= earliest || unique && record.Time <= last && record.Time >= row.Time-zoneSkew):
		return "the record at " + record.At.String() + " has its value, but not its id", nil
	case last > 0 && last >= earliest:
		why := "another producer wrote to the topic until " + time.UnixMilli(last).UTC().Format(time.RFC3339)
		if p.ahead >= zoneStep {
			why += ", and rows are future-dated; check outbox.time_zone"
		}
		return why, nil
	case row.NearKey:
		return keyWithoutID, nil
	case p.firstOwn != 0 && p.firstOwn <= row.Time, row.ExpiredEarly:
		return "", nil
	}
	// Nothing shows that a relay was publishing yet, and another producer may have chosen any partition.
	anywhere := *row
	anywhere.At.Partition = -1
	if expired, err := t.expired(ctx, &anywhere); err != nil || !expired {
		return "", err
	}
	return "another producer's record of it may have been deleted from another partition", nil
}
