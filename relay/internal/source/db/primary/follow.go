package primary

import (
	"context"
	"log/slog"
	"maps"
	"time"

	"github.com/postrider/postrider/relay/internal/share"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
	"github.com/postrider/postrider/relay/internal/task"
)

const (
	checkEvery   = 3 * time.Second
	searchEvery  = 500 * time.Millisecond // while there is no primary
	checkTimeout = 2 * time.Second
	// A server that comes back within this time was not replaced: a balancer alternates between writable nodes.
	balancerWithin = time.Minute
)

// Follow watches the database of a URL until ctx ends, and calls moved when it has left one primary for another.
// A server that fails to answer changes nothing by itself.
func Follow(ctx context.Context, url string, moved func(host string)) {
	c := Of(url)
	for ; c == nil; c = Of(url) { // the first connection registers it
		if !task.Sleep(ctx, searchEvery/5) {
			return
		}
	}
	c.follow(1)
	defer c.follow(-1)
	seen := map[string]time.Time{}
	for next := time.Duration(0); task.Sleep(ctx, next); {
		a, err := c.check(ctx)
		if next = searchEvery; err != nil {
			if refused(err) { // frequent failed logins can lock an account
				next = checkEvery
			}
			continue
		}
		maps.DeleteFunc(seen, func(_ string, at time.Time) bool { return time.Since(at) > balancerWithin })
		_, balanced := seen[a.ID]
		balanced = balanced && len(c.hosts) == 1
		if c.adopt(a, !balanced) && !balanced {
			moved(a.host)
		}
		if a.Writable {
			next, seen[a.ID] = checkEvery, time.Now()
		}
	}
}

func (c *Cluster) follow(delta int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.followers += delta
}

// check asks the other hosts only if the current one is not writable.
func (c *Cluster) check(ctx context.Context) (answer, error) {
	c.mu.Lock()
	host, recent := c.host, c.id != noPrimary && time.Since(c.foundAt) < checkEvery+checkTimeout
	c.mu.Unlock()
	if len(c.hosts) > 1 && recent {
		if a, err := c.find(ctx, []string{host}, checkTimeout); err == nil && a.Writable {
			return a, nil
		}
	}
	return c.find(ctx, c.hosts, checkTimeout)
}

// FollowShared is Follow with one watcher for all outboxes of a database.
func FollowShared(ctx context.Context, shared *share.Set, url string, log *slog.Logger) {
	type follower struct{}
	_, release, _ := share.Get(shared, dburl.Scope(url), func() (follower, func(), error) {
		return follower{}, task.Background(context.WithoutCancel(ctx), func(ctx context.Context) {
			Follow(ctx, url, func(host string) { log.Warn("the database has a new primary; reconnecting", "host", host) })
		}), nil
	})
	defer release()
	<-ctx.Done()
}
