package conn

import (
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Network records which brokers exist, which of them answer, and how fast. All clients made from one Config share
// it, because transactional clients are short-lived and would otherwise each start from nothing.
type Network struct {
	Partitions PartitionCounts

	bootstrap []string
	seeded    seeded

	limitLogged sync.Once // Each Conn lowers its own request limit.
	throttled   Peak      // The clients share a quota, so an idle one learns of it from the others.

	mu      sync.Mutex
	brokers []string             // advertised addresses
	peers   map[string]*endpoint // by address
	heard   time.Time            // of the latest sample

	throttledUntil time.Time // It is the end of the last pause of any client.
}

type endpoint struct {
	handshake, roundTrip estimate
	heard                time.Time
	down                 bool // a probe got no answer, and nothing has been heard since
}

// estimate is the smaller of the last two samples, so that a response held up by an outage does not count as latency.
type estimate struct {
	value, last time.Duration
	sampled     bool
}

func (e *estimate) add(d time.Duration) {
	if !e.sampled {
		e.last, e.sampled = d, true
	}
	e.value, e.last = min(e.last, d), d
}

var (
	_ kgo.HookBrokerConnect = (*Network)(nil)
	_ kgo.HookBrokerE2E     = (*Network)(nil)
)

// NewNetwork knows only the bootstrap servers.
func NewNetwork(bootstrap []string) *Network {
	return &Network{bootstrap: slices.Clone(bootstrap), peers: map[string]*endpoint{}, seeded: seeded{clients: map[*kgo.Client][]string{}}}
}

func hostPort(host string, port int32) string { return net.JoinHostPort(host, strconv.Itoa(int(port))) }

// peer is called with mu held.
func (n *Network) peer(addr string) *endpoint {
	if n.peers[addr] == nil {
		n.peers[addr] = &endpoint{}
	}
	return n.peers[addr]
}

// answered is called with mu held.
func (n *Network) answered(meta kgo.BrokerMetadata) *endpoint {
	addr := hostPort(meta.Host, meta.Port)
	if meta.NodeID >= 0 && !slices.Contains(n.brokers, addr) {
		n.brokers = append(n.brokers, addr)
	}
	p := n.peer(addr)
	n.heard = time.Now()
	p.heard, p.down = n.heard, false
	return p
}

// OnBrokerConnect samples the time to connect, including TLS and SASL.
func (n *Network) OnBrokerConnect(meta kgo.BrokerMetadata, took time.Duration, _ net.Conn, err error) {
	if err != nil {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.answered(meta).handshake.add(took)
}

// OnBrokerE2E samples the round trip of requests that brokers answer without waiting for anything.
func (n *Network) OnBrokerE2E(meta kgo.BrokerMetadata, key int16, e kgo.BrokerE2E) {
	switch kmsg.Key(key) {
	case kmsg.ApiVersions, kmsg.Metadata, kmsg.FindCoordinator, kmsg.Heartbeat, kmsg.ConsumerGroupHeartbeat:
		if e.Err() == nil {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.answered(meta).roundTrip.add(e.DurationE2E())
		}
	}
}

// LearnBrokers takes the list of brokers from a metadata response.
func (c *Conn) LearnBrokers(brokers []kmsg.MetadataResponseBroker) {
	c.Network.learn(brokers)
	c.brokers.Store(int32(len(brokers)))
}

// Brokers counts those of the latest LearnBrokers.
func (c *Conn) Brokers() int32 { return c.brokers.Load() }

// learn replaces the list of brokers.
func (n *Network) learn(brokers []kmsg.MetadataResponseBroker) {
	if len(brokers) == 0 {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.brokers = n.brokers[:0]
	for _, b := range brokers {
		n.brokers = append(n.brokers, hostPort(b.Host, b.Port))
	}
	for addr := range n.peers {
		if !slices.Contains(n.brokers, addr) && !slices.Contains(n.bootstrap, addr) {
			delete(n.peers, addr)
		}
	}
}

// LastResponse returns when any broker last answered.
func (n *Network) LastResponse() time.Time {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.heard
}

func (n *Network) markDown(addr string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.peer(addr).down = true
}

// isDown is called with mu held.
func (n *Network) isDown(addr string) bool { return n.peer(addr).down }

// AllUp reports whether brokers are known and none of them is down.
func (n *Network) AllUp() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.brokers) > 0 && !slices.ContainsFunc(n.brokers, n.isDown)
}

// addresses returns the bootstrap servers and the known brokers.
func (n *Network) addresses() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	all := slices.Concat(n.bootstrap, n.brokers)
	slices.Sort(all)
	return slices.Compact(all)
}

// Seeds returns where a new client should start: the bootstrap servers that are up, or else the brokers that are.
func (n *Network) Seeds() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, addrs := range [][]string{n.bootstrap, n.brokers} {
		if up := slices.DeleteFunc(slices.Clone(addrs), n.isDown); len(up) > 0 {
			return up
		}
	}
	return n.bootstrap
}

// Delay returns the time for some handshakes and round trips to the slowest broker in recent use.
func (n *Network) Delay(handshakes, roundTrips time.Duration) (d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, p := range n.peers {
		if n.heard.Sub(p.heard) < slowMemory {
			d = max(d, handshakes*p.handshake.value+roundTrips*p.roundTrip.value)
		}
	}
	return d
}
