package engine

import (
	"math/rand/v2"
	"time"
)

// retryDelay is the relay's own backoff, for an unavailable database or cluster. It doubles from first to longest and
// never uses an event's attempts.
type retryDelay struct {
	first, longest time.Duration
	last           time.Duration
}

func (p *retryDelay) next() time.Duration {
	p.last = min(max(p.last*2, p.first), p.longest)
	return p.last - time.Duration(rand.Float64()*0.2*float64(p.last))
}

func (p *retryDelay) reset() { p.last = 0 }
