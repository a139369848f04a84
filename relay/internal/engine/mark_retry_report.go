package engine

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/internal/engine/gate"
)

const unmarkedHint = "allow the update: look for a lock (such as an uncommitted Cancel), constraint, trigger, policy or missing privilege"

// firstToName returns the oldest few rows, preferring those known to be rejected on their own.
func firstToName(rows []*unmarkedRow) []*unmarkedRow {
	slices.SortFunc(rows, func(a, b *unmarkedRow) int {
		return cmp.Or(cmp.Compare(min(b.tried, 1), min(a.tried, 1)), gate.CompareRows(a.out.Row, b.out.Row))
	})
	return rows[:min(len(rows), maxLoggedRows)]
}

// logRejected is called with the lock held.
func (u *unmarked) logRejected(rows []*unmarkedRow) {
	for _, r := range firstToName(rows) {
		attrs := r.attrs
		if attrs == nil { // Another relay published it.
			attrs = []any{"event_id", r.out.EventID}
		}
		if at := r.out.Receipt; at.Topic != "" {
			attrs = append(attrs, "topic", at.Topic, "partition", at.Partition, "offset", at.Offset)
		}
		u.log.Warn("row cannot be marked; retrying the mark without resending the event", append(attrs,
			"row", string(r.out.Row), "outcome", string(r.out.State), "error", r.cause,
			"unmarked", len(u.rows), "hint", unmarkedHint)...)
	}
}

func (u *unmarked) logRemaining(message string) {
	if n, detail := u.describe(); n > 0 {
		u.log.Error(message, "unmarked", n, "error", detail, "hint", unmarkedHint)
	}
}

// describe counts the rows and names the first few. Ids and causes are quoted, since they reach terminals.
func (u *unmarked) describe() (n int, detail string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	var parts []string
	for _, r := range firstToName(slices.Collect(maps.Values(u.rows))) {
		parts = append(parts, fmt.Sprintf("event %.200q (row %s) to %s: %.300q",
			r.out.EventID, r.out.Row, r.out.State, r.cause))
	}
	if more := len(u.rows) - len(parts); more > 0 {
		parts = append(parts, fmt.Sprintf("and %d more", more))
	}
	return len(u.rows), strings.Join(parts, "; ")
}

// stalledFor reports whether there are rejected marks, and none was added or resolved for d.
func (u *unmarked) stalledFor(d time.Duration) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return len(u.rows) > 0 && time.Since(u.changedAt) > d
}

// awaitMarks pauses reading while too many marks are rejected. With UntilDrained it fails once rejected marks remain
// and nothing has moved for the drain timeout.
func (r *Relay) awaitMarks(ctx context.Context) error {
	u := r.owner.unmarked
	for first := true; ctx.Err() == nil; first = false {
		if r.o.UntilDrained && u.stalledFor(r.o.DrainTimeout) && r.acksStalled() {
			_, detail := u.describe()
			return notDrainedError(detail)
		}
		if u.count() < maxUnmarked {
			break
		}
		if first {
			u.logRemaining("too many rows cannot be marked; reading is paused")
		}
		r.status.tick()
		r.poller.sleep(ctx, firstMarkRetry)
	}
	return r.reportClaims()
}
