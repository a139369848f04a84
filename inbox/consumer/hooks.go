package consumer

import (
	"context"
	"time"
)

// Result says how an event left the handler; it is the metric's label.
type Result string

// The results.
const (
	ResultOK        Result = "ok"        // applied, or skipped on request
	ResultDuplicate Result = "duplicate" // was applied before
	ResultRetry     Result = "retry"     // failed, comes again
	ResultDead      Result = "dead"      // failed for good
)

// Hooks are called by the consumer, from several goroutines at once, and must return quickly. Each may
// be nil. Topic is the topic where the event was first read.
type Hooks struct {
	// Start is called before an event is handled, and end afterwards, with nil if it was applied or a duplicate.
	// The handler gets the returned context, unless it is called for several events at once.
	Start func(ctx context.Context, e Event) (handlerContext context.Context, end func(error))

	// Handled is called after each attempt, with the time of handler and transaction.
	Handled func(group, topic string, result Result, took time.Duration)

	// Lag is called every Options.CommitInterval for each partition the consumer owns: how many records
	// lie between the offset that may be committed and the end of the partition as of the last fetch.
	Lag func(group, topic string, partition int32, records int64)

	// DeadLettered is called when an event has been written to the dead-letter topic.
	DeadLettered func(group, topic string, class Class)
	// Blocked is called every 5 seconds for each topic, with the number of keys whose later events wait, up to 10,000. These
	// are the whole group's parked keys, and those of this consumer that are held or have waited for Options.SlowHandler.
	Blocked func(group, topic string, keys int)
	// Skipped is called, in addition to Handled, for each event that SkipUnknown has recorded as applied. The type is
	// "(other)" after 100 different ones, and if it is over 255 bytes or not UTF-8.
	Skipped func(group, topic, eventType string)
	// Paused is called every 5 seconds for each topic, with whether this consumer is paused.
	Paused func(group, topic string, paused bool)

	// Running is called when Run begins, and end, unless it is nil, with Run's result. At any time, up reports without
	// blocking whether the consumer is in its group and can use Kafka and the database. Unlike Ready, it stays true during
	// a pause and while single events fail. With this hook, an idle consumer pings its database every 5 seconds.
	Running func(group string, up func() bool) (end func(error))
}

// observe runs f between the Start hook and its end, for each of the events.
func (h Hooks) observe(ctx context.Context, b batch, f func(context.Context) error) (err error) {
	for i := 0; i < len(b) && h.Start != nil; i++ {
		own, end := h.Start(ctx, b[i].event)
		if len(b) == 1 {
			ctx = own
		}
		defer func() {
			if b[i].committed { // A pipeline can fail after some of its transactions.
				end(nil)
			} else {
				end(err)
			}
		}()
	}
	return f(ctx)
}
