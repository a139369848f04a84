package cluster

import (
	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/broker/conn"
	"github.com/postrider/postrider/relay/internal/broker/idempotent"
	"github.com/postrider/postrider/relay/internal/broker/topics"
	"github.com/postrider/postrider/relay/internal/broker/txn"
)

// Producer is a *txn.Producer or an *idempotent.Producer.
type Producer interface {
	relay.Sink
	Health() conn.Health
}

// Flow is a relay.Sink with a connection of its own.
type Flow struct {
	Producer
	Conn   *conn.Conn
	Topics *topics.Cache
	// Transactions is the Producer with exactly-once delivery, and otherwise nil.
	Transactions *txn.Producer
}

// Flow makes no request. It publishes in transactions if the group, which may be nil, has flows for that. The flows of
// one relay need different numbers.
func (a *Access) Flow(o conn.Options, g *Group, number int) (*Flow, error) {
	c, err := a.Connect(o)
	if err != nil {
		return nil, err
	}
	f := &Flow{Conn: c, Topics: topics.NewCache(c)}
	if g == nil || g.Topic().Flows == 0 {
		f.Producer = idempotent.New(c, f.Topics)
		return f, nil
	}
	f.Transactions = txn.New(c, f.Topics, g.Topic(), g.Ownership, number)
	f.Producer = f.Transactions
	return f, nil
}

// NextWriteBytes is kafka.Sink.NextWriteBytes.
func (f *Flow) NextWriteBytes(last int64) int64 { return f.Conn.Window.Next(last) }

// Transactional is kafka.Transactions.Transactional.
func (f *Flow) Transactional() bool { return f.Transactions != nil }
