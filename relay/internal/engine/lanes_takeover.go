package engine

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
)

// Take implements LaneKeeper. It waits for events from a previous assignment of the lanes, marks what earlier owners
// published, and only then starts reading. In any other order, an event could be sent twice or overtaken.
func (w *owner) Take(ctx context.Context, lanes []event.TakenLane) error {
	began := time.Now()
	numbers := make([]int32, len(lanes))
	for i := range lanes {
		numbers[i] = lanes[i].Lane
	}
	if err := w.awaitPreviousAssignment(ctx, numbers); err != nil {
		return err
	}
	w.gate.AssignLanes(numbers)
	marked, err := w.takeOver(ctx, lanes)
	if err != nil {
		if ctx.Err() == nil {
			w.status.databaseError(err)
		}
		return err
	}
	attrs := []any{"lanes", numbers}
	if marked > 0 {
		attrs = append(attrs, "marked", marked) // The previous owner had published these and not marked them.
	}
	w.log.Info("lanes assigned", append(attrs, durationAttrs(began)...)...)
	w.hooks.Reclaimed(marked)
	w.hooks.LanesOwned(len(w.lanes()))
	w.wake()
	return nil
}

// takeOver marks and counts what earlier owners of the lanes published, then starts reading the lanes.
func (w *owner) takeOver(ctx context.Context, lanes []event.TakenLane) (marked int, err error) {
	for i := range lanes {
		n, err := w.markSent(ctx, lanes[i].Lane, lanes[i].Sent)
		if err != nil {
			return marked, fmt.Errorf("mark the events already sent on lane %d: %w", lanes[i].Lane, err)
		}
		marked += n
	}
	return marked, w.startReading(ctx, lanes)
}

// awaitPreviousAssignment waits for the events that were in flight when this relay last lost these lanes. After the
// timeout, events that only await a late result may remain, which happens only outside transactions. Their keys stay
// blocked and the others proceed. Any other event might still be sent, so the takeover fails and is tried again.
func (w *owner) awaitPreviousAssignment(ctx context.Context, lanes []int32) error {
	within, cancel := context.WithTimeout(ctx, w.drainTimeout)
	defer cancel()
	err := w.gate.WaitForLanes(within, lanes)
	if err == nil {
		return nil
	}
	late, others := w.gate.CountInFlight(lanes)
	if ctx.Err() != nil || others > 0 {
		return fmt.Errorf("wait for %d in-flight events from a previous assignment (timeout %s): %w",
			late+others, w.drainTimeout, err)
	}
	w.log.Warn("events from a previous lane assignment are still unacknowledged; "+
		"their keys are blocked until Kafka responds",
		"lanes", lanes, "events", late, "waited", w.drainTimeout.String())
	return nil
}

// startReading adds lanes to those that the store reads, and loads their blocking rows into the gate.
func (w *owner) startReading(ctx context.Context, lanes []event.TakenLane) error {
	select {
	case w.readLock <- struct{}{}:
		defer func() { <-w.readLock }()
	case <-ctx.Done():
		return ctx.Err()
	}
	// The store first learns of revoked lanes, so a lane that returns is read from its watermark like any other.
	// Resuming at the old position would be one more case, since other relays may have owned the lane meanwhile.
	if err := w.syncStore(ctx); err != nil {
		return err
	}
	own := w.storeLanes()
	for _, l := range lanes {
		own = append(own, event.OwnLane{Lane: l.Lane, Low: l.Low})
	}
	w.stale = true // It stays so if any step below fails.
	if err := w.store.Own(ctx, own); err != nil {
		return fmt.Errorf("read the lanes: %w", err)
	}
	ds, err := readBlockingRows(ctx, w.store, w.maxBlockingRows)
	if err != nil {
		return err
	}
	w.gate.AddBarriers(blockingRows(ds))
	w.stale = false
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, l := range lanes {
		w.owned[l.Lane] = l.Low
	}
	w.generation, w.changedAt = w.generation+1, time.Now()
	return nil
}

// markSent marks and counts the rows that an earlier owner published and may not have marked.
func (w *owner) markSent(ctx context.Context, lane int32, sent []event.SentRow) (marked int, err error) {
	const rowsPerStatement = 2000
	for part := range slices.Chunk(sent, rowsPerStatement) {
		outs, anyMarked, err := event.MissingMarks(ctx, w.store, part)
		if err == nil && anyMarked {
			err = w.store.AwaitStandby(ctx)
		}
		if err != nil {
			return marked, err
		}
		if len(outs) == 0 {
			continue
		}
		w.logRevived(outs)
		result, err := writeMarks(ctx, w.store, outs)
		if err != nil {
			return marked, err
		}
		w.logRecovered(lane, outs, result.rejected)
		w.unmarked.inherit(lane, outs, result.rejected)
		marked += len(outs) - len(result.rejected)
	}
	return marked, nil
}

// logRevived reports published events that a former owner had marked DEAD. An operator who was alerted to them no
// longer needs to act.
func (w *owner) logRevived(outs []event.Outcome) {
	const maxLogged = 20
	n := 0
	for i := range outs {
		if outs[i].From != event.StateDead {
			continue
		}
		if n++; n <= maxLogged {
			r := &outs[i].Receipt
			w.log.Warn("event marked SENT: it was published, but a previous owner of its lane had marked it DEAD",
				"event_id", outs[i].EventID, "topic", r.Topic, "partition", r.Partition, "offset", r.Offset)
		}
	}
	if n > maxLogged {
		w.log.Warn("more published events changed from DEAD to SENT", "events", n-maxLogged)
	}
}

// logRecovered names rows that a takeover marked without publishing: an operator may have just reset one to resend it.
func (w *owner) logRecovered(lane int32, outs []event.Outcome, rejected map[event.RowID]rejection) {
	const maxLogged = 20
	var ids []string
	for i := range outs {
		if len(ids) < maxLogged && rejected[outs[i].Row].err == nil {
			ids = append(ids, outs[i].EventID)
		}
	}
	if len(ids) > 0 {
		w.log.Info("already published events marked SENT from saved progress",
			"lane", lane, "events", len(outs)-len(rejected),
			"event_ids", ids, "hint", "if you had reset one of these rows to resend it, reset it again")
	}
}
