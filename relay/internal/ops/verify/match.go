package verify

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/ops/extsort"
)

// maxCopies bounds the records kept of one event.
const maxCopies = 10

// matcher joins rows and records by event id, then walks each key to check order and explain absent records.
type matcher struct {
	Report
	topics    map[string]*topic
	limit     int
	differ    differ
	unordered bool
	byTime    bool                  // rows of the same time are in no order
	overtaken int64                 // rows with a short delay that a later row of their key preceded
	prefix    string                // outbox.event_id_prefix
	producers map[string]*producers // by topic
	delivered func(*delivery) error // It takes each entry.Delivery.
	progress  Progress

	byID, byKey, byClue extsort.Sorter[entry]
}

func newMatcher(topics map[string]*topic, limit, inMemory int) *matcher {
	return &matcher{
		Report:   Report{Missing: []Finding{}, Doubled: []Finding{}, Altered: []Finding{}, OutOfOrder: []Finding{}, UnidentifiedEvents: []Finding{}, Notes: []diagnosis.Text{}},
		progress: func(string, int64) {}, differ: digestDifferences, producers: map[string]*producers{}, byClue: sorter(clueOrder, inMemory),
		topics: topics, limit: limit, byID: sorter(idOrder, inMemory), byKey: sorter(keyOrder, inMemory),
	}
}

func sorter(compare func(a, b *entry) int, inMemory int) extsort.Sorter[entry] {
	return extsort.Sorter[entry]{Compare: compare, Limit: inMemory, Bytes: func(e *entry) int { return len(e.Value) }}
}

func (m *matcher) close() {
	m.byID.Close()
	m.byKey.Close()
	m.byClue.Close()
}

func idOrder(a, b *entry) int {
	if a.Group != b.Group {
		return cmp.Compare(a.Group, b.Group)
	}
	// Rows come first, as records have no Seq yet.
	return cmp.Or(strings.Compare(a.ID, b.ID), cmp.Compare(b.Seq, a.Seq), cmp.Compare(a.At.Partition, b.At.Partition), cmp.Compare(a.At.Offset, b.At.Offset))
}

func keyOrder(a, b *entry) int {
	switch {
	case a.Group != b.Group:
		return cmp.Compare(a.Group, b.Group)
	case a.IsRow == b.IsRow:
		return cmp.Or(cmp.Compare(a.RowKey, b.RowKey), cmp.Compare(a.Seq, b.Seq))
	case a.IsRow:
		return 1
	}
	return -1
}

func (m *matcher) add(e *entry) error {
	switch {
	case e.ID == "" && e.IsRow:
		return m.addByKey(e)
	case e.ID == "":
		return cmp.Or(m.addUnmatched(e), m.addByKey(e))
	case !e.IsRow && !strings.HasPrefix(e.ID, m.prefix):
		if err := m.add(&entry{ID: m.prefix + e.ID, At: e.At, Sum: e.Sum, Profile: e.Profile, Transactional: e.Transactional, Unprefixed: true}); err != nil {
			return err
		}
	}
	e.Group = groupOf(e.At.Topic, e.ID)
	return m.byID.Add(e)
}

// addNeighbor takes the id of any row of the table. Its Seq sorts it before the records.
func (m *matcher) addNeighbor(topic, id string) error {
	return m.byID.Add(&entry{Group: groupOf(topic, id), ID: id, Seq: math.MaxInt64, Neighbor: true})
}

// addUnchecked takes a record whose row is not among the checked ones. It can still supersede others.
func (m *matcher) addUnchecked(record, neighbor *entry) error {
	if record.Group == neighbor.Group && record.ID == neighbor.ID {
		m.producersOf(record).addOwn(record)
	} else if err := m.addUnmatched(record); err != nil {
		return err
	}
	if m.topics[record.At.Topic].compacted {
		return m.addByKey(record)
	}
	return nil
}

func (m *matcher) addByKey(e *entry) error {
	e.Group, e.Value, e.WithCredentials = groupOf(e.At.Topic, e.Sum.Key), nil, nil
	return m.byKey.Add(e)
}

func (m *matcher) report(list *[]Finding, total *int64, row *entry, detail string, records ...*entry) {
	if *total++; len(*list) >= m.limit {
		return
	}
	f := Finding{EventID: row.ID, Topic: row.At.Topic, Detail: detail, seq: row.Seq}
	for _, r := range records {
		f.Records = append(f.Records, r.At)
	}
	*list = append(*list, f)
}

func (m *matcher) finish(ctx context.Context) error {
	var rows, records []*entry
	neighbor, compared := &entry{}, int64(0)
	err := m.byID.Drain(ctx, func(e *entry) error {
		if len(rows) > 0 && (e.Group != rows[0].Group || e.ID != rows[0].ID) {
			if err := m.join(rows, records); err != nil {
				return err
			}
			rows, records = rows[:0], records[:0]
		}
		switch {
		case e.Neighbor:
			neighbor = e
		case e.IsRow:
			rows, compared = append(rows, e), compared+1
			m.progress("rows compared", compared)
		case e.Unprefixed:
			for _, row := range rows {
				row.noteUnprefixed(e)
			}
		case len(rows) == 0:
			return m.addUnchecked(e, neighbor)
		case len(records) < len(rows)+maxCopies:
			records = append(records, e)
		}
		return nil
	})
	if err == nil {
		err = m.join(rows, records)
	}
	if err != nil {
		return err
	}
	var k keyHistory
	err = m.byKey.Drain(ctx, func(e *entry) error {
		if e.Group != k.group {
			k = keyHistory{group: e.Group}
		}
		return m.walk(ctx, &k, e)
	})
	if err != nil {
		return err
	}
	err = m.reportAbsent(ctx)
	for _, list := range [][]Finding{m.Missing, m.UnidentifiedEvents} {
		slices.SortFunc(list, func(a, b Finding) int { return cmp.Compare(a.seq, b.seq) })
	}
	return err
}

// join matches the rows and records of one event id. A table without a unique index can have several such rows:
// each but the last takes one equal record.
func (m *matcher) join(rows, records []*entry) error {
	for n, row := range slices.Backward(rows) {
		own := records
		if n > 0 {
			own = nil
			equal := func(r *entry) bool {
				parts, _ := m.differ(row, r)
				return parts == nil
			}
			if i := slices.IndexFunc(records, equal); i >= 0 {
				own = []*entry{records[i]}
				records = slices.Delete(records, i, i+1)
			}
		}
		if len(own) > 0 {
			m.compare(row, own)
		}
		if d := row.Delivery; d != nil {
			if row.Delivery = nil; len(own) > 0 {
				d.At = own[len(own)-1].At
			}
			if err := m.delivered(d); err != nil {
				return err
			}
		}
		if m.topics[row.At.Topic].compacted && (row.Found || row.Sum.Value == 0) {
			successor := *row
			successor.IsRow = false
			if row.Found && own[len(own)-1].Replay { // it also supersedes later rows
				successor = *own[len(own)-1]
			}
			if err := m.addByKey(&successor); err != nil {
				return err
			}
		}
		if err := m.addByKey(row); err != nil {
			return err
		}
	}
	return nil
}

func (m *matcher) compare(row *entry, records []*entry) {
	row.Found, row.At, row.Replay = true, records[0].At, records[0].Replay
	p := m.producersOf(row)
	p.addOwn(records[0])
	p.checkClock(row, records[0].Time)
	originals := 0
	for _, r := range records {
		if !r.Replay {
			originals++
		}
	}
	if originals < len(records) {
		m.Replayed++
	}
	if originals > 1 {
		m.report(&m.Doubled, &m.Totals.Doubled, row, "published more than once", records...)
	}
	for _, r := range records {
		if parts, detail := m.differ(row, r); parts != nil {
			m.report(&m.Altered, &m.Totals.Altered, row, "differs in "+strings.Join(parts, ", ")+detail, r)
			break
		}
	}
}

// keyHistory is what has been seen of one record key.
type keyHistory struct {
	group     uint64
	lastSeq   int64  // the last row that supersedes earlier ones under compaction
	other     *entry // the last record that has no place among the rows
	anonymous *entry // the last record without an event id
	previous  *entry // the preceding ordinary row that has a record
	short     shortRows
}

func later(a, b *entry) *entry {
	if a == nil || b.At.Partition == a.At.Partition && b.At.Offset > a.At.Offset || b.At.Partition != a.At.Partition && b.Time > a.Time {
		return b
	}
	return a
}

// mayFollow reports whether a record can be the row's own or a later one.
func mayFollow(record, row *entry) bool {
	if record == nil {
		return false
	}
	if row.At.Offset >= 0 && row.At.Partition == record.At.Partition {
		return record.At.Offset >= row.At.Offset
	}
	return record.Time+clockSkew >= row.Time
}

func (m *matcher) walk(ctx context.Context, k *keyHistory, e *entry) error {
	if !e.IsRow {
		if k.lastSeq = max(k.lastSeq, e.Seq); e.Seq == 0 {
			k.other = later(k.other, e)
		}
		if e.ID == "" {
			k.anonymous = later(k.anonymous, e)
		}
		return nil
	}
	if e.Found {
		m.checkOrder(k, e)
		return nil
	}
	k.noteNearKey(e)
	ordered := m.inOneOrder(k.previous, e)
	t := m.topics[e.At.Topic]
	superseded := t.compacted && (k.lastSeq >= e.Seq || mayFollow(k.other, e))
	expired, err := t.expired(ctx, e)
	switch {
	case err != nil:
		return err
	case expired && t.expiredEarly(e) && !superseded:
		e.ExpiredEarly = true
		return m.addAbsent(*e)
	case expired && (e.At.Offset >= 0 || !ordered || t.trimmed): // Otherwise the key's older record would be gone too.
		m.Expired++
		if e.Stamp != 0 && !e.SentKnown && !slices.Contains(diagnosis.Strings(m.Notes), undatedNote.String()) {
			m.Notes = append(m.Notes, undatedNote)
		}
	case superseded:
		m.Compacted++
	case k.sentWithoutID(e):
		m.reportUnidentified(e, keyWithoutID)
	default:
		return m.addAbsent(*e)
	}
	return nil
}

const keyWithoutID = "its key has records without an event id"

// noteNearKey allows for the clocks of the row's writer and another producer. A row without a time gets that from earliest.
func (k *keyHistory) noteNearKey(row *entry) {
	row.NearKey = row.At.Offset < 0 && row.Time != 0 && mayFollow(k.anonymous, row)
}

// sentWithoutID reports whether a relay may have published the row while it had no event id.
func (k *keyHistory) sentWithoutID(row *entry) bool {
	return mayFollow(k.anonymous, row) && (row.ID == "" || row.At.Offset < 0 && k.anonymous.hasProfileHeaders())
}
