package kafka

import (
	"context"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/idempotent"
	"github.com/postrider/postrider/relay/internal/kafka/topics"
)

// Codes of failures that no broker gave.
const (
	CodeHeld                = conn.CodeHeld                // an earlier record of the key was refused
	CodeSuspect             = conn.CodeSuspect             // refused together with others, one of which may be to blame
	CodeBufferFull          = conn.CodeBufferFull          // unanswered records hold buffer.memory
	CodePartitionOutOfRange = conn.CodePartitionOutOfRange // an explicit partition that the topic lacks
	CodeUnreachable         = conn.CodeUnreachable         // the network, or no broker behind it
	CodeTLS                 = conn.CodeTLS                 // a certificate that is not accepted
	CodeFenced              = conn.CodeFenced              // the record's lane is another relay's
	CodeCancelled           = conn.CodeCancelled           // the caller's context ended before the record was sent
	CodeClosed              = conn.CodeClosed              // the sink was closed before the record was sent
	CodeClient              = conn.CodeClient              // anything else the client library reports
)

// Health is what a sink knows of its cluster without asking it: how many partitions are Unanswered, the Bytes that wait for
// them, the Oldest of those waits, up to 10 Topics whose response is overdue, and the Trouble, if any, with connecting.
type Health = conn.Health

// Finding is something about a Topic that an operator should know before events depend on it: a Problem and perhaps Advice.
// It is Severe if no record can be written, and Minor if it needs no action.
type Finding = topics.Finding

var _ event.Sink = (*Sink)(nil)

// Sink is a event.Sink that writes to a Kafka cluster with an idempotent producer and acks=all.
//
// A record is reported as acknowledged only when all in-sync replicas have it. While the cluster does
// not answer, records stay with the sink, unreported, for as long as it takes; no partition takes new
// records until its old ones are answered. Order and holding back go by topic and key.
type Sink struct {
	conn     *conn.Conn
	cache    *topics.Cache
	producer *idempotent.Producer
}

// NewSink makes a sink. It connects when it is first used. Errors are those of a Config that did not
// come from Parse.
func NewSink(cfg Config, opts Options) (*Sink, error) {
	c, err := cfg.connect(opts)
	if err != nil {
		return nil, err
	}
	cache := topics.NewCache(c)
	return &Sink{c, cache, idempotent.New(c, cache)}, nil
}

// Ping reports whether the cluster can be reached and lets this client write: nil, or a *event.SetupError that names the
// address, the reason and the remedy. Only SetupUnreachable is worth waiting for. It needs a response from a seed and
// from a broker at its advertised address, and a producer id. It takes request.timeout.ms at most.
func (s *Sink) Ping(ctx context.Context) error { return s.conn.Ping(ctx) }

// CheckTopics looks the topics up, creates missing ones if Options.CreateTopics says so, and returns their problems, sorted
// by topic. A cluster that does not answer within request.timeout.ms is a finding about the first topic.
func (s *Sink) CheckTopics(ctx context.Context, names []string) []Finding {
	return s.cache.Check(ctx, names)
}

// NextWriteBytes returns how many bytes the next Write should hold so that a quota or a slow link does not make it time
// out. last is the size of the Write since the previous call, or 0 if there was none. Larger Writes are still accepted.
func (s *Sink) NextWriteBytes(last int64) int64 { return s.conn.Window.Next(last) }

// Write implements event.Sink. Writes take turns: a second one waits for the first to return. On a
// closed sink it returns without reporting anything.
func (s *Sink) Write(ctx context.Context, recs []event.Record, report func(i int, r event.Result)) {
	s.producer.Write(ctx, recs, report)
}

// Close implements event.Sink. It must not be called from a report. The error counts the records that were dropped. Their
// outcome is unknown, because what the operating system had already accepted may still reach a broker.
func (s *Sink) Close(ctx context.Context) error { return s.producer.Close(ctx) }

// Health never blocks on the network.
func (s *Sink) Health() Health { return s.producer.Health() }
