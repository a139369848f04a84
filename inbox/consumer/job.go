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
	"github.com/postrider/postrider/internal/inbox/txn"
	"github.com/postrider/postrider/internal/kafka"
	"github.com/postrider/postrider/outbox"
)

// job is a decoded record during one attempt.
type job struct {
	*tries
	item    *backlog.Item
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
func (j *job) hasID() bool { return j.event.ID != "" }

func (j *job) parkedKey() [2]string { return [2]string{j.event.Topic, inbox.KeyText(j.event.Key)} }

func (j *job) String() string {
	return fmt.Sprintf("event %q at %s-%d offset %d", j.id, j.event.Topic, j.event.Partition, j.event.Offset)
}

// batch holds the jobs of one attempt. Those of one key are in order.
type batch []*job

// records returns the events that the fence must see.
func (b batch) records() []inbox.Record {
	records := make([]inbox.Record, 0, len(b))
	for _, j := range b {
		if j.hasID() {
			records = append(records, j.record)
		}
	}
	return records
}

// keepFresh takes the fence's answers for records, and returns the jobs that are no duplicates.
func (b batch) keepFresh(answers []bool) batch {
	for _, j := range b {
		if j.fresh = true; j.hasID() {
			j.fresh, answers = answers[0], answers[1:]
		}
	}
	return slices.DeleteFunc(slices.Clone(b), func(j *job) bool { return !j.fresh })
}

// reduce returns an error that a handler of these events can have caused, as logs, the status and dead letters may show it.
func (b batch) reduce(err error) error {
	if slices.ContainsFunc(b, func(j *job) bool { return j.decrypted }) {
		return failure.Conceal(err)
	}
	return failure.Reduce(err)
}

// rowLocks is the txn.Subject of a batch. Its transaction locks the events' rows in the parked table and in the fence.
type rowLocks struct {
	*applier
	jobs batch
}

func (l rowLocks) String() string { return l.jobs[0].String() }

func (l rowLocks) HasLocks() bool {
	return !slices.ContainsFunc(l.jobs, func(j *job) bool { return !l.remembers(j) || j.release })
}

// Lock tries every event, because duplicates hold no lock, and neither do those that a pipeline has already committed.
func (l rowLocks) Lock(ctx context.Context, tx outbox.Tx) (err error) {
	for i := 0; i < len(l.jobs) && err == nil; i++ {
		ctx, cancel := context.WithTimeout(ctx, txn.LockTimeout)
		j := l.jobs[i]
		if j.wasParked && !l.holds() || j.copy != nil {
			err = l.insertParked(ctx, tx, j)
		}
		if err == nil {
			_, err = l.isApplied(ctx, tx, j)
		}
		cancel()
	}
	return err
}
