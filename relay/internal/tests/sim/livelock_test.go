//go:build synctests

package sim

import (
	"sync"
	"time"
)

// livelock detects a relay that polls without ever blocking. That stops virtual time, so the run would
// hang instead of failing.
type livelock struct {
	mu    sync.Mutex
	at    time.Time
	polls int
}

// maxPollsAtOnce exceeds what any scenario's backlog needs.
const maxPollsAtOnce = 10_000

// poll panics, because a spinning relay cannot be wound down in virtual time.
func (l *livelock) poll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := time.Now(); !now.Equal(l.at) {
		l.at, l.polls = now, 0
	}
	if l.polls++; l.polls > maxPollsAtOnce {
		panic("livelock: the relay polls the table without ever waiting")
	}
}
