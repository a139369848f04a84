package event

import (
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/text/duration"
)

// Period selects the events that were created or published from Since on, and created before Until. So it has every
// event that was published in between, even one that was scheduled or failed long before.
type Period struct{ Since, Until duration.Bound }

// Between returns the period of two times. A zero time is no bound.
func Between(since, until time.Time) Period {
	return Period{duration.Bound{Time: since}, duration.Bound{Time: until}}
}

// IsZero reports whether the period selects every event.
func (p Period) IsZero() bool { return p.Since.IsZero() && p.Until.IsZero() }

// At turns ages into times, so that the period no longer moves. It refuses one that ends before it begins.
func (p Period) At(now time.Time) (Period, error) {
	since, until := p.Since.At(now), p.Until.At(now)
	if !until.IsZero() && !since.Before(until) {
		return p, diagnosis.Usage.New("--since", "must be earlier than --until").Say("for example: --since 2h --until 1h")
	}
	return Between(since, until), nil
}
