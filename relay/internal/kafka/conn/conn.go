// Package conn is the relay's access to one Kafka cluster: it creates clients, sets timeouts that suit the measured
// network, and explains errors. It knows nothing of lanes or transactions.
//
// A Conn is safe for concurrent use. It starts goroutines only to probe brokers and to close replaced clients. Callers
// register their own with Go or Hold, and Close waits for them all, so that no callback runs after it has returned.
package conn

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/postrider/postrider/relay/internal/kafka/settings"
	"github.com/postrider/postrider/relay/internal/record/partitioner"
	"github.com/postrider/postrider/relay/internal/share"
)

// Options are the settings that are not client properties. The zero value works.
type Options struct {
	// ResponseTimeout is how long Write waits for a partition that does not answer, and for topics to be
	// looked up. Write takes at most five times as long, answers or not. A cluster that is measured to be slow
	// gets up to request.timeout.ms more, and pauses imposed by a quota do not count. Defaults to 1 s.
	ResponseTimeout time.Duration
	// UnknownTopicGrace is the Grace of failures for topics that do not exist. Defaults to 1 minute;
	// negative for none.
	UnknownTopicGrace time.Duration
	// TopicTTL is how long a topic's metadata is used before it is refreshed. Defaults to 30 s.
	TopicTTL time.Duration
	// CreateTopics lets the sink create topics that are missing. The zero value creates none.
	CreateTopics CreateTopics
	// Partitioner maps keys to partitions: "murmur2" as in the Java client, which is the default, "crc32" as in
	// librdkafka, or "fnv1a" as in sarama.
	Partitioner partitioner.Name
	// Logger receives what the sink does on its own. Nil discards it.
	Logger *slog.Logger
	// Dial replaces the network, for tests. It is called with a
	// context that bounds the attempt.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// OnThrottle, if set, is called with each pause that a broker imposes for a quota. It may be called
	// concurrently and must not block.
	OnThrottle func(pause time.Duration)
	// Shared is what the outboxes of a list have in common. It is nil for an outbox that has its process to itself.
	Shared *share.Set
}

// CreateTopics says how missing topics are created. The zero value creates none. A field that is 0 beside one that is not
// leaves the number to the broker.
type CreateTopics struct {
	Partitions        int32
	ReplicationFactor int16
}

func (o Options) withDefaults() Options {
	if o.ResponseTimeout <= 0 {
		o.ResponseTimeout = time.Second
	}
	if o.UnknownTopicGrace == 0 {
		o.UnknownTopicGrace = time.Minute
	}
	o.UnknownTopicGrace = max(0, o.UnknownTopicGrace)
	if o.TopicTTL <= 0 {
		o.TopicTTL = 30 * time.Second
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return o
}

// Conn is a set of clients with the same settings. Its exported fields never change.
type Conn struct {
	Config  settings.Config
	Options Options
	Log     *slog.Logger
	Network *Network
	Window  Window

	clients       clients
	connectErrors connectErrors
	slowDials     slowDials
	probes        probes
	throttle      throttle
	produces      produceWatch
	requests      requestLimit
	overrun       Peak         // how much longer than usual recent steps took
	brokers       atomic.Int32 // 0 until the first metadata response

	stop   chan struct{} // closed by Stop
	mu     sync.Mutex    // orders Hold before Close
	closed atomic.Bool
	tasks  sync.WaitGroup
}

// New connects to nothing yet. network may be nil, or shared with other Conns to the same cluster.
func New(cfg settings.Config, network *Network, o Options) (*Conn, error) {
	if len(cfg.Seeds) == 0 {
		return nil, errors.New("create a Kafka client: bootstrap.servers is missing")
	}
	if o.Partitioner != "" && !slices.Contains(partitioner.All, o.Partitioner) {
		return nil, fmt.Errorf("unknown partitioner %q; use one of %v", o.Partitioner, partitioner.All)
	}
	if network == nil || !slices.Equal(network.bootstrap, cfg.Seeds) {
		network = NewNetwork(cfg.Seeds)
	}
	o = o.withDefaults()
	c := &Conn{Config: cfg, Options: o, Log: o.Logger, Network: network, stop: make(chan struct{})}
	c.probes.running = map[string]bool{}
	c.throttle.conn, c.produces.network = c, network
	c.requests.conn, c.requests.streaks = c, map[streakKey]streak{}
	first, err := c.newShared()
	if err != nil {
		return nil, fmt.Errorf("create a Kafka client: %w", err)
	}
	c.clients.current, c.clients.open, c.clients.staleTopics = first, map[*Client]bool{first: true}, map[string]bool{}
	return c, nil
}

// Hold registers n callbacks that Close must wait for, each of which ends with Done. It returns false after Close.
func (c *Conn) Hold(n int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed.Load() {
		return false
	}
	c.tasks.Add(n)
	return true
}

// Done ends one callback that Hold has registered.
func (c *Conn) Done() { c.tasks.Done() }

// Go runs f in a goroutine that Close waits for. It returns false, and does nothing, after Close.
func (c *Conn) Go(f func()) bool {
	if !c.Hold(1) {
		return false
	}
	go func() {
		defer c.Done()
		f()
	}()
	return true
}

// Stop ends the probes ahead of Close, while clients can still be used.
func (c *Conn) Stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	select {
	case <-c.stop:
	default:
		close(c.stop)
	}
}

// UntilStop returns a context that ends after a limit, or at Stop, for work that Close would otherwise wait for.
func (c *Conn) UntilStop(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	go func() {
		select {
		case <-c.stop:
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}

// Closed reports whether Close has begun.
func (c *Conn) Closed() bool { return c.closed.Load() }

// Close closes the shared clients, which fails their outstanding requests, and waits for what Hold and Go have registered.
// Clients from NewClient are closed by their callers.
func (c *Conn) Close() {
	c.Stop()
	c.mu.Lock()
	c.closed.Store(true)
	c.mu.Unlock()
	c.clients.closeAll()
	c.tasks.Wait()
}
