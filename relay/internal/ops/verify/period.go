package verify

import (
	"fmt"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
)

// boundary is a time before which rows may have been pruned, so that their absence proves nothing.
type boundary struct {
	at          time.Time
	what, other string // The second is the remedy beside a later --since.
}

// boundary returns the later of the two, or the zero value. horizon is zero without an inbox, and for one that was never pruned.
func (c *Checker) boundary(now, horizon time.Time) (b boundary) {
	if kept := c.cfg.Retention.Sent; kept > 0 {
		b = boundary{at: now.Add(-kept), what: "the outbox's retention"}
		if c.cfg.Retention.Mode == "archive" {
			b.other = ", or restore the archives into another database and verify that without retention.sent"
		}
	}
	if horizon.After(b.at) {
		return boundary{at: horizon, what: "the inbox's horizon"}
	}
	return b
}

// exceeded explains why a period cannot be proven, or returns "". Without a start, it asks only for what is left.
func (b boundary) exceeded(p event.Period) string {
	since, until := p.Since.Time, p.Until.Time
	if (since.IsZero() || !since.Before(b.at)) && (until.IsZero() || until.After(b.at)) {
		return ""
	}
	return fmt.Sprintf("the range reaches before %s, so it cannot be proven: rows from before %s may be pruned; pass a later --since%s",
		b.what, stamp(b.at), b.other)
}

// stamp rounds up, so that the time is valid as --since.
func stamp(t time.Time) string {
	return t.Add(time.Second - 1).UTC().Format(time.RFC3339)
}
