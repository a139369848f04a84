// Package consumerlink holds what package consumer shares with consumerpgx, consumertest and the commands, but not with users.
package consumerlink

import (
	"context"
	"database/sql"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/outbox"
)

// Pool is the driver of a *sql.DB that exists only to borrow connections from a service's own pool. The consumer closes
// such a DB.
type Pool interface {
	// ResetPool replaces the pool's connections.
	ResetPool()
	// PoolUsage returns the number of connections in use, and their limit.
	PoolUsage() (inUse, size int)
	// PoolID is the same for all consumers of one pool.
	PoolID() any
	// Spare returns a DB with one connection that is set up like those of the pool, but does not count against it.
	Spare() (db *sql.DB, release func())
}

// Beginner is a driver that sends BEGIN together with the first statement.
type Beginner interface {
	BeginExec(ctx context.Context, db *sql.DB, query string, args []any) (*sql.Tx, sql.Result, error)
}

// Probe fails unless PostgreSQL has a transaction that can commit. A driver that knows as much need not send it.
const Probe = "SAVEPOINT postrider_probe"

// Direct is a consumer without Kafka.
type Direct struct {
	DB      *sql.DB
	Dialect outbox.Dialect
	Topics  []string
	// Reads reports whether Topics, which may be patterns, cover a topic.
	Reads func(topic string) bool
	// Deliver applies a record as if it had been delivered three times.
	Deliver func(context.Context, *kgo.Record) error
}

// Open is set by package consumer. It takes a *consumer.Consumer, and checks its options and tables.
var Open func(ctx context.Context, consumer any) (Direct, error)

// Identity is how a consumer with default options knows a record.
type Identity struct {
	ID     string // It is empty if the record has none.
	BareID string // An older consumer may have stored a CloudEvent under this id, which lacks its source.
	Type   string
}

// Identify is set by package consumer. It takes a record of an event topic.
var Identify func(*kgo.Record) Identity
