package topics

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/recordsize"
)

// Message is a record in the client library's form, with the result of sending it. A sender embeds it in a type of its
// own and sets Record.Context to that, which leads from the library's callbacks back to the sender's state without an
// allocation for each record.
type Message struct {
	context.Context // It never ends, because a record in flight cannot be recalled.

	Record kgo.Record
	Index  int   // in the records of the write
	Size   int   // in bytes, without the batch's header
	Result error // nil once it is acknowledged

	eventTime bool // The timestamp is the event's, not this host's.
}

// Builder fills the Messages of one write. They share a timestamp and an allocation for their headers.
type Builder struct {
	headers []kgo.RecordHeader
	now     time.Time
}

// NewBuilder has room for so many headers in all.
func NewBuilder(headers int) Builder {
	return Builder{make([]kgo.RecordHeader, 0, headers), time.Now()}
}

// Fill makes m the message for a write's record at index.
func (b *Builder) Fill(m *Message, r *event.Record, index int, partition int32) {
	first := len(b.headers)
	for _, h := range r.Headers {
		b.headers = append(b.headers, kgo.RecordHeader{Key: h.Name, Value: h.Value})
	}
	m.Context, m.Index, m.Size = context.Background(), index, recordsize.Of(r)
	m.Record = kgo.Record{Key: r.Key, Value: r.Value, Headers: b.headers[first:len(b.headers):len(b.headers)],
		Timestamp: b.now, Topic: r.Topic, Partition: partition}
	if m.eventTime = !r.Timestamp.IsZero(); m.eventTime {
		m.Record.Timestamp = r.Timestamp
	}
}

// SetResult stores what the library has reported for the message.
func (m *Message) SetResult(err error) {
	if m.Result = err; m.eventTime && errors.Is(err, kerr.InvalidTimestamp) {
		m.Result = conn.ErrEventTime
	}
}

// Receipt is valid once the message is acknowledged.
func (m *Message) Receipt() event.Receipt {
	return event.Receipt{Topic: m.Record.Topic, Partition: m.Record.Partition, Offset: m.Record.Offset}
}
