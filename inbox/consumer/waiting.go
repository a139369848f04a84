package consumer

import (
	"context"
	"errors"
	"slices"
)

// databaseFailed makes Ready fail, and reports whether it is time to log the error.
func (c *Consumer) databaseFailed(ctx context.Context, err error) bool {
	// After a switchover or a failover, only new connections find the new primary.
	if isReadOnly(err) || errors.Is(err, errTransactionLost) || errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, errHandlerTimeout) {
		c.dropConnections(ctx)
	}
	return c.problem(problemDatabase, err)
}

// startWaiting is databaseFailed for an event. Ready fails until no event waits, whatever others succeed meanwhile.
func (c *Consumer) startWaiting(p *partition, it *item, err error) bool {
	if !it.waits {
		it.waits = true
		p.waiting.Add(1)
	}
	return c.databaseFailed(p.ctx, err)
}

// stopWaiting is called when the database has served an event, even if the handler has failed.
func (c *Consumer) stopWaiting(p *partition, it *item) {
	if it.trouble = 0; it.waits {
		it.waits = false
		p.waiting.Add(-1)
		c.settleDatabase()
	}
}

// settleDatabase takes the database's problem back if nothing waits for it. The waiting events may have been revoked.
func (c *Consumer) settleDatabase() {
	if c.ill.Load() && !slices.ContainsFunc(c.owned(), (*partition).awaitsDatabase) {
		c.solve(problemDatabase)
	}
}

func (p *partition) awaitsDatabase() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.loaded || p.waiting.Load() > 0
}
