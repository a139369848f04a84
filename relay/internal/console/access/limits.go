package access

import (
	"net/netip"
	"slices"
	"sync"
	"time"
)

// LimitWindow is the period after which the rate limits reset.
const LimitWindow = time.Minute

const (
	maxRequests      = 3000   // per client and window
	maxInvalidTokens = 10     // per address and window
	maxClients       = 10_000 // further addresses share one allowance
)

type client struct {
	addr netip.Addr
	user string
}

type usage struct {
	requests int
	invalid  []digest
}

// limits is a fixed-window rate limiter.
type limits struct {
	mu      sync.Mutex
	start   time.Time
	clients map[client]*usage
}

func (l *limits) allowRequest(c client) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	u := l.usage(c)
	u.requests++
	return u.requests <= maxRequests
}

// allowToken counts distinct invalid tokens, so that a script with an outdated one cannot lock out everybody
// behind the same proxy.
func (l *limits) allowToken(addr netip.Addr, presented digest, valid bool) (allowed, newFailure bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	u := l.usage(client{addr: addr})
	if len(u.invalid) >= maxInvalidTokens {
		return false, false
	}
	if newFailure = !valid && !slices.Contains(u.invalid, presented); newFailure {
		u.invalid = append(u.invalid, presented)
	}
	return true, newFailure
}

func (l *limits) usage(c client) *usage {
	if time.Since(l.start) >= LimitWindow {
		l.start, l.clients = time.Now(), map[client]*usage{}
	}
	if l.clients[c] == nil && len(l.clients) >= maxClients {
		c.addr = netip.Addr{}
	}
	if l.clients[c] == nil {
		l.clients[c] = &usage{}
	}
	return l.clients[c]
}
