package conn

import (
	"cmp"
	"sync"
	"time"
)

const (
	// A quota shows only once it is exceeded, and the pause is proportional to the excess. Starting small and doubling
	// keeps the first pause within the brokers' quota window, about 10 s, and so within the transaction timeout.
	initialWindow = 64 << 10
	minWindow     = 16 << 10
	// targetDelay is how long a quota or the link's bandwidth should delay one Write.
	targetDelay = 3 * time.Second

	// Bytes per second assumed before any measurement, and at worst.
	initialRate = 32 << 10
	minRate     = 4 << 10
)

// Window sizes Writes to what the quota and the link carry, in the manner of TCP's congestion window.
type Window struct {
	mu    sync.Mutex
	limit int64         // 0 before the first Write
	pause time.Duration // the longest throttle since limit was set, or the penalty for a timeout
	delay time.Duration // spent on transfers since then
	floor time.Duration // of delay
	used  bool          // records were sent since then
	rate  float64       // bytes per second; 0 until measured
}

// Next returns the size for the next Write. last is that of the Write since the previous call, or 0 if there was none.
func (w *Window) Next(last int64) int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.limit = cmp.Or(w.limit, initialWindow)
	if last == 0 || !w.used {
		return w.limit
	}
	// What even the smallest Write takes is not due to its size, as with slow replicas.
	if last <= minWindow || w.delay < w.floor {
		w.floor = w.delay
	}
	delay := max(w.delay-w.floor, w.pause)
	fits := int64(float64(last) * float64(targetDelay) / float64(max(delay, targetDelay/2)))
	if delay > targetDelay {
		w.limit = max(fits, minWindow)
	} else {
		w.limit = max(fits, w.limit)
	}
	w.delay, w.pause, w.used = 0, 0, false
	return w.limit
}

func (w *Window) throttled(d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pause = max(w.pause, d)
}

// Transferred records an acknowledged round. latency is the part of took that a smaller round would need as well.
func (w *Window) Transferred(bytes int64, took, latency time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.used = w.used || bytes > 0
	w.delay += max(took-latency, 0)
	rate := float64(bytes) / max(took, time.Millisecond).Seconds()
	// A small or quick round measures latency, which is only a lower bound on the rate.
	if rate > cmp.Or(w.rate, initialRate) || bytes >= minWindow/2 && took > targetDelay/10 {
		w.rate = max(rate, minRate)
	}
}

// TimedOut records a round that may have been too large for the link.
func (w *Window) TimedOut(bytes int64, waited time.Duration) {
	if bytes < minWindow/2 {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pause, w.used = max(w.pause, 4*targetDelay), true
	w.rate = max(float64(bytes)/waited.Seconds()/4, minRate)
}

// TransferTime is the time to allow for sending so many bytes, with room for other flows on the same link.
func (w *Window) TransferTime(bytes int64) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	seconds := 3 * float64(bytes) / cmp.Or(w.rate, initialRate)
	return time.Duration(seconds * float64(time.Second)).Truncate(250 * time.Millisecond)
}
