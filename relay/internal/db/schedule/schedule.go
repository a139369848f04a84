// Package schedule says where a scheduled event stands among the events of its key. Every reader of a table or a log uses
// it, so that the order is the same whether a relay was running when the event came due, or reads it from a backlog.
package schedule

import "time"

// MinDelay is the longest delay that does not make an event scheduled. Many writers put the current time into
// next_retry_at, and their events must stay in commit order although clocks differ a little.
const MinDelay = time.Second

// InPlace is the NotBefore that a scan gives an event whose writer has delayed it, but which keeps the place of its row. It
// tells the store that a service may be canceling the event, and never leaves the store.
var InPlace = time.Unix(0, 1)

// Precedes reports whether a scheduled event goes before an event without a schedule: it was written first, and was due by
// the time that the other was created. A zero time means that this is unknown.
func Precedes(due time.Time, writtenFirst bool, created time.Time) bool {
	return writtenFirst && (created.IsZero() || !created.Before(due))
}
