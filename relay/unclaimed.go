package relay

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/internal/db/markerr"
	"github.com/postrider/postrider/relay/internal/engine/gate"
)

// rejectedClaims is unclaimed without rows that were only briefly locked, oldest first.
func (p *poller) rejectedClaims() []markerr.Unclaimed {
	rows := slices.DeleteFunc(p.store.unclaimed(), func(u markerr.Unclaimed) bool { return !u.Confirmed })
	slices.SortFunc(rows, func(a, b markerr.Unclaimed) int { return gate.CompareRows(a.Row, b.Row) })
	return rows
}

func describeClaims(rows []markerr.Unclaimed) string {
	var parts []string
	for _, u := range rows[:min(len(rows), mostNamed)] {
		parts = append(parts, fmt.Sprintf("event %.200q (row %s) to %s: %.300q", u.EventID, u.Row, StateSending, u.Err))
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
	for _, u := range rows[:min(len(rows), mostNamed)] {
		if logged[u.Row] = r.poller.claimsLogged[u.Row]; time.Since(logged[u.Row]) > time.Minute {
			logged[u.Row] = time.Now()
			r.o.Logger.Warn("row cannot be claimed; later events of its key wait", "event_id", u.EventID, "row", u.Row,
				"error", u.Err.Error(), "unclaimed", len(rows), "hint", unmarkedHint)
		}
	}
	r.poller.claimsLogged = logged
	if r.o.UntilDrained && time.Since(rows[0].Since) > r.o.DrainTimeout && time.Since(r.status.copy().LastAck) > r.o.DrainTimeout && r.gate.Idle() {
		return &SetupError{Kind: SetupConflict, Thing: "outbox", Reason: "not drained: cannot mark " + describeClaims(rows), Fix: unmarkedHint}
	}
	return nil
}
