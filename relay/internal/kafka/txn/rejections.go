package txn

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/recordsize"
	"github.com/postrider/postrider/relay/internal/kafka/topics"
)

// handleRejections reports the records that have made a transaction abort, so that the next one can do without them. shrunk
// means that a batch may only have been too large, and that the next ones are smaller.
func (w *write) handleRejections(x *transaction) (shrunk bool) {
	suspects, shrunk := w.reportErrors(x)
	w.bisect(x.slot, suspects)
	return shrunk
}

// reportErrors reports the errors that belong to one record or to a whole partition. It returns the records that a broker
// has rejected together.
func (w *write) reportErrors(x *transaction) (suspects []int, shrunk bool) {
	for _, q := range x.queues {
		var bad []*message
		for _, m := range q.messages[:q.sent] {
			if m.Result != nil {
				bad = append(bad, m)
			}
		}
		switch {
		case len(bad) == 0:
			w.unresponsive.remove(q.to)
		case errors.Is(bad[0].Result, kgo.ErrClientClosed):
			w.unresponsive.add(q.to, w.conn.Options.ResponseTimeout)
			w.failPartition(q, x.unanswered(q))
		case !conn.RejectsBatch(bad[0].Result):
			if deleted := w.cache.Invalidate(q.to.Topic, bad[0].Result); deleted {
				x.slot.close()
			} else if x.client != nil {
				x.client.ForceMetadataRefresh()
			}
			w.failPartition(q, w.conn.Failure(q.to.Topic, bad[0].Result))
		case len(bad) == 1:
			w.fail(w.cache.Rejection(q.topic, &bad[0].Message), func(i int) bool { return i == bad[0].Index })
		case errors.Is(bad[0].Result, kerr.MessageTooLarge), errors.Is(bad[0].Result, kerr.RecordListTooLarge):
			w.shrinkBatches(bad)
			shrunk = true
		default:
			for _, m := range bad {
				suspects = append(suspects, m.Index)
			}
		}
	}
	slices.Sort(suspects)
	return suspects, shrunk
}

// unanswered is the failure of a partition whose round was given up.
func (x *transaction) unanswered(q *queue) *event.Failure {
	if x.conn.LoweredLimit() != x.loweredLimit {
		return x.conn.RequestFailure(q.to.Topic, kgo.ErrClientClosed)
	}
	return &event.Failure{Class: event.ClassUnavailable, Code: kerr.RequestTimedOut.Message, Hint: x.conn.WaitHint(),
		Text: fmt.Sprintf("topic %s: partition %d did not respond within %s", q.to.Topic, q.to.Number, x.waited)}
}

// shrinkBatches handles a topic whose limit was lowered or is unknown, since that applies to a batch too. A record that is too
// large by itself ends up alone in a batch.
func (w *write) shrinkBatches(batch []*message) {
	size := recordsize.BatchOverhead
	for _, m := range batch {
		size += m.Size + recordsize.InBatch
	}
	ctx, cancel := w.conn.Step(w.life, w.conn.Options.ResponseTimeout)
	defer cancel()
	plan := w.places[batch[0].Index].plan
	plan.Limit.Bytes = size / 2
	if limit := w.cache.Limit(w.cache.Recheck(ctx, plan.Info)); limit.Bytes < size {
		plan.Limit.Bytes = limit.Bytes
	}
}

// fail reports the unreported records that match, and holds back the later ones of their keys.
func (w *write) fail(f *event.Failure, matches func(i int) bool) {
	var holds topics.Holds
	for _, i := range w.pending {
		if w.reported[i] {
			continue
		}
		r, failure := &w.recs[i], f
		if !matches(i) {
			if !holds.Has(r) {
				continue
			}
			failure = conn.Held(r.Topic)
		}
		holds.Add(r, failure)
		w.report(i, event.Result{Failure: failure})
	}
	w.madeProgress()
}

// failPartition reports all of the write's records for a partition. That includes those which a probe has left out, because
// they would otherwise overtake the ones in it.
func (w *write) failPartition(q *queue, f *event.Failure) {
	w.fail(f, func(i int) bool { return w.recs[i].Topic == q.to.Topic && w.places[i].partition == q.to.Number })
}

// bisect sends halves of the suspects in transactions that abort, until each bad record is rejected alone. The rest of the
// write waits for that. So once it has found one and the response timeout has passed, the other suspects go back unsent.
func (w *write) bisect(s *slot, suspects []int) {
	if w.isolatingSince.IsZero() {
		w.isolatingSince = time.Now()
	}
	groups, before := pushHalves(nil, suspects), w.unreported.Load()
	for len(groups) > 0 && w.life.Err() == nil {
		if time.Since(w.isolatingSince) > w.conn.Options.ResponseTimeout && w.unreported.Load() < before {
			w.postpone(slices.Concat(groups...))
			return
		}
		group := slices.DeleteFunc(groups[0], func(i int) bool { return w.reported[i] })
		if groups = groups[1:]; len(group) == 0 {
			continue
		}
		x := w.newTransaction(s, group)
		if result, _ := x.run(w.life, true); result != rejected {
			return // The caller tries all records again.
		}
		more, _ := w.reportErrors(x)
		groups = pushHalves(groups, more)
	}
}

// postpone reports the suspects as unsent.
func (w *write) postpone(suspects []int) {
	slices.Sort(suspects)
	w.fail(&event.Failure{Class: event.ClassUnavailable, Code: conn.CodeSuspect, Text: "a batch was rejected; still isolating the records that caused it"},
		func(i int) bool {
			_, suspect := slices.BinarySearch(suspects, i)
			return suspect
		})
}

func pushHalves(groups [][]int, indexes []int) [][]int {
	if len(indexes) == 0 {
		return groups
	}
	n := (len(indexes) + 1) / 2
	return append([][]int{indexes[:n:n], indexes[n:]}, groups...)
}
