package consumer

import (
	"context"
	"errors"
	"time"

	"github.com/postrider/postrider/internal/backlog/failure"
)

// up answers for Hooks.Running. A pause hides every fault, as in Ready, because services pause for maintenance.
func (c *Consumer) up() bool {
	a := c.applier
	if a == nil || c.stopped.Load() != nil {
		return false
	}
	return a.member.PausedAt() != nil || a.member.Subscribed() && !a.health.HasOutage() && !a.databaseDown.Load()
}

// databaseWorks reports whether the database serves the consumer. An event that was applied since the last call proves
// that, even if other connections fail. An idle consumer has to ask.
func (a *applier) databaseWorks(ctx context.Context) bool {
	if a.applied.Swap(false) {
		return true
	}
	if a.health.Count(problemDatabase) > 0 {
		return false
	}
	err := a.pool.Ping(ctx, 10*time.Second)
	return err == nil || ctx.Err() != nil || errors.Is(err, failure.ErrPoolFull) // The pool's monitor reports a full pool.
}
