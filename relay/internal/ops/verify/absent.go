package verify

import (
	"cmp"
	"context"
	"slices"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

const (
	cutoverNote = "unidentified events cannot be shown to be in Kafka, so the check fails; " +
		"if another producer has published from this table, pass the time of the last cutover as --since"
	noReceiptNote = "some missing events have no receipt; if they were sent to another topic or cluster before a cutover, pass its time as --since"
)

var unidentifiedNote = diagnosis.Say("unidentified events may have been published by another producer, so --repair leaves them; " +
	"to send one that consumers lack, run ").Run("postrider events replay EVENT_ID")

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
		if err := m.byClue.Add(&entry{Group: clue, ID: record.ID, At: record.At, Time: record.Time, Sum: record.Sum, Transactional: record.Transactional}); err != nil {
			return err
		}
	}
	return nil
}

func (m *matcher) reportUnidentified(row *entry, why string) {
	m.report(&m.UnidentifiedEvents, &m.Unidentified, row, why)
}

func (m *matcher) noteUnidentified() {
	if m.Unidentified > 0 {
		m.Notes = append(m.Notes, diagnosis.Say(cutoverNote), unidentifiedNote)
	}
}

// addAbsent takes a row for whose absence neither retention nor compaction accounts.
func (m *matcher) addAbsent(row entry) error {
	row.Group = row.clue()
	return m.byClue.Add(&row)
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
	return m.byClue.Drain(ctx, func(e *entry) error {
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
		if e.At.Offset < 0 && !slices.Contains(diagnosis.Strings(m.Notes), noReceiptNote) {
			m.Notes = append(m.Notes, diagnosis.Say(noReceiptNote))
		}
		return nil
	})
}
