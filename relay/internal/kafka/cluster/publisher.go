package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/facts"
	"github.com/postrider/postrider/relay/internal/kafka/idempotent"
	"github.com/postrider/postrider/relay/internal/kafka/topics"
	"github.com/postrider/postrider/relay/internal/kafka/txn"
)

// Publisher is Kafka's side of a relay.
type Publisher struct {
	Group *Group // It is nil without lanes.
	Flows []*Flow
	Facts *facts.Book // It is nil until Remember.
}

// Publisher makes no request. Its flows use transactions if the options of the group, which may be nil, say so.
func (a *Access) Publisher(ctx context.Context, o conn.Options, group *GroupOptions, flows int) (_ *Publisher, err error) {
	p := new(Publisher)
	if group != nil {
		if p.Group, err = a.Group(conn.Options{Logger: o.Logger, Dial: o.Dial}, *group); err != nil {
			return nil, fmt.Errorf("set up the lane consumer group: %w", err)
		}
	}
	for number := range flows {
		f, err := a.Flow(o, p.Group, number)
		if err != nil {
			p.Discard(ctx)
			return nil, fmt.Errorf("set up the Kafka client: %w", err)
		}
		p.Flows = append(p.Flows, f)
	}
	if group != nil && group.Facts != nil {
		p.Remember(p.Group.Guard.Facts)
	}
	return p, nil
}

// Remember makes the flows keep to an outbox's facts. It must precede their first write.
func (p *Publisher) Remember(book *facts.Book) {
	p.Facts = book
	for _, f := range p.Flows {
		f.Topics.Memory = book
	}
}

// Discard closes a Publisher that no engine has run.
func (p *Publisher) Discard(ctx context.Context) {
	for _, f := range p.Flows {
		_ = f.Close(ctx)
	}
	if p.Group != nil {
		p.Group.Close()
	}
}

// Producer is a *txn.Producer or an *idempotent.Producer.
type Producer interface {
	event.Writer
	Health() conn.Health
}

// Flow is an event.Sink with a connection of its own.
type Flow struct {
	Producer
	Conn   *conn.Conn
	Topics *topics.Cache
	// Transactions is the Producer with exactly-once delivery, and otherwise nil.
	Transactions *txn.Producer
}

// Flow makes no request. It uses transactions if the group, which may be nil, has flows. Those need different numbers.
func (a *Access) Flow(o conn.Options, group *Group, number int) (*Flow, error) {
	c, err := a.Connect(o)
	if err != nil {
		return nil, err
	}
	f := &Flow{Conn: c, Topics: topics.NewCache(c)}
	if group == nil || group.Topic().Flows == 0 {
		f.Producer = idempotent.New(c, f.Topics)
	} else {
		f.Transactions = txn.New(c, f.Topics, group.Topic(), group.Ownership, number)
		f.Producer = f.Transactions
	}
	return f, nil
}

// NextWriteBytes implements event.Sink.
func (f *Flow) NextWriteBytes(last int64) int64 { return f.Conn.Window.Next(last) }

// ThrottledSince implements event.Sink.
func (f *Flow) ThrottledSince(at time.Time) bool { return f.Conn.Network.ThrottledSince(at) }

// Transactional implements event.Sink.
func (f *Flow) Transactional() bool { return f.Transactions != nil }
