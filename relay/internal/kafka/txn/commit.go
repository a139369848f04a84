package txn

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/progress"
	"github.com/postrider/postrider/relay/internal/kafka/settings"
	"github.com/postrider/postrider/relay/internal/task"
)

// commit ends the transaction. It needs every record to be acknowledged and the offsets to be added. Otherwise the library
// would abort instead, or commit a part, and still return nil.
//
// Any error leaves the outcome unknown. The response may have been lost, and even "producer fenced" may answer a retry of a
// request that had succeeded. Guessing would lose or repeat events, so commit finds out. The records are then either
// reported as sent, or sent again in a new transaction. If the relay stops or loses the lanes first, their next owner
// reads the outcome instead.
func (x *transaction) commit(ctx context.Context) (outcome, error) {
	limited, cancel := x.step(ctx)
	defer cancel()
	err := x.end(limited, kgo.TryCommit)
	if err != nil {
		x.slot.close()
		succeeded, known := x.resolve(ctx, err)
		if !known {
			return closed, nil // The lanes' next owner reads the progress, if it is there.
		}
		if !succeeded {
			x.removeProgress()
			return failed, fmt.Errorf("end a transaction: %w", err)
		}
	}
	if x.inline != 0 {
		x.lanes.ConfirmInline(x.rowLanes, x.inline)
	}
	return committed, nil
}

// resolve repeats checkCommitted until it has an answer or ctx ends. This sender is paused meanwhile.
func (x *transaction) resolve(ctx context.Context, cause error) (succeeded, known bool) {
	log := x.conn.Log
	log.Info("transaction commit outcome unknown; checking", "transactional_id", x.id, "error", cause)
	warnAt := time.Now().Add(5 * x.conn.Options.ResponseTimeout)
	for try := 1; ctx.Err() == nil; try++ {
		succeeded, err := x.checkCommitted(ctx)
		if err == nil {
			log.Info("transaction commit outcome checked", "transactional_id", x.id, "commit_found", succeeded)
			return succeeded, true
		}
		if time.Now().After(warnAt) {
			log.Warn("cannot determine whether a transaction was committed; its flow is paused until the outcome is known", "transactional_id", x.id,
				"error", err, "hint", x.failure(err).Hint)
			warnAt = time.Now().Add(time.Minute)
		}
		task.Sleep(ctx, x.conn.Config.Backoff(try))
	}
	return false, false
}

// checkCommitted first fences the transactional id, which makes the outcome final. It then looks for the progress, which is
// the list of its rows that each transaction carries: inline, in its lanes' offset metadata, or as records in the control
// topic. A reader of committed data finds that list only if the transaction has committed. It may also report false for one
// that has committed, if the control topic was deleted or all its lanes have been lost.
func (x *transaction) checkCommitted(ctx context.Context) (found bool, err error) {
	ctx, cancel := x.conn.Step(ctx, x.conn.Config.RequestTimeout)
	defer cancel()
	if err := x.fence(ctx, x.id); err != nil {
		return false, err
	}
	if x.inline != 0 {
		return x.findInline(ctx)
	}
	if x.control.ID() != x.controlTopicID {
		x.conn.Log.Warn("transaction commit outcome lost because the control topic was deleted; its events will be sent again",
			"transactional_id", x.id, "events", len(x.messages))
		return false, nil
	}
	at := x.records[0].Receipt()
	err = x.control.Read(ctx, control.Range{Lane: at.Partition, From: at.Offset, To: at.Offset + 1, Visit: func(r *kgo.Record) {
		found = found || r.Offset == at.Offset && string(progress.Header(r, progress.TransactionHeader)) == x.id
	}})
	return found, err
}

// findInline looks in the metadata of a lane to which no other relay can have committed since. If there is no such lane it
// reports false, which is safe: dropUnowned keeps the records from being sent again, and the new owners have read whatever
// was committed.
func (x *transaction) findInline(ctx context.Context) (bool, error) {
	stillOwned := func(lane int32) bool { return x.lanes.HasInline(lane, x.inline) }
	if !slices.ContainsFunc(x.rowLanes, stillOwned) {
		return false, nil
	}
	offsets, err := x.control.FetchOffsets(ctx, x.rowLanes, true)
	for _, o := range offsets {
		if stillOwned(o.Lane) {
			listed := slices.ContainsFunc(o.Metadata.Inline, func(list progress.Inline) bool { return list.Number == x.inline })
			return listed && o.Metadata.Run == x.control.Run, nil
		}
	}
	return false, err
}

// end commits or aborts, and closes the client if its next transaction could be mistaken for this one.
func (x *transaction) end(ctx context.Context, how kgo.TransactionEndTry) error {
	s := x.slot
	err := x.client.EndTransaction(ctx, how)
	s.endedAt, s.complete = time.Now(), nil
	if err != nil {
		return err
	}
	if s.guard.Reusable(ctx, x.client, how) {
		x.hastenCompletion()
		return nil
	}
	s.close()
	// Brokers remember an id for days, so it is retired only if a request could still arrive for it. Either way it is
	// initialized again, which also aborts a transaction that the library did not end because it had sent no records.
	if s.keepID = !s.guard.Unanswered(); !s.keepID {
		x.abortInBackground(x.id)
	}
	return nil
}

func (x *transaction) abort(ctx context.Context) {
	x.removeProgress()
	ctx, cancel := x.step(ctx)
	defer cancel()
	if err := x.end(ctx, kgo.TryAbort); err != nil {
		x.conn.Log.Debug("cannot abort a transaction; starting a new one", "transactional_id", x.id, "error", err)
		x.slot.close()
		x.abortInBackground(x.id)
	}
}

// abandon is abort for a client that can no longer be trusted. The slot's next client has a new transactional id.
func (x *transaction) abandon(ctx context.Context, err error) (outcome, error) {
	x.removeProgress()
	if x.slot.close(); x.id != "" {
		x.abortInBackground(x.id)
	}
	if ctx.Err() != nil {
		return closed, nil
	}
	return failed, err
}

// fence ends a transactional id's open transaction. It uses new connections, since the others may be what has failed.
func (p *Producer) fence(ctx context.Context, id string) error {
	client, err := p.conn.NewClient(p.requestOverhead())
	if err != nil {
		return fmt.Errorf("create a Kafka client: %w", err)
	}
	defer client.Close()
	_, err = p.control.InitProducer(ctx, client, id)
	return err
}

// maxAborts bounds the aborts in the background. Beyond it, a transaction is left to time out.
const maxAborts = 8

// abortInBackground spares readers of committed records the wait for an abandoned transaction's timeout.
func (p *Producer) abortInBackground(id string) {
	select {
	case p.aborting <- struct{}{}:
	default:
		return
	}
	p.conn.Go(func() {
		defer func() { <-p.aborting }()
		ctx, cancel := context.WithTimeout(p.life, p.conn.Stretch(2*settings.DefaultTransactionTimeout))
		defer cancel()
		for try := 1; ctx.Err() == nil; try++ {
			if p.fence(ctx, id) == nil {
				return
			}
			task.Sleep(ctx, max(p.conn.Config.Backoff(try), 50*time.Millisecond))
		}
		p.fenceOnceMore(ctx, id) // The brokers may have come back just before Close.
	})
}

// fenceOnceMore makes a short attempt to end a transaction, even if ctx has ended.
func (p *Producer) fenceOnceMore(ctx context.Context, id string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), control.LastTry)
	defer cancel()
	_ = p.fence(ctx, id) // The transaction's timeout remains.
}
