package ops

import (
	"context"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/cdc/logrelay"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/task"
)

// orderCheckTimeout keeps a warning from delaying a repair on a large table.
const orderCheckTimeout = 3 * time.Second

// checkOrder warns if events will arrive after newer ones of their key, and returns how many of first will.
// first are the oldest of the total events selected.
func (r *repair) checkOrder(ctx context.Context, first []event.EventRow, total int) int {
	limited, cancel := context.WithTimeout(ctx, TimeLimit(orderCheckTimeout))
	defer cancel()
	checked := len(first)
	first = slices.DeleteFunc(slices.Clone(first), isScheduled) // Other events were meant to pass these.
	ids := store.RowIDs(first)
	late, err := r.store.Overtaken(limited, first)
	switch {
	case ctx.Err() != nil:
	case err != nil && limited.Err() != nil:
		r.warn("newer events of the same keys may already be published: the check timed out after %s", orderCheckTimeout)
	case err != nil:
		r.warn("newer events of the same keys may already be published: the check failed: %v", err)
	case len(late) > 0:
		r.warn("newer events of the same key are already published for %d of %d checked, starting with event %q; consumers will receive these out of order",
			len(late), checked, first[slices.Index(ids, late[0])].ID)
	case total > checked:
		r.warn("newer events of the same keys may already be published: only the first %d were checked", checked)
	}
	return len(late)
}

// isScheduled is for the events that a retry or a discard has selected.
func isScheduled(e event.EventRow) bool { return e.State == event.StateNew }

// awaitTurn returns once scheduled events that were sent early precede whatever is written next. A log reader caches which
// keys are blocked, and a table that keeps whole seconds can round the due time up.
func (r *repair) awaitTurn(ctx context.Context, p *Plan, done int64) {
	if r.verb != "retry" || !p.scheduled || done == 0 {
		return
	}
	task.Sleep(ctx, logrelay.NoticedWithin)
}
