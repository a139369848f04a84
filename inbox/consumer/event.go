package consumer

import (
	"context"
	"database/sql"
	"time"

	"github.com/postrider/postrider/inbox"
)

// Event is one record, decoded. Its bytes are the record's own: they may be kept until the handler
// returns and must not be changed.
type Event struct {
	ID            string // as Options.ID finds it; empty only where that lets it pass
	Type          string // as Options.TypeHeaders finds it
	AggregateType string // header aggregate_type
	AggregateID   string // header aggregate_id
	Key           []byte
	Payload       []byte // nil: a tombstone. With the relay's cloudevents-structured profile, the event's data
	Headers       []Header

	// Topic, Partition and Offset are where the event was first read, also when it comes back from a
	// retry topic or from a replay.
	Topic     string
	Partition int32
	Offset    int64
	Time      time.Time // the record's timestamp

	Attempt int // 1 for the first; attempts before a restart are not known, those of earlier retry topics are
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

// Handler applies one event through tx. It neither commits nor rolls back. A returned error, a panic
// or a transaction that cannot commit undoes everything of this event. ctx ends when the partition is
// lost, when Options.HandlerTimeout is over, or when a stop has waited long enough.
type Handler func(ctx context.Context, tx *sql.Tx, e Event) error

// BatchHandler applies several events through tx, for work that one statement does for all of them. They
// are of several keys and may be of several partitions; those of a key come in their order. The rules of
// Handler hold, and Options.HandlerTimeout is for the whole call. When it fails, all is undone and it gets
// the same events again one at a time: the failing event is found and takes nothing with it.
type BatchHandler func(ctx context.Context, tx *sql.Tx, events []Event) error

// single is the handler of one event.
func (h BatchHandler) single(ctx context.Context, tx *sql.Tx, e Event) error {
	return h(ctx, tx, []Event{e})
}
