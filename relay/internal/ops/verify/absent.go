package verify

import (
	"context"
	"slices"
)

const (
	unidentifiedNote = "unidentified events may have been published by another producer, so --repair leaves them; " +
		"to send one that consumers lack, run postrider events replay EVENT_ID"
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
		if err := m.byClue.add(&entry{Group: clue, ID: record.ID, At: record.At, Time: record.Time, Sum: record.Sum}); err != nil {
			return err
		}
	}
	return nil
}

// addAbsent takes a row for whose absence neither retention nor compaction accounts.
func (m *matcher) addAbsent(row entry) error {
	row.Group = row.clue()
	return m.byClue.add(&row)
}

// reportAbsent reports each of those rows as missing or unidentified.
func (m *matcher) reportAbsent(ctx context.Context) error {
	var like lookalikes
	return m.byClue.drain(ctx, func(e *entry) error {
		if like.last != nil && like.last.Group != e.Group {
			like = lookalikes{}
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
			m.report(&m.UnidentifiedEvents, &m.Unidentified, e, why)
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
