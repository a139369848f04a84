package ops

import (
	"context"
	"slices"
	"time"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/store"
)

// orderCheckTimeout keeps a warning from delaying a repair on a large table.
const orderCheckTimeout = 3 * time.Second

// checkOrder warns if events will arrive after newer ones of their key, and returns how many of first will.
// first are the oldest of the total events selected.
func (r *repair) checkOrder(ctx context.Context, first []relay.EventRow, total int) int {
	limited, cancel := context.WithTimeout(ctx, TimeLimit(orderCheckTimeout))
	defer cancel()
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
			len(late), len(first), first[slices.Index(ids, late[0])].ID)
	case total > len(first):
		r.warn("newer events of the same keys may already be published: only the first %d were checked", len(first))
	}
	return len(late)
}
