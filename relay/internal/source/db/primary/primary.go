// Package primary keeps all of a process's connections to a database on its writable server.
//
// A pool never leaves a server that is frozen or has been demoted. Follow therefore looks for the primary on fresh
// connections, and once another server is writable it closes every socket, which clients handle as they would a crash.
package primary

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/source/db/dburl"
)

// Server is a host's answer to a Probe.
type Server struct {
	ID       string // different after a failover, and the same after a restart if the server can tell the two apart
	Writable bool
	Timeline int64 // grows with each promotion; 0 if the database has none
	Denied   error // The driver's own error, if the probe has failed for a wrong user or password.
}

// Probe asks one host on a new connection, which must not come from Cluster.Dial.
type Probe func(ctx context.Context, host string) (Server, error)

// Cluster is the servers behind one database URL.
type Cluster struct {
	hosts   []string
	probe   Probe
	finding sync.Mutex // one search serves all callers of Host

	mu        sync.Mutex
	host, id  string // of the primary; id is noPrimary if connections may have gone to a read-only server
	foundAt   time.Time
	followers int
	denials   map[string]denial // by host
	term      context.Context   // connections are closed when it ends
	endTerm   context.CancelFunc
}

const (
	noPrimary = "none"
	// reuseFor is how long a process that does not follow the primary trusts a search.
	reuseFor = 2 * time.Second
)

var clusters sync.Map // by dburl.Scope

// Register returns the cluster of a URL. Every caller with that URL gets the same one.
func Register(url string, hosts []string, probe Probe) *Cluster {
	c := &Cluster{hosts: hosts, probe: probe, denials: map[string]denial{}}
	c.term, c.endTerm = context.WithCancel(context.Background())
	known, _ := clusters.LoadOrStore(dburl.Scope(url), c)
	return known.(*Cluster)
}

// Of returns the cluster that Register has returned for a URL, or nil.
func Of(url string) *Cluster {
	known, _ := clusters.Load(dburl.Scope(url))
	c, _ := known.(*Cluster)
	return c
}

// Host returns the host to connect to. If none is writable, that is the first one that answers.
func (c *Cluster) Host(ctx context.Context, timeout time.Duration) (string, error) {
	if len(c.hosts) == 1 {
		return c.hosts[0], nil
	}
	c.finding.Lock()
	defer c.finding.Unlock()
	c.mu.Lock()
	host := c.host
	known := host != "" && (c.followers > 0 && c.id != noPrimary || time.Since(c.foundAt) < reuseFor)
	c.mu.Unlock()
	if known {
		return host, nil
	}
	found, err := c.find(ctx, c.hosts, timeout)
	if err != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.followers == 0 {
			c.host = ""
		}
		return "", err
	}
	c.adopt(found, true)
	return found.host, nil
}

// adopt records the result of a search. If another server has become the primary, it reports that and, with
// disconnect, closes the connections.
func (c *Cluster) adopt(a answer, disconnect bool) (moved bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !a.Writable {
		if c.followers > 0 && c.id != "" && c.id != noPrimary { // a switchover is under way
			return false
		}
		a.ID = noPrimary
	}
	moved = a.Writable && c.id != "" && (a.ID != c.id || a.host != c.host)
	c.host, c.id, c.foundAt = a.host, a.ID, time.Now()
	if moved && disconnect {
		c.endTerm()
		c.term, c.endTerm = context.WithCancel(context.Background())
	}
	return moved
}

// ErrNotPrimary is why Dial does not connect to a host.
var ErrNotPrimary = errors.New("another host is the primary")

// Dial opens a connection that is closed when the primary changes.
func (c *Cluster) Dial(ctx context.Context, dialer *net.Dialer, network, address string) (net.Conn, error) {
	c.mu.Lock()
	term := c.term
	elsewhere := len(c.hosts) > 1 && c.host != "" && c.id != noPrimary && c.host != address
	c.mu.Unlock()
	if elsewhere {
		return nil, ErrNotPrimary
	}
	if err := c.stillDenied(ctx, address); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(term, cancel)()
	raw, err := dialer.DialContext(ctx, network, address)
	if err != nil && term.Err() != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: ErrNotPrimary}
	}
	tcp, ok := raw.(*net.TCPConn)
	if !ok {
		return raw, err
	}
	return &conn{tcp, context.AfterFunc(term, func() { _ = tcp.Close() })}, nil
}

// conn keeps the methods with which drivers check an idle socket.
type conn struct {
	*net.TCPConn
	forget func() bool
}

func (c *conn) Close() error {
	c.forget()
	return c.TCPConn.Close()
}
