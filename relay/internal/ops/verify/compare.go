// Package verify compares outbox rows with their Kafka records, for the trace and verify commands.
package verify

import (
	"cmp"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/schedule"
	"github.com/postrider/postrider/relay/internal/record"
	"github.com/postrider/postrider/relay/internal/text/credential"
)

const (
	replayHeader = "postrider_replay"
	// connectorHeader starts the names of headers that only say which run of a Debezium connector wrote a record.
	connectorHeader = "__debezium.context."
)

var seed = maphash.MakeSeed()

// Position is where a record is.
type Position struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
}

// String returns topic[partition]@offset.
func (p Position) String() string { return fmt.Sprintf("%s[%d]@%d", p.Topic, p.Partition, p.Offset) }

func hash(b []byte) uint64 {
	if b == nil {
		return 0
	}
	return maphash.Bytes(seed, b) | 1
}

// entry summarizes a row or a record. Fields are exported for encoding/gob.
type entry struct {
	Group uint64 // what the entry is sorted by first: a hash of the event id, later of the key
	IsRow bool
	ID    string
	At    Position // of a row: its receipt; without one, the expected partition or -1, and offset -1
	Time  int64    // in milliseconds: created_at or the record's timestamp
	Sum   digest

	// With a registered schema, hashes cannot tell whether a record holds its row's document, so both are kept.
	Value      []byte
	IsDocument bool
	Type       string // of the row's event
	Subject    string // of the row's value

	WithCredentials []*entry // of a row: the other values that its record may have; see valuesWithCredentials

	Delivery *delivery // of a row without a receipt, until its records are found

	Replay bool   // an operator had it sent again
	Seq    int64  // the row's rank in id order, from 1
	RowKey uint64 // the key that the relay orders by, which a route may replace in the record
	Found  bool   // At is where the row's first record is

	Kind schedule.Kind // unless it is ordinary, later rows of its key may go first

	Stamp, Sent  int64 // in milliseconds: record.timestamp if that is set, and the result of sentAt
	SentKnown    bool
	ExpiredEarly bool

	Created       int64 // a row's Time before an earlier sent_at replaces it
	Profile       uint8 // a bit for each of profileHeaders
	Transactional bool
	Unprefixed    bool // of a record: outbox.event_id_prefix was added to its ID; of a row: it has such a record
	NearKey       bool // of a row: its key has a record without an id that is at most clockSkew older
	Neighbor      bool // It only says that the table has a row with this ID, which need not be among the checked ones.
}

// addHeader ignores order, which jsonb does not keep when a replay rewrites the row's headers.
func (c *Checker) addHeader(e *entry, name string, value []byte) {
	e.noteHeader(name)
	if strings.HasPrefix(name, replayHeader) {
		e.Replay = true
		return
	}
	if strings.HasPrefix(name, connectorHeader) || credential.Unmistakable(name) || c.converter != nil && c.converter.IgnoresHeader(name) {
		return
	}
	e.Sum.Headers += maphash.Comparable(seed, [2]uint64{maphash.String(seed, name), maphash.Bytes(seed, value)})
}

// expected summarizes the record that a relay with this configuration builds from the row. It also returns that record.
func (c *Checker) expected(row *event.EventRow) (*entry, *event.Record, error) {
	if row.Malformed != nil {
		return nil, nil, row.Malformed
	}
	to, failure := c.router.RouteRow(row)
	if failure != nil {
		return nil, nil, errors.New(failure.Text)
	}
	encoder := c.encoder
	if c.converter != nil {
		encoder.Convert = c.converter.ConvertForComparison
	}
	record, failure := encoder.Encode(&row.Event, to)
	if failure != nil && failure.Class == event.ClassUnavailable {
		return nil, nil, unavailable(failure)
	} else if failure != nil {
		return nil, nil, errors.New(failure.Text)
	}
	e := &entry{IsRow: true, ID: row.ID, At: Position{to.Topic, -1, -1}, Time: max(0, row.CreatedAt.UnixMilli())}
	if c.summarize(e, record.Key, record.Value); e.IsDocument {
		e.Type, e.Subject = row.Type, c.converter.ValueSubject(&row.Event, to.Topic)
	}
	for _, h := range record.Headers {
		c.addHeader(e, h.Name, h.Value)
	}
	for _, value := range valuesWithCredentials(encoder, &row.Event, to, record.Value) {
		other := new(*e)
		c.summarize(other, record.Key, value)
		e.WithCredentials = append(e.WithCredentials, other)
	}
	if row.Key != nil {
		e.RowKey = maphash.String(seed, *row.Key) | 1
	}
	if record.Partition != nil {
		e.At.Partition = *record.Partition
	}
	if at := record.Timestamp; !at.IsZero() && (e.Time == 0 || at.UnixMilli() < e.Time) { // the search starts by time
		e.Time = at.UnixMilli()
	}
	if !record.Timestamp.IsZero() {
		e.Stamp = max(1, record.Timestamp.UnixMilli())
	}
	e.Sent, e.SentKnown = c.sentAt(row)
	e.Created = e.Time
	if row.Receipt != nil && row.Receipt.Offset >= 0 {
		e.At.Partition, e.At.Offset = row.Receipt.Partition, row.Receipt.Offset
	}
	return e, &record, nil
}

// unavailable is the error for an event that cannot be encoded for now. It says nothing about the event.
func unavailable(f *event.Failure) error {
	return diagnosis.Unreachable.New("schema_registry.url", f.Text).Then(f.Hint)
}

// identifiable fails if records cannot be told apart, since every event would then look missing.
func (c *Checker) identifiable() error {
	if c.converter == nil || c.converter.IDHeader() != "" {
		return nil
	}
	return diagnosis.Usage.New("record.headers.omit", "leaves no header with the event id, so records cannot be matched with rows").
		Say(`add one to record.headers.add, such as {name: eventId, value: "${event_id}"}`)
}

// observed summarizes a record. It accepts either profile's id header, so a change of profile does not look like loss.
func (c *Checker) observed(r *kgo.Record) *entry {
	e := &entry{At: Position{r.Topic, r.Partition, r.Offset}, Time: r.Timestamp.UnixMilli(), Transactional: r.Attrs.IsTransactional()}
	var own, debezium string
	for _, h := range r.Headers {
		c.addHeader(e, h.Key, h.Value)
		switch h.Key {
		case "event_id":
			own = string(h.Value)
		case "id":
			debezium = string(h.Value)
		}
	}
	if e.ID = cmp.Or(own, debezium); c.encoder.Profile == record.ProfileDebezium {
		e.ID = cmp.Or(debezium, own)
	}
	if c.converter != nil {
		name := c.converter.IDHeader()
		if i := slices.IndexFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == name }); i >= 0 {
			e.ID = c.converter.EventID(r.Headers[i].Value)
		}
	}
	c.summarize(e, r.Key, r.Value)
	return e
}
