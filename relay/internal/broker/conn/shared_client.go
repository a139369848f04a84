package conn

import (
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// maxClients bounds the shared clients that are open at once: the current one, and replaced ones that are still in use.
const maxClients = 4

// Client is a shared client, for single requests and for records outside transactions.
type Client struct {
	*kgo.Client
	users int // guarded by clients.mu

	oversizeOnce sync.Once
	oversize     *kgo.Client
}

// clients holds the shared client and its predecessors.
type clients struct {
	mu          sync.Mutex
	current     *Client
	open        map[*Client]bool
	replacedAt  time.Time
	staleTopics map[string]bool // deleted since current was created
}

func (c *Conn) newShared() (*Client, error) {
	client, err := c.NewClient()
	return &Client{Client: client}, err
}

// Client returns the current shared client. It can be replaced and closed at any time, which fails its requests.
func (c *Conn) Client() *Client {
	c.clients.mu.Lock()
	defer c.clients.mu.Unlock()
	return c.clients.current
}

// Admin wraps Client.
func (c *Conn) Admin() *kadm.Client { return kadm.NewClient(c.Client().Client) }

// Acquire returns the current client, and keeps it open until Release has been called n times or the Conn is closed.
func (c *Conn) Acquire(n int) *Client {
	c.clients.mu.Lock()
	defer c.clients.mu.Unlock()
	c.clients.current.users += n
	return c.clients.current
}

// Release closes a replaced client with its last user.
func (c *Conn) Release(client *Client) {
	c.clients.mu.Lock()
	defer c.clients.mu.Unlock()
	client.users--
	c.closeIfUnused(client)
}

// closeIfUnused is called with clients.mu held. Closing waits for the client's callbacks, and this may be one of them.
func (c *Conn) closeIfUnused(client *Client) {
	if all := &c.clients; client.users == 0 && client != all.current && all.open[client] && c.Go(client.Close) {
		delete(all.open, client)
	}
}

// Replace starts a new shared client in place of one whose state has become harmful. The library keeps a rejected
// producer id for life, and also the sequence numbers of a deleted topic, under which brokers could drop new records as
// duplicates. Replace does nothing if the client is no longer current, if one was replaced within the last second, or if
// too many are still in use. The caller's next failure calls it again.
func (c *Conn) Replace(old *Client, reason string) {
	all := &c.clients
	all.mu.Lock()
	defer all.mu.Unlock()
	if c.Closed() || old != all.current || time.Since(all.replacedAt) < time.Second || len(all.open) >= maxClients {
		return
	}
	fresh, err := c.newShared()
	if err != nil {
		c.Log.Warn("cannot recreate the Kafka client", "error", err.Error())
		return
	}
	c.Log.Info("recreating the Kafka client", "reason", reason)
	all.current, all.replacedAt, all.open[fresh] = fresh, time.Now(), true
	clear(all.staleTopics)
	c.closeIfUnused(old)
}

// MarkStale records that a topic was deleted, so that the current client must not write to it again.
func (c *Conn) MarkStale(topic string) {
	c.clients.mu.Lock()
	defer c.clients.mu.Unlock()
	c.clients.staleTopics[topic] = true
}

// Stale returns the current client if MarkStale was called for the topic since that client was created, or else nil.
func (c *Conn) Stale(topic string) *Client {
	c.clients.mu.Lock()
	defer c.clients.mu.Unlock()
	if c.clients.staleTopics[topic] {
		return c.clients.current
	}
	return nil
}

// OversizeClient returns the companion of a shared client for records that are settings.Config.Oversize.
func (c *Conn) OversizeClient(of *Client) *kgo.Client {
	of.oversizeOnce.Do(func() { of.oversize, _ = c.NewClient(c.Config.OversizeOptions("")...) })
	if of.oversize == nil { // The shared client is closed, and fails the record.
		return of.Client
	}
	return of.oversize
}

// Close also closes the client for oversize records.
func (c *Client) Close() {
	c.Client.Close()
	if c.oversizeOnce.Do(func() {}); c.oversize != nil {
		c.oversize.Close()
	}
}

func (all *clients) closeAll() {
	all.mu.Lock()
	open := all.open
	all.open = map[*Client]bool{}
	all.mu.Unlock()
	for client := range open {
		client.Close()
	}
}
