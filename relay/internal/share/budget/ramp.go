package budget

import "time"

// quickTransaction is the time within which a transaction must commit for the next to be larger.
const quickTransaction = 3 * time.Second

// Ramp limits the events in each transaction of a backlog. A quota shows only once it is exceeded, and its pause grows
// with the excess, so what the brokers took during an earlier backlog proves nothing about this one.
// It is not safe for concurrent use.
type Ramp struct {
	First, Largest int
	// ThrottledSince reports whether the brokers have paused the relay after a time. It may be nil.
	ThrottledSince func(time.Time) bool

	grown int
	began time.Time // It is the start of the latest transaction.
}

// Limit returns how many events the next transaction may have.
func (r *Ramp) Limit() int {
	if r.Started() && r.ThrottledSince != nil && r.ThrottledSince(r.began) {
		r.Restart()
	}
	return max(r.First, r.grown)
}

// Started reports whether a quick transaction has committed since the backlog began or was last throttled.
func (r *Ramp) Started() bool { return r.grown > 0 }

// Committed records a transaction that has just ended. It is the transaction's size that doubles and not the limit, since
// a small transaction does not show that the brokers would take a large one.
func (r *Ramp) Committed(events int, began time.Time) {
	if r.began = began; time.Since(began) < quickTransaction {
		r.grown = min(max(r.grown, 2*events), r.Largest)
	}
}

// Restart returns to the first size, as the end of a backlog must.
func (r *Ramp) Restart() { r.grown = 0 }
