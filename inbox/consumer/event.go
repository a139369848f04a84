package consumer

import (
	"context"
	"database/sql"
	"time"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/internal/decode"
)

// Event is a decoded record. Do not change its bytes, or keep them after the handler returns.
type Event struct {
	ID            string // as Options.ID finds it, or empty where that lets it pass. Another producer's CloudEvent has its source first
	Type          string // as Options.TypeHeaders finds it
	AggregateType string // header aggregate_type
	AggregateID   string // header aggregate_id
	Key           []byte
	Payload       []byte // nil: a tombstone. With the relay's cloudevents-structured profile, the event's data
	Headers       []Header

	// These describe the original record, also when the event comes from a retry topic or is a replayed dead letter.
	Topic     string
	Partition int32
	Offset    int64
	Time      time.Time // the record's timestamp

	Attempt int // from 1; it includes attempts in earlier topics, but not those before a restart or a rebalance

	payloadColumns *bool // of Options
}

// Header is one header of a record, in the record's order.
type Header = inbox.Header

// Header returns the value of the last header of that name, nil when there is none.
func (e Event) Header(name string) []byte {
	for i := len(e.Headers) - 1; i >= 0; i-- {
		if e.Headers[i].Name == name {
			return e.Headers[i].Value
		}
	}
	return nil
}

// Handler applies one event through tx, which it must not commit or roll back. An error or a panic rolls the event back, so
// work outside tx can happen more than once. ctx ends after Options.HandlerTimeout, when the partition or the connection
// is lost, and when a rebalance or a shutdown has waited long enough.
type Handler func(ctx context.Context, tx *sql.Tx, e Event) error

// BatchHandler applies several events through tx, for work that one statement can do for all. They may be from several
// partitions, and those of one key are in order. The rules of Handler apply to the whole call. Its error names no event, so
// after any error, even RetryAfter, it gets the same events again one at a time.
type BatchHandler func(ctx context.Context, tx *sql.Tx, events []Event) error

func (e Event) record() decode.Record { return decode.Record{Value: e.Payload, Header: e.Header} }
