// Package replaytime tells consumers how old a replayed event is. The new record's timestamp would make an event whose
// inbox row was pruned look new.
package replaytime

import (
	"regexp"
	"time"
)

// Header holds the time when the event was written, in RFC 3339. Every release of verify ignores its prefix.
const Header = "postrider_replay_origin_time"

var timeText = regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:.]+Z`)

// Earliest returns a record's timestamp, or the time in a header if that is Header and earlier. The value may be in
// any of the relay's header formats.
func Earliest(timestamp time.Time, header string, value []byte) time.Time {
	if header != Header {
		return timestamp
	}
	at, err := time.Parse(time.RFC3339, string(timeText.Find(value)))
	if err != nil || !timestamp.IsZero() && timestamp.Before(at) {
		return timestamp
	}
	return at
}
