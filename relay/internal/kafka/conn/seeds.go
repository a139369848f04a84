package conn

import (
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
)

// seeded holds the open clients that are kept pointed at addresses that answer. A client that has not connected yet
// knows only its seeds, and would otherwise keep dialing one that died just before it was created.
type seeded struct {
	mu      sync.Mutex
	clients map[*kgo.Client][]string // with their current seeds
}

var _ kgo.HookClientClosed = (*seeded)(nil)

// OnClientClosed forgets a client.
func (s *seeded) OnClientClosed(c *kgo.Client) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.clients, c)
}

// NewClient creates a client whose seeds follow the probes. Options in more win over ClientOptions.
func (c *Conn) NewClient(more ...kgo.Opt) (*kgo.Client, error) {
	all := &c.Network.seeded
	all.mu.Lock()
	defer all.mu.Unlock()
	seeds := c.Network.Seeds()
	client, err := kgo.NewClient(append(c.ClientOptions(more...), kgo.SeedBrokers(seeds...), kgo.WithHooks(all, &c.requests), kgo.Dialer(c.requests.dial))...)
	if err == nil {
		all.clients[client] = seeds
	}
	return client, err
}

// reseed gives those clients the current seeds.
func (n *Network) reseed() {
	s := &n.seeded
	s.mu.Lock()
	defer s.mu.Unlock()
	seeds := n.Seeds()
	for c, old := range s.clients {
		if !slices.Equal(old, seeds) {
			s.clients[c] = seeds
			_ = c.UpdateSeedBrokers(seeds...) // on an invalid address it keeps the old ones
		}
	}
}
