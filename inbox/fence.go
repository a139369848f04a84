package inbox

import (
	"context"

	"github.com/postrider/postrider/internal/base/refusal"
	"github.com/postrider/postrider/outbox"
)

// Fence decides within the transaction of the work whether an event is applied now or was before.
// Inbox notes each event in a table, BusinessKey relies on a unique key of the work itself, Watermark
// keeps the newest version of each key.
type Fence interface {
	// Check looks whether the tables are there and do what the fence relies on. It writes nothing.
	Check(ctx context.Context, db Querier) error

	// Apply calls handle within tx when the event was not applied before; fresh tells. A repetition is no
	// error and leaves the transaction usable. After an error, handle's included, the caller rolls back, to a
	// savepoint set before or altogether; after one of which Refused is true the transaction is as it was
	// before, so the caller may as well go on in it.
	Apply(ctx context.Context, tx outbox.Tx, r Record, handle func(ctx context.Context) error) (fresh bool, err error)
}

// Taker is a Fence that notes several events before any of them is handled.
type Taker interface {
	Fence

	// Take notes the events within tx, in as few statements as the database allows, and tells for each whether
	// it was new; of one event twice among them the first is. After any error the caller rolls back, and may
	// find out by Apply which event is at fault.
	Take(ctx context.Context, tx outbox.Tx, records []Record) (fresh []bool, err error)
}

var _ Taker = (*Inbox)(nil)

// Refused reports whether err says that the record itself cannot be accepted, so that repeating the call
// cannot help: it has no event id, or one that cannot be recorded, or no version, or it is from before the
// horizon.
func Refused(err error) bool { return refusal.Is(err) }
