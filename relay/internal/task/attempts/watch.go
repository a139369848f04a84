package attempts

import "time"

// retryAfter is how long a relay without work still counts as failing. It cannot find out whether the cause has gone.
const retryAfter = 10 * time.Minute

var names = [kinds]string{Read: "reading", Send: "publishing", Mark: "marking", FollowLog: "following the log", Takeover: "taking over lanes"}

// Watch follows the totals over time.
type Watch struct {
	Limit time.Duration // Failures must recur for this long, without a success.

	totals   Totals
	streaks  [kinds]streak
	workedAt time.Time
}

// streak is a series of failures.
type streak struct {
	first, last time.Time
	failing     bool
}

// Observe takes a reading, and names the work that keeps failing, or returns "". Failures count only while the relay is working.
func (w *Watch) Observe(now time.Time, totals Totals, working bool) (failing string) {
	if working {
		w.workedAt = now
	}
	for k := range w.streaks {
		s := &w.streaks[k]
		switch {
		case totals[k].succeeded != w.totals[k].succeeded, !working && (!s.failing || now.Sub(w.workedAt) >= retryAfter):
			*s = streak{}
		case !working:
			s.last = now // If the work returns, it gets time to fail again.
		case totals[k].failed != w.totals[k].failed:
			if s.first.IsZero() {
				s.first = now
			}
			s.last, s.failing = now, now.Sub(s.first) >= w.Limit
		case now.Sub(s.last) > 2*w.Limit: // Nothing is retried any more, as after a discard.
			*s = streak{}
		}
		if s.failing {
			failing = names[k]
		}
	}
	w.totals = totals
	return failing
}
