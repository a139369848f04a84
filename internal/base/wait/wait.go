// Package wait holds the two kinds of timer that the parts of the consumer share.
package wait

import "time"

// For waits until done is closed or the time has passed, and reports whether done came first.
func For(done <-chan struct{}, limit time.Duration) bool {
	select {
	case <-done:
		return true
	case <-time.After(limit):
		return false
	}
}

// AfterFunc is time.AfterFunc with a stop that waits for a running f, so that nothing is logged after a consumer has ended.
func AfterFunc(d time.Duration, f func()) (stop func()) {
	returned := make(chan struct{})
	timer := time.AfterFunc(d, func() {
		defer close(returned)
		f()
	})
	return func() {
		if !timer.Stop() {
			<-returned
		}
	}
}
