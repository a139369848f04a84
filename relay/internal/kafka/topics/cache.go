// Package topics knows the partitions and settings of the topics that a sink writes to. Before anything is sent, it checks
// each record against them and chooses its partition. Both the plain and the transactional sink use it.
//
// A record is never rejected on the strength of old metadata. Otherwise the Cache refreshes metadata in a goroutine of its
// Conn, so that a write need not wait for it.
//
// When a topic gains partitions, the Memory keeps its keys in place. Where they do move, they move once and never back: the
// flows of a process share their partition counts (conn.PartitionCounts), and the first write after keys have come from
// another process waits for new metadata.
package topics

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/settings"
)

// Info is the metadata of one topic. It does not change once it is in the Cache.
type Info struct {
	Name        string
	Partitions  int32
	Replication int
	MaxBytes    int            // max.message.bytes
	MinISR      int            // 0 if it is unknown
	Policy      string         // cleanup.policy; "" if it is unknown
	ConfigErr   error          // why the settings are unknown; MaxBytes is then Kafka's default
	Failure     *event.Failure // why no record can be written

	id        [16]byte
	epoch     int64         // the Cache's, when the metadata was requested
	leaders   []int32       // by partition
	retention time.Duration // counted from a record's own timestamp; 0 if that does not decide when it is deleted
	fetchedAt time.Time
}

func (t *Info) compacted() bool { return strings.Contains(t.Policy, "compact") }

// Leader returns the broker that led a partition when the metadata was fetched, or -1.
func (t *Info) Leader(partition int32) int32 {
	if int(partition) < len(t.leaders) {
		return t.leaders[partition]
	}
	return -1
}

const (
	freshFor   = time.Second // Older metadata is fetched again before it rejects a record.
	retryAfter = time.Second // A missing topic or a failed lookup is tried again after this long.
	defaultMax = 1<<20 + 12  // Kafka's default of message.max.bytes
	maxCached  = 10_000      // The cache is emptied when it has so many topics.
)

// Cache holds the metadata of topics. It is safe for concurrent use.
type Cache struct {
	Memory Memory // It may be nil, and is set before the first write.

	conn      *conn.Conn
	keyless   atomic.Uint32 // rotates the partition of records without a key
	expiries  atomic.Int64  // counts the calls of Expire
	backdated backdated

	mu         sync.Mutex
	known      map[string]*Info
	refreshing bool
}

// NewCache returns an empty Cache.
func NewCache(c *conn.Conn) *Cache { return &Cache{conn: c, known: map[string]*Info{}} }

// Expire makes the next write wait for new metadata, because another relay may have written its keys meanwhile.
func (c *Cache) Expire() { c.expiries.Add(1) }

// epoch changes when this Cache, or all those of the process, have expired.
func (c *Cache) epoch() int64 { return c.expiries.Load() + c.conn.Network.Partitions.Expiries() }

// withHighestCount adds the partitions that only another flow has seen so far.
func (c *Cache) withHighestCount(t *Info) *Info {
	if highest := c.conn.Network.Partitions.Highest(t.Name, t.id); t.Failure == nil && highest > t.Partitions {
		t = new(*t)
		t.Partitions = highest
	}
	return t
}

// Get returns each named topic, in any order. It first looks up those that are unknown, have expired, or were missing a second ago.
func (c *Cache) Get(ctx context.Context, names []string) []*Info {
	found := make([]*Info, 0, len(names))
	var unknown, old []string
	now, epoch := time.Now(), c.epoch()
	c.mu.Lock()
	for _, name := range names {
		t, known := c.known[name]
		switch {
		case settings.NameProblem(name) != "":
			found = append(found, c.illegal(name))
		case !known || t.epoch != epoch || t.Failure != nil && now.Sub(t.fetchedAt) >= retryAfter:
			unknown = append(unknown, name)
		default:
			found = append(found, c.withHighestCount(t))
			if now.Sub(t.fetchedAt) >= c.conn.Options.TopicTTL {
				old = append(old, name)
			}
		}
	}
	if len(old) > 0 && !c.refreshing {
		c.refreshing = c.conn.Go(func() { c.refresh(old) })
	}
	c.mu.Unlock()
	if len(unknown) > 0 {
		found = append(found, c.load(ctx, unknown)...)
	}
	return found
}

func (c *Cache) refresh(names []string) {
	ctx, cancel := context.WithTimeout(context.Background(), c.conn.Config.RequestTimeout)
	defer cancel()
	c.load(ctx, names)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refreshing = false
}

// Recheck looks a topic up again unless its metadata is fresh. It returns t itself if the cluster does not answer.
func (c *Cache) Recheck(ctx context.Context, t *Info) *Info {
	if time.Since(t.fetchedAt) < freshFor {
		return t
	}
	fresh := c.load(ctx, []string{t.Name})[0]
	if fresh.Failure != nil && fresh.Failure.Code == conn.CodeUnreachable {
		return t
	}
	return fresh
}

// latest returns what the cache has for t's topic now.
func (c *Cache) latest(t *Info) *Info {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now, known := c.known[t.Name]; known && now.Failure == nil {
		return now
	}
	return t
}

// Invalidate is called with an error that a topic's records have met. It reports whether the topic was deleted, in which
// case no client that has written to it may do so again.
func (c *Cache) Invalidate(name string, err error) (deleted bool) {
	c.mu.Lock()
	if t, known := c.known[name]; known && time.Since(t.fetchedAt) >= freshFor {
		delete(c.known, name)
	}
	c.mu.Unlock()
	if deleted = conn.IsTopicGone(err); deleted {
		c.conn.MarkStale(name)
	}
	return deleted
}

// load fetches topics into the cache. If the cluster does not answer, their old metadata stays for another second, unless
// it has expired.
func (c *Cache) load(ctx context.Context, names []string) []*Info {
	epoch := c.epoch()
	loaded, err := c.Describe(ctx, names)
	if err != nil {
		c.conn.Probe()
		failure := c.conn.RequestFailure(strings.Join(names, ", "), err)
		for _, name := range names {
			loaded = append(loaded, &Info{Name: name, Failure: failure, fetchedAt: time.Now()})
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.known) >= maxCached {
		clear(c.known)
	}
	for i, t := range loaded {
		old, known := c.known[t.Name]
		usable := known && old.Failure == nil
		if t.epoch = epoch; err != nil && usable && old.epoch >= epoch {
			t = new(*old)
			t.fetchedAt = time.Now().Add(retryAfter - c.conn.Options.TopicTTL)
		}
		if t.ConfigErr != nil && usable && old.ConfigErr == nil {
			t.MaxBytes, t.MinISR, t.Policy, t.retention, t.ConfigErr = old.MaxBytes, old.MinISR, old.Policy, old.retention, nil
		}
		c.known[t.Name], loaded[i] = t, c.withHighestCount(t)
	}
	return loaded
}
