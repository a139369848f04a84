package conn

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ConnectError returns why connections fail, as a Diagnosis, or nil if they do not.
func (c *Conn) ConnectError() error {
	if addr, err := c.connectErrors.last(); err != nil {
		return c.diagnose(addr, err)
	}
	return nil
}

// connectErrors holds the brokers to which the latest connection attempt failed.
type connectErrors struct {
	mu     sync.Mutex
	failed map[string]attempt // by address
}

type attempt struct {
	err error
	at  time.Time
}

// connectErrorTTL is how long a failed attempt counts: while a broker is wanted, attempts follow each other
// within seconds, and one that has left the cluster is not asked again.
const connectErrorTTL = 30 * time.Second

var (
	_ kgo.HookBrokerConnect = (*connectErrors)(nil)
	_ kgo.HookBrokerE2E     = (*connectErrors)(nil)
)

// OnBrokerConnect is called by the library after each attempt, login included.
func (ce *connectErrors) OnBrokerConnect(meta kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if errors.Is(err, context.Canceled) || errors.Is(err, kgo.ErrClientClosed) {
		return // ended from this side
	}
	addr := hostPort(meta.Host, meta.Port)
	ce.mu.Lock()
	defer ce.mu.Unlock()
	if err == nil {
		delete(ce.failed, addr)
		return
	}
	if ce.failed == nil || len(ce.failed) > 1000 {
		ce.failed = make(map[string]attempt)
	}
	ce.failed[addr] = attempt{err, time.Now()}
}

// OnBrokerE2E forgets a network failure of a broker that has answered since. The connections that are open may be
// enough for the relay, and then no new attempt would show that the outage is over. A refused login or certificate
// stays, because it will stop the relay at its next reconnection.
func (ce *connectErrors) OnBrokerE2E(meta kgo.BrokerMetadata, key int16, e kgo.BrokerE2E) {
	handshake := []kmsg.Key{kmsg.ApiVersions, kmsg.SASLHandshake, kmsg.SASLAuthenticate}
	if e.Err() != nil || slices.Contains(handshake, kmsg.Key(key)) {
		return
	}
	ce.mu.Lock()
	defer ce.mu.Unlock()
	if len(ce.failed) == 0 {
		return
	}
	addr := hostPort(meta.Host, meta.Port)
	// The TLS package reports an alert from the broker as the operation "remote error".
	op, isOp := errors.AsType[*net.OpError](ce.failed[addr].err)
	if isOp && op.Op != "remote error" || isClosed(ce.failed[addr].err) {
		delete(ce.failed, addr)
	}
}

// last returns a broker that could not be connected to at the last attempt, the first by name.
func (ce *connectErrors) last() (addr string, err error) {
	ce.mu.Lock()
	defer ce.mu.Unlock()
	for a, failed := range ce.failed {
		if time.Since(failed.at) < connectErrorTTL && (addr == "" || a < addr) {
			addr, err = a, failed.err
		}
	}
	return addr, err
}
