// Package kafkaauth obtains short-lived Kafka credentials: OAuth tokens and Amazon MSK IAM signatures.
package kafkaauth

import (
	"context"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"
)

const fetchTimeout = 10 * time.Second

// Error is a failure to obtain credentials, in which the broker has no part.
type Error struct {
	Source string
	Fix    string
	Err    error
}

func (e *Error) Error() string { return e.Source + ": " + e.Err.Error() }
func (e *Error) Unwrap() error { return e.Err }

// cache shares one credential among all connections and renews it after 80% of its lifetime, as the Java client does.
type cache[T any] struct {
	fetches singleflight.Group
	current atomic.Pointer[lease[T]]
}

type lease[T any] struct {
	value          T
	renew, expires time.Time
}

func (c *cache[T]) get(ctx context.Context, fetch func(context.Context) (T, time.Duration, error)) (value T, err error) {
	result := c.fetches.DoChan("", func() (any, error) {
		old := c.current.Load()
		if old != nil && time.Now().Before(old.renew) {
			return old.value, nil
		}
		// The fetch outlives a caller with a short timeout, whose retry then finds the result.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), fetchTimeout)
		defer cancel()
		value, lifetime, err := fetch(ctx)
		now := time.Now()
		if err == nil {
			c.current.Store(&lease[T]{value, now.Add(lifetime / 5 * 4), now.Add(lifetime)})
		} else if old != nil && now.Before(old.expires) {
			return old.value, nil
		}
		return value, err
	})
	select {
	case r := <-result:
		return r.Val.(T), r.Err
	case <-ctx.Done():
		return value, ctx.Err()
	}
}
