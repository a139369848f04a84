// Package consumerlink holds what package consumer shares with consumerpgx and consumertest, but not with users.
package consumerlink

import (
	"context"
	"database/sql"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/outbox"
)

// SetupError is a mistake in the program that would fail every event. A handler that returns it stops the consumer, and the
// event stays where it is.
type SetupError struct{ Reason string }

func (e *SetupError) Error() string { return e.Reason }

// Pool is the driver of a *sql.DB that exists only to borrow connections from a service's own pool. The consumer closes
// such a DB.
type Pool interface {
	// ResetPool replaces the pool's connections.
	ResetPool()
	// PoolIsFull reports that a request would wait for a connection.
	PoolIsFull() bool
}

// MinStall is the shortest wait that counts as a stall, however low Options.SlowHandler is. Only tests change it.
var MinStall = 30 * time.Second

// Direct is a consumer without Kafka.
type Direct struct {
	DB      *sql.DB
	Dialect outbox.Dialect
	Topics  []string
	// Deliver applies a record as if it had been delivered three times.
	Deliver func(context.Context, *kgo.Record) error
}

// Open is set by package consumer. It takes a *consumer.Consumer, and checks its options and tables.
var Open func(ctx context.Context, consumer any) (Direct, error)
