package kafka

import "time"

// patience is how long a flow waits for the answers to a round of records. A partition that is silent must be left behind
// soon, since all others wait with it. But brokers may also be slow, or far, or behind a narrow link: then each round would
// be given up, and sent again, for ever. Nothing tells the two apart but what is answered beside: only when that is nothing
// at all for a while, rounds are given more time, until one shows how long it takes.
type patience struct {
	least time.Duration
	most  time.Duration // while all brokers are up: request.timeout.ms
	now   time.Duration // with the next round
	heard time.Time     // when something was last answered
}

const (
	mostPatience   = 4  // times the least, unless all brokers are up
	quietBefore    = 30 // times the least, without any answer, before there is more
	quietCongested = 5  // the same while all brokers are up
)

// answered notes how long a round took.
func (p *patience) answered(took time.Duration) {
	p.heard = time.Now()
	p.now = min(max(2*took, p.least), max(p.now, mostPatience*p.least))
}

// ended notes that a round was given up, and whether some of it was answered. See Sink.congested.
func (p *patience) ended(some, congested bool) {
	switch {
	case some:
		p.heard = time.Now()
	case congested && time.Since(p.heard) > quietCongested*p.least:
		p.now = min(2*p.now, max(p.most, mostPatience*p.least))
	case time.Since(p.heard) > quietBefore*p.least:
		p.now = min(2*p.now, mostPatience*p.least)
	}
}
