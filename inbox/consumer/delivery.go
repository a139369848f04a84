package consumer

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/internal/backlog"
	"github.com/postrider/postrider/internal/backlog/failure"
	"github.com/postrider/postrider/internal/base/health"
	"github.com/postrider/postrider/internal/inbox/parked"
	"github.com/postrider/postrider/internal/inbox/txn"
	"github.com/postrider/postrider/internal/kafka"
	"github.com/postrider/postrider/outbox"
)

// delivery is a decoded record during one attempt.
type delivery struct {
	*tries
	queued  *backlog.Delivery
	from    *kafka.Partition
	doubts  int64 // Those of its run.
	event   Event
	record  inbox.Record // The event as the fence sees it.
	id      string       // Its id in the parked table.
	bareID  string       // Its CloudEvents id, if event.ID also has the source.
	invalid error        // Why no handler can take it.

	originTime                      time.Time // The timestamp of the original record.
	past                            int       // The attempts before this copy was written.
	pastFailure                     time.Time // When the first of them failed.
	wasParked                       bool      // Applying it ends its parking.
	parkedAsNew                     bool      // The inbox took it for new when this copy was written.
	discard                         bool      // An operator has discarded it.
	release                         bool      // The discard stands for all of its key's parked events before its offset.
	skipped                         bool      // Its key has gone on without it.
	backfilled                      bool      // It stands in for a record that Kafka has deleted.
	fromOutbox                      bool      // It is a replay from the outbox.
	hasRow                          bool      // The lookup has found its own parked row.
	fresh, committed, handlerFailed bool
	decrypted                       bool   // Its handler has seen a field that the record does not show.
	skippedType                     string // It is set by SkipUnknown.
}

// tries is what the consumer remembers about a record between attempts. A restart or a rebalance forgets it.
type tries struct {
	history      failure.History
	failures     int // The attempts that it has used in this topic.
	waits        int // The tries in a row that have used none.
	tried        int // All of its failed tries in this topic.
	rollbacks    int // The batches that have failed with it.
	firstFailure time.Time
	fetched      time.Time     // Only a backfilled record has this. Another member may have parked its key until then.
	firstDelay   time.Time     // When its handler first returned RetryAfter.
	loggedDelay  time.Duration // The length of that wait at the last warning.
	followUntil  time.Time     // Until then it stays in its retry topic while its key is parked.
	inDoubt      bool          // One of its commits had an unknown outcome.
	awaited      bool          // It has waited for its original.
	unapplied    bool          // The fence has taken it for new.
	copy         *pendingCopy

	partlyApplied error // Every further attempt fails with it, because the event would be skipped or repeated.
	droppedCheck  bool  // The driver has dropped the connection instead of running checkForEnd's statement.

	waiting, held health.Waiter
}

// hasID is false for an event that Options.ID lets pass without deduplication.
func (d *delivery) hasID() bool { return d.event.ID != "" }

func (d *delivery) parkedKey() [2]string { return [2]string{d.event.Topic, inbox.KeyText(d.event.Key)} }

func (d *delivery) parkedRow() parked.Row {
	return parked.Row{ID: d.id, Topic: d.event.Topic, Key: inbox.KeyText(d.event.Key), Partition: d.event.Partition, Offset: d.event.Offset}
}

func (d *delivery) String() string {
	return fmt.Sprintf("event %q at %s-%d offset %d", d.id, d.event.Topic, d.event.Partition, d.event.Offset)
}

// batch holds the deliveries of one attempt. Those of one key are in order.
type batch []*delivery

// records returns the events that the fence must see.
func (b batch) records() []inbox.Record {
	records := make([]inbox.Record, 0, len(b))
	for _, d := range b {
		if d.hasID() {
			records = append(records, d.record)
		}
	}
	return records
}

// keepFresh takes the fence's answers for records, and returns the deliveries that are no duplicates.
func (b batch) keepFresh(answers []bool) batch {
	for _, d := range b {
		if d.fresh = true; d.hasID() {
			d.fresh, answers = answers[0], answers[1:]
		}
	}
	return slices.DeleteFunc(slices.Clone(b), func(d *delivery) bool { return !d.fresh })
}

// reduce returns an error that a handler of these events can have caused, as logs, the status and dead letters may show it.
func (b batch) reduce(err error) error {
	if slices.ContainsFunc(b, func(d *delivery) bool { return d.decrypted }) {
		return failure.Conceal(err)
	}
	return failure.Reduce(err)
}

// rowLocks is the txn.Subject of a batch. Its transaction locks the events' rows in the parked table and in the fence.
type rowLocks struct {
	*applier
	deliveries batch
}

func (l rowLocks) String() string { return l.deliveries[0].String() }

func (l rowLocks) HasLocks() bool {
	return !slices.ContainsFunc(l.deliveries, func(d *delivery) bool { return !l.remembers(d) || d.release })
}

// Lock tries every event, because duplicates hold no lock, and neither do those that a pipeline has already committed.
func (l rowLocks) Lock(ctx context.Context, tx outbox.Tx) (err error) {
	for i := 0; i < len(l.deliveries) && err == nil; i++ {
		ctx, cancel := context.WithTimeout(ctx, txn.LockTimeout)
		d := l.deliveries[i]
		if d.wasParked && !l.holds() || d.copy != nil {
			err = l.parked.Insert(ctx, tx, d.parkedRow())
		}
		if err == nil {
			_, err = l.isApplied(ctx, tx, d)
		}
		cancel()
	}
	return err
}
