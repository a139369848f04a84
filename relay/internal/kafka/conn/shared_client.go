package conn

import (
	"cmp"
	"math"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/kafka/recordsize"
	"github.com/postrider/postrider/relay/internal/kafka/settings"
)

// maxClients bounds the shared clients that are open at once: the current one, and replaced ones that are still in use.
const maxClients = 4

// Client is a shared client, for single requests and for records outside transactions.
type Client struct {
	*kgo.Client
	// Producer sends the records. With a request limit it is a companion, so that the limit spares other requests.
	Producer *kgo.Client

	users        int // guarded by clients.mu
	requestLimit int // in bytes; 0 if there is none

	mu         sync.Mutex
	companions map[int]*kgo.Client // by their request limit; nil after Close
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
	client, err := c.NewClient(settings.AnyRequestSize())
	if err != nil {
		return nil, err
	}
	limit := cmp.Or(c.LoweredLimit(), c.Config.MaxRequestSize)
	shared := &Client{Client: client, Producer: client, requestLimit: limit, companions: map[int]*kgo.Client{}}
	if limit > 0 {
		if shared.Producer, err = c.NewClient(c.Config.LimitRequests(limit)...); err != nil {
			client.Close()
			return nil, err
		}
		shared.companions[limit] = shared.Producer
	}
	return shared, nil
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
		c.Log.Warn("cannot recreate the Kafka client", "error", err)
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

// abandonClients replaces the shared client and closes all earlier ones, which is the only way to withdraw a request that
// an idempotent producer has sent. Their records fail with kgo.ErrClientClosed.
func (c *Conn) abandonClients() {
	all := &c.clients
	all.mu.Lock()
	defer all.mu.Unlock()
	if c.Closed() {
		return
	}
	fresh, err := c.newShared()
	if err != nil {
		c.Log.Warn("cannot recreate the Kafka client", "error", err)
		return
	}
	for old := range all.open {
		if c.Go(old.Close) {
			delete(all.open, old)
		}
	}
	all.current, all.open[fresh] = fresh, true
	clear(all.staleTopics)
}

// BatchRoom returns how large a batch for a topic may be for the client's requests to stay within their limit.
func (c *Conn) BatchRoom(of *Client, topic string) int {
	if of.requestLimit == 0 {
		return math.MaxInt
	}
	return of.requestLimit - c.Config.RequestHeader(topic, "")
}

// ProducerFor returns a shared client's Producer, or a companion for a record that does not fit its requests. The library
// has one limit for each client, and a companion's leaves room for such a record, but not for two.
func (c *Conn) ProducerFor(of *Client, topic string, recordSize int) *kgo.Client {
	limit, needed := of.requestLimit, recordsize.BatchOverhead+recordSize+c.Config.RequestHeader(topic, "")
	if limit == 0 || needed <= limit {
		return of.Producer
	}
	for limit < needed {
		limit += limit / 4
	}
	of.mu.Lock()
	defer of.mu.Unlock()
	if of.companions == nil { // The shared client is closed, and fails the record.
		return of.Producer
	}
	if of.companions[limit] == nil {
		companion, err := c.NewClient(c.Config.LimitRequests(limit)...)
		if err != nil {
			return of.Producer
		}
		of.companions[limit] = companion
	}
	return of.companions[limit]
}

// Close also closes the client's companions.
func (c *Client) Close() {
	c.Client.Close()
	c.mu.Lock()
	companions := c.companions
	c.companions = nil
	c.mu.Unlock()
	for _, companion := range companions {
		companion.Close()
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
