// Package stall holds the one definition of "stalled": an event that could be sent, or unread log, has been the first
// in line for longer than Limit. Metrics, alerts, the console, status and doctor all use it.
package stall

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/observe/condition"
	"github.com/postrider/postrider/relay/internal/store"
)

// Limit is longer than a takeover or a failover takes.
func Limit(cfg *config.Config) time.Duration {
	return max(30*time.Second, 2*cfg.Relay.SessionTimeout) + cfg.Relay.PollInterval
}

// Detector follows an outbox's work over time. The zero value is ready to use.
type Detector struct{ since map[string]time.Time }

// Observe takes all the work that waits now, and describes the stall, or returns "". cause is the relay's own
// explanation, if it has one.
func (d *Detector) Observe(now time.Time, limit time.Duration, work []store.Work, cause string) (stall string) {
	since := make(map[string]time.Time, len(work))
	for _, w := range work {
		since[w.What] = cmp.Or(d.since[w.What], now)
		if waited := now.Sub(since[w.What]); waited > limit && stall == "" {
			stall = describe(w, fmt.Sprint(" for ", waited.Round(time.Second)), cause)
		}
	}
	d.since = since
	return stall
}

func describe(w store.Work, duration, cause string) string {
	const unknown = "no relay reports an error; one may be frozen, or its connection to the database silent"
	return "no progress on " + w.What + duration + ": " + strings.ReplaceAll(cmp.Or(w.Obstacle, cause, unknown), "\n", "; ")
}

// causeOf explains a stall by a relay's status.
func causeOf(r condition.Status) string {
	if trouble := cmp.Or(r.DatabaseTrouble, r.KafkaTrouble, r.UnmarkedDetail); trouble != "" || r.StandbyFor == "" {
		return trouble
	}
	return "this relay stands by, and the active one may be frozen: " + r.StandbyFor
}
