package waits

import (
	"time"

	"github.com/postrider/postrider/internal/position/offsetmeta"
)

// Verdict says how much a wait matters.
type Verdict struct {
	Problem bool `json:"problem"` // It is false for a wait that may be intended, such as a pause.
	// Finding means that doctor fails. It must not stop the deployment that would start a missing consumer.
	Finding bool `json:"-"`
	// Delay is what the wait counts for in the metrics.
	Delay time.Duration `json:"-"`
}

// verdict decides for the console, doctor and the metrics. From outside, a busy group looks like a stuck one, and a
// retired group like a crashed one. So age alone counts only where the user has declared that it does.
func verdict(w Wait, maxDelay time.Duration) (v Verdict) {
	if w.watched != nil && !w.intended() {
		v.Delay = w.age
	}
	reportedFailure := w.overdue || !w.intended() && !w.WholePartition() && w.Kind != offsetmeta.Running
	v.Problem = reportedFailure || w.Expiring || v.Delay > maxDelay
	v.Finding = v.Problem && (w.Kind != NoMembers || w.Expiring)
	return v
}
