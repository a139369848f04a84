package verify

import (
	"cmp"
	"context"
	"slices"
)

const (
	unidentifiedNote = "unidentified events may have been published by another producer, so --repair leaves them; " +
		"to send one that consumers lack, run postrider events replay EVENT_ID"
	suspectNote = "some unidentified events are newer than the first record of this table's rows, so they may be lost, and the check fails; " +
		"if you went back to the previous producer for a while, pass the time of the last cutover as --since"
	noReceiptNote = "some missing events have no receipt; if they were sent to another topic or cluster before a cutover, pass its time as --since"
)

func (m *matcher) producersOf(e *entry) *producers {
	if m.producers[e.At.Topic] == nil {
		m.producers[e.At.Topic] = &producers{}
	}
	return m.producers[e.At.Topic]
}

// addUnmatched keeps what a record without a row can say about rows without a record.
func (m *matcher) addUnmatched(record *entry) error {
	if !m.producersOf(record).addUnmatched(record) {
		return nil
	}
	position, value := record.clues()
	for _, clue := range []uint64{position, value} {
		if err := m.byClue.add(&entry{Group: clue, ID: record.ID, At: record.At, Time: record.Time, Sum: record.Sum, Transactional: record.Transactional}); err != nil {
			return err
		}
	}
	return nil
}

// firstRecord is where the history of this table's records begins, in any topic. Zero values mean that it has none.
type firstRecord struct {
	time int64 // in milliseconds
	seq  int64 // of the first checked row that has a record
}

// add takes a record that has the id of a row. A replay does not count, because it can carry the timestamp of a row from
// before the cutover. So can any record under record.timestamp, which therefore counts from when its row was marked.
func (f *firstRecord) add(record, row *entry, stamped bool) {
	if record.Replay {
		return
	}
	at := record.Time
	if stamped && row.SentKnown {
		at = row.Sent
	}
	if at > 0 && (f.time == 0 || at < f.time) {
		f.time = at
	}
	if !row.Neighbor && (f.seq == 0 || row.Seq < f.seq) {
		f.seq = row.Seq
	}
}

// afterFirstRecord reports whether a row was created after the first record. If it has no time, only its place can tell.
func (m *matcher) afterFirstRecord(row *entry) bool {
	if row.Written == 0 {
		return !m.unordered && m.first.seq != 0 && row.Seq > m.first.seq
	}
	return m.first.time != 0 && row.Written > m.first.time
}

// reportUnidentified lists the rows that fail the check apart, so that a long history cannot crowd them out.
func (m *matcher) reportUnidentified(row *entry, why string) {
	if m.afterFirstRecord(row) {
		m.report(&m.suspects, &m.Unidentified, row, why+"; it is newer than the table's first record")
	} else {
		m.report(&m.UnidentifiedEvents, &m.Unidentified, row, why)
	}
}

func (m *matcher) noteUnidentified() {
	if m.suspect {
		m.Notes = append(m.Notes, suspectNote)
	}
	if m.Unidentified > 0 {
		m.Notes = append(m.Notes, unidentifiedNote)
	}
}

// addAbsent takes a row for whose absence neither retention nor compaction accounts.
func (m *matcher) addAbsent(row entry) error {
	row.Group = row.clue()
	return m.byClue.add(&row)
}

// clueOrder puts the foreign records of a clue first, as they concern all its rows. The other records precede the rows of their keys.
func clueOrder(a, b *entry) int {
	if a.Group != b.Group {
		return cmp.Compare(a.Group, b.Group)
	}
	switch first := a.concernsEveryKey(); {
	case first == b.concernsEveryKey():
		return cmp.Or(cmp.Compare(a.Sum.Key, b.Sum.Key), keyOrder(a, b))
	case first:
		return -1
	}
	return 1
}

func (e *entry) concernsEveryKey() bool { return !e.IsRow && e.foreign() }

// reportAbsent reports each of those rows as missing or unidentified.
func (m *matcher) reportAbsent(ctx context.Context) error {
	var group, key uint64
	var foreign, like lookalikes // The second adds the records of one key to the first.
	return m.byClue.drain(ctx, func(e *entry) error {
		if e.Group != group {
			foreign = lookalikes{}
		}
		if e.Group != group || e.Sum.Key != key {
			group, key, like = e.Group, e.Sum.Key, foreign
		}
		if e.concernsEveryKey() {
			foreign.add(e)
		}
		if !e.IsRow {
			like.add(e)
			return nil
		}
		t := m.topics[e.At.Topic]
		why, err := m.producersOf(e).explain(ctx, t, e, like)
		switch {
		case err != nil:
			return err
		case why != "":
			m.reportUnidentified(e, why)
			return nil
		case e.ExpiredEarly:
			why = t.earlyExpiry()
		case t.configErr != nil:
			return t.configErr
		case e.ID == "":
			why = "marked as sent, but has no committed record; give its row an event id to repair it"
		default:
			why = "marked as sent, but has no committed record"
		}
		m.report(&m.Missing, &m.Totals.Missing, e, why)
		if e.At.Offset < 0 && !slices.Contains(m.Notes, noReceiptNote) {
			m.Notes = append(m.Notes, noReceiptNote)
		}
		return nil
	})
}
