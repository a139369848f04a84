package engine

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/internal/engine/gate"
	"github.com/postrider/postrider/relay/internal/event"
)

// rejectedClaims lists the rows that cannot be claimed, oldest first. It omits those that were only briefly locked.
func (p *poller) rejectedClaims() []event.Unclaimed {
	rows := slices.DeleteFunc(p.store.Unclaimed(), func(u event.Unclaimed) bool { return !u.Confirmed })
	slices.SortFunc(rows, func(a, b event.Unclaimed) int { return gate.CompareRows(a.Row, b.Row) })
	return rows
}

func describeClaims(rows []event.Unclaimed) string {
	var parts []string
	for _, u := range rows[:min(len(rows), maxLoggedRows)] {
		parts = append(parts, fmt.Sprintf("event %.200q (row %s) to %s: %.300q",
			u.EventID, u.Row, event.StateSending, u.Err))
	}
	if more := len(rows) - len(parts); more > 0 {
		parts = append(parts, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(parts, "; ")
}

// reportClaims logs the first few rejected claims, each once a minute. With UntilDrained it fails once they remain and
// nothing has moved for the drain timeout.
func (r *Relay) reportClaims() error {
	rows := r.poller.rejectedClaims()
	if len(rows) == 0 {
		return nil
	}
	logged := map[string]time.Time{}
	for _, u := range rows[:min(len(rows), maxLoggedRows)] {
		if logged[u.Row] = r.poller.claimsLogged[u.Row]; time.Since(logged[u.Row]) > time.Minute {
			logged[u.Row] = time.Now()
			r.o.Logger.Warn("row cannot be claimed; later events of its key wait",
				"event_id", u.EventID, "row", u.Row,
				"error", u.Err, "unclaimed", len(rows), "hint", unmarkedHint)
		}
	}
	r.poller.claimsLogged = logged
	if r.o.UntilDrained && time.Since(rows[0].Since) > r.o.DrainTimeout && r.acksStalled() && r.gate.Idle() {
		return notDrainedError(describeClaims(rows))
	}
	return nil
}

// reportReclaimed logs and counts expired claims that were taken over: n by writing a new claim, the others by settling
// the row. Counting those when they are read would count a row again each time it is returned unsent.
func (p *poller) reportReclaimed(n int) {
	if n += p.gate.TakeReclaimed(); n > 0 {
		p.log.Warn("took over rows whose claim had expired", "rows", n)
		p.hooks.Reclaimed(n)
	}
}
