package event

import (
	"math"
	"time"
)

// Backoff says how long a FAILED event waits before its next attempt, and after how many attempts it is given up.
type Backoff struct {
	Initial time.Duration // first wait
	Factor  float64       // growth a step; at least 1
	Max     time.Duration // longest wait
	Jitter  float64       // share of the wait that is random, 0 to 1

	// Schedule, when set, replaces the exponential steps: the wait after the first, second, … failure.
	// After the last step the event is DEAD, so MaxAttempts is one more than its length.
	Schedule []time.Duration

	// MaxAttempts is the number of rejections after which an event is DEAD. It is ignored with a Schedule.
	MaxAttempts int
}

// Next returns the wait after the given number of failed attempts (1 for the first), and false when
// the event is to be given up. draw is a random number in [0, 1): tests pass a fixed one.
func (b Backoff) Next(attempts int, draw float64) (time.Duration, bool) {
	if len(b.Schedule) > 0 {
		if attempts > len(b.Schedule) {
			return 0, false
		}
		return b.Schedule[attempts-1], true
	}
	if attempts >= b.MaxAttempts {
		return 0, false
	}
	wait := min(float64(b.Initial)*math.Pow(b.Factor, float64(attempts-1)), float64(b.Max))
	return time.Duration(wait * (1 - b.Jitter*draw)), true // Jitter only shortens, so that Max stays the longest wait.
}
