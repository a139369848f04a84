package txn

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/broker/conn"
	"github.com/postrider/postrider/relay/internal/broker/recordsize"
	"github.com/postrider/postrider/relay/internal/broker/topics"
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
			w.failPartition(q, &relay.Failure{Class: relay.ClassUnavailable, Code: kerr.RequestTimedOut.Message, Hint: conn.HintCluster,
				Text: fmt.Sprintf("topic %s: partition %d did not respond within %s", q.to.Topic, q.to.Number, x.waited)})
		case !conn.RejectsBatch(bad[0].Result):
			if deleted := w.cache.Invalidate(q.to.Topic, bad[0].Result); deleted {
				x.slot.close()
			} else if x.client != nil {
				x.client.ForceMetadataRefresh()
			}
			w.failPartition(q, w.conn.Failure(q.to.Topic, bad[0].Result))
		case len(bad) == 1:
			w.failRecord(bad[0].Index, w.cache.Rejection(q.topic, &bad[0].Message))
		case errors.Is(bad[0].Result, kerr.MessageTooLarge):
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

// failPartition reports all of the write's records for a partition. That includes those which a probe has left out, because
// they would otherwise overtake the ones in it.
func (w *write) failPartition(q *queue, f *relay.Failure) {
	for _, i := range w.pending {
		if !w.reported[i] && w.recs[i].Topic == q.to.Topic && w.places[i].partition == q.to.Number {
			w.report(i, relay.Result{Failure: f})
		}
	}
	w.madeProgress()
}

// failRecord reports a record that was rejected alone, and holds back the later ones with its key.
func (w *write) failRecord(i int, f *relay.Failure) {
	topic, key := w.recs[i].Topic, w.recs[i].Key
	w.report(i, relay.Result{Failure: f})
	if w.madeProgress(); key == nil {
		return
	}
	for _, j := range w.pending {
		if r := &w.recs[j]; j > i && !w.reported[j] && r.Topic == topic && r.Key != nil && bytes.Equal(r.Key, key) {
			w.report(j, relay.Result{Failure: conn.Held(topic)})
		}
	}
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

// postpone reports the suspects as unsent, and the later records with their keys.
func (w *write) postpone(suspects []int) {
	keys := map[topics.Key]bool{}
	for _, i := range w.pending {
		r := &w.recs[i]
		key := topics.Key{Topic: r.Topic, Key: string(r.Key)}
		if w.reported[i] || !slices.Contains(suspects, i) && (r.Key == nil || !keys[key]) {
			continue
		}
		if r.Key != nil {
			keys[key] = true
		}
		w.report(i, relay.Result{Failure: &relay.Failure{Class: relay.ClassUnavailable, Code: conn.CodeSuspect,
			Text: "topic " + r.Topic + ": a batch was rejected; still isolating the records that caused it"}})
	}
}

func pushHalves(groups [][]int, indexes []int) [][]int {
	if len(indexes) == 0 {
		return groups
	}
	n := (len(indexes) + 1) / 2
	return append([][]int{indexes[:n:n], indexes[n:]}, groups...)
}
