package topics

import (
	"context"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
)

// Memory knows over how many partitions an outbox has hashed its keys so far.
type Memory interface {
	// Keys is called before each write, and returns one result for each topic.
	Keys(ctx context.Context, topics []*Info) []Keys
}

// Keys says over how many partitions a topic's keys are hashed, or why its records must wait.
type Keys struct {
	Partitions int32
	Failure    *event.Failure
}

// ID tells a topic from an earlier one of its name. It is zero on brokers without topic ids.
func (t *Info) ID() [16]byte { return t.id }

// FetchedAt returns when the brokers described the topic.
func (t *Info) FetchedAt() time.Time { return t.fetchedAt }

// keys also replaces the metadata of topics that must wait, or that a broker which lags has described as too small.
func (c *Cache) keys(ctx context.Context, found []*Info) []Keys {
	if c.Memory == nil {
		keys := make([]Keys, len(found))
		for i, t := range found {
			keys[i].Partitions = t.Partitions
		}
		return keys
	}
	keys := c.Memory.Keys(ctx, found)
	for i, t := range found {
		if keys[i].Failure != nil {
			found[i] = &Info{Name: t.Name, Failure: keys[i].Failure, fetchedAt: t.fetchedAt}
		} else if keys[i].Partitions > t.Partitions {
			c.conn.Network.Partitions.Observe(t.Name, t.id, keys[i].Partitions)
			found[i] = new(*t)
			found[i].Partitions = keys[i].Partitions
		}
	}
	return keys
}
