package kafka

import (
	"context"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/topics"
	"github.com/postrider/postrider/relay/internal/kafka/txn"
)

var _ event.Sink = (*Transactions)(nil)

// Transactions is a event.Sink for one flow that publishes exactly once. A Write is one Kafka transaction, which holds its
// records, a list of their rows, and the group's offsets for their lanes. A reader of committed records sees all of it or
// nothing, and so does a relay that takes the lanes over.
//
// A record is reported only once its outcome is known. If the response to a commit is lost, nothing is reported or sent until
// the sink has found out whether the transaction committed.
type Transactions struct {
	conn     *conn.Conn
	cache    *topics.Cache
	producer *txn.Producer
}

// NewTransactions makes a sink for one flow of the group's relay. It connects when it is first used. Errors
// are those of a Config that did not come from Parse. Flows of one relay need different numbers.
func NewTransactions(cfg Config, o Options, g *Group, flow int) (*Transactions, error) {
	c, err := cfg.connect(o)
	if err != nil {
		return nil, err
	}
	cache := topics.NewCache(c)
	return &Transactions{c, cache, txn.New(c, cache, g.group.Topic(), g.group.Ownership, flow)}, nil
}

// Ping is Sink.Ping.
func (t *Transactions) Ping(ctx context.Context) error { return t.conn.Ping(ctx) }

// CheckTopics is Sink.CheckTopics.
func (t *Transactions) CheckTopics(ctx context.Context, names []string) []Finding {
	return t.cache.Check(ctx, names)
}

// NextWriteBytes is Sink.NextWriteBytes.
func (t *Transactions) NextWriteBytes(last int64) int64 { return t.conn.Window.Next(last) }

// Transactional tells the relay that a crash repeats no event, so it may keep more in flight.
func (t *Transactions) Transactional() bool { return true }

// Write implements event.Sink. Writes take turns: a second one waits for the first to end. It also waits while too many of
// the flow's transactions are not marked. Every record is reported when it returns, unless ctx has ended; the open
// transaction is then finished and reported in the background. On a closed sink it returns without reporting anything.
func (t *Transactions) Write(ctx context.Context, recs []event.Record, report func(i int, r event.Result)) {
	t.producer.Write(ctx, recs, report)
}

// Close implements event.Sink. It must not be called from a report. The error counts the records that were dropped: either
// they were not committed, or the lanes' next owner will read that they were. Ending the open transaction may take half
// a second longer than ctx.
func (t *Transactions) Close(ctx context.Context) error { return t.producer.Close(ctx) }

// Health never blocks on the network. A Write that makes no progress for longer than Options.Patience counts against all of
// its topics.
func (t *Transactions) Health() Health { return t.producer.Health() }
