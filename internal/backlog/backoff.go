package backlog

import (
	"math"
	"math/rand/v2"
	"time"
)

// Backoff is an exponential backoff with jitter.
type Backoff struct {
	Initial, Max   time.Duration
	Factor, Jitter float64
}

// Delay returns the wait after an event's nth failure.
func (b Backoff) Delay(n int) time.Duration {
	grown := min(float64(b.Initial)*math.Pow(b.Factor, float64(min(n, 64)-1)), float64(b.Max))
	return time.Duration(grown * (1 - b.Jitter*rand.Float64()))
}

// Pause is Delay for an unavailable server. It is at most 10 seconds, so that a recovery is noticed soon.
func (b Backoff) Pause(n int) time.Duration { return min(b.Delay(n), 10*time.Second) }
