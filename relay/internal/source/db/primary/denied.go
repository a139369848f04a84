package primary

import (
	"context"
	"time"
)

// loginEvery spaces the logins with a wrong password. It adds to the time that a relay takes to recover.
const loginEvery = time.Second

// denial is how a host answered the latest probe. err is nil unless it rejected the password.
type denial struct {
	err error
	at  time.Time
}

// ask probes a host, and remembers whether it has rejected the password.
func (c *Cluster) ask(ctx context.Context, host string) (Server, error) {
	server, err := c.probe(ctx, host)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.denials[host] = denial{server.Denied, time.Now()}
	return server, err
}

// stillDenied lets one login stand for all of a relay's tasks while its password is wrong. Each retries on its own, and
// together they would flood the server.
func (c *Cluster) stillDenied(ctx context.Context, host string) error {
	if len(c.hosts) == 1 { // The driver may have resolved its name.
		host = c.hosts[0]
	}
	c.mu.Lock()
	last := c.denials[host]
	if c.followers == 0 {
		last.err = nil
	}
	due := last.err != nil && time.Since(last.at) >= loginEvery
	if due {
		c.denials[host] = denial{last.err, time.Now()}
	}
	c.mu.Unlock()
	if !due {
		return last.err
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	server, _ := c.ask(ctx, host) // The caller's own connection meets any other error.
	return server.Denied
}
