package engine

import (
	"context"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
)

// These limit the search for rejected rows in one batch, so that a table that rejects everything is not sent a
// statement for each row. The rest is left to the retries.
const (
	maxRejections = 64
	maxIsolation  = 2 * time.Second
)

// rejection says why a row does not show its outcome.
type rejection struct {
	err     error
	untried bool        // it failed only as part of a larger statement
	state   event.State // the row's current state, if it was looked up
}

// markResult lists the rows of a batch that were not marked.
type markResult struct {
	lost     []event.RowID             // as reported by the store
	rejected map[event.RowID]rejection // to be retried, even if also lost
	counted  []event.RowID             // their attempt is in the table: repeating the batch must not count it again
	denied   bool                      // See event.RejectedError.Denied.
}

// isolation writes one batch of outcomes around the rows that the table rejects.
type isolation struct {
	markResult
	store    event.Store
	began    time.Time
	failures int
}

// writeMarks writes every outcome that the table accepts. An error means that the database is unavailable. Some
// outcomes may have been written, and the call can be repeated.
func writeMarks(ctx context.Context, store event.Store, outs []event.Outcome) (markResult, error) {
	x := isolation{store: store, began: time.Now(), markResult: markResult{rejected: map[event.RowID]rejection{}}}
	err := x.write(ctx, outs)
	if err == nil {
		err = x.checkLost(ctx, outs)
	}
	return x.markResult, err
}

func (x *isolation) write(ctx context.Context, outs []event.Outcome) error {
	if len(outs) == 0 {
		return nil
	}
	lost, err := x.store.Settle(ctx, outs)
	rejected := event.AsRejected(err)
	if rejected == nil {
		if err == nil {
			x.written(outs, lost)
		}
		return err
	}
	x.failures++
	x.denied = x.denied || rejected.Denied
	for _, row := range rejected.Rows {
		x.rejected[event.RowID(row)] = rejection{err: rejected.Err}
	}
	rest := slices.DeleteFunc(slices.Clone(outs), func(o event.Outcome) bool { return x.rejected[o.Row].err != nil })
	switch {
	case rejected.RestWritten:
		x.written(rest, lost)
		return nil
	case len(rest) < len(outs):
		return x.write(ctx, rest)
	case len(outs) == 1:
		x.rejected[outs[0].Row] = rejection{err: rejected.Err}
		return nil
	}
	for half := range slices.Chunk(outs, (len(outs)+1)/2) {
		if x.exhausted() {
			for i := range half {
				x.rejected[half[i].Row] = rejection{err: rejected.Err, untried: true}
			}
		} else if err := x.write(ctx, half); err != nil {
			return err
		}
	}
	return nil
}

func (x *isolation) written(outs []event.Outcome, lost []event.RowID) {
	x.lost = append(x.lost, lost...)
	for i := range outs {
		if outs[i].Attempt {
			x.counted = append(x.counted, outs[i].Row)
		}
	}
}

// exhausted is false until one row is isolated, so that every call makes progress.
func (x *isolation) exhausted() bool {
	return len(x.rejected) > 0 && (x.failures >= maxRejections || time.Since(x.began) > maxIsolation)
}

// checkLost finds published events whose mark missed a row that would be read again.
func (x *isolation) checkLost(ctx context.Context, outs []event.Outcome) error {
	if len(x.lost) == 0 {
		return nil
	}
	sent := make(map[event.RowID]*event.Outcome, len(outs))
	for i := range outs {
		if outs[i].State == event.StateSent {
			sent[outs[i].Row] = &outs[i]
		}
	}
	rows := slices.DeleteFunc(slices.Clone(x.lost), func(row event.RowID) bool { return sent[row] == nil })
	if len(rows) == 0 {
		return nil
	}
	left, err := x.store.Unsettled(ctx, rows)
	for _, u := range left {
		if o := sent[u.Row]; o != nil && o.Identity() == u.Identity() && u.State != event.StateDead {
			x.rejected[u.Row] = rejection{err: event.ErrNoEffect, state: u.State}
		}
	}
	return err
}
