package txn

import (
	"fmt"
	"time"

	"github.com/postrider/postrider/internal/backlog/failure"
	"github.com/postrider/postrider/internal/base/health"
	"github.com/postrider/postrider/internal/base/wait"
)

// monitor samples the pool every second. A busy pool is normal, so it reports one only if no transaction can begin.
func (p *Pool) monitor(stop <-chan struct{}) {
	var idle churn
	begun, moved := p.share.begun.Load(), time.Now()
	for !wait.For(stop, time.Second) {
		if p.borrowed == nil && idle.sample(p.DB.Stats().MaxIdleClosed) {
			p.Log.Warn("the database pool keeps closing and reopening idle connections",
				"next", "call db.SetMaxIdleConns with the value of Options.MaxConcurrency", "max_concurrency", cap(p.slots))
		}
		var reason error
		trying := p.active.Load() > 0
		trying = p.ended.Swap(false) || trying
		if inUse, size := p.usage(); p.full() && trying {
			reason = fmt.Errorf("%w (%d of %d in use)\nenlarge it, or keep Options.MaxConcurrency below its size\n"+
				"in handlers, query through the transaction instead of the pool\nif queries hang, check the server and its locks", failure.ErrPoolFull, inUse, size)
		} else if size > 0 && p.queued.Load() > 0 && p.active.Load() == 0 {
			reason = fmt.Errorf("other consumers hold the handlers' share of %d connections\nenlarge the pool, or set Options.MaxConcurrency", size)
		}
		if n := p.share.begun.Load(); n != begun || reason == nil {
			begun, moved = n, time.Now()
			p.Health.Clear(health.Pool)
		} else if time.Since(moved) >= p.StallAfter && p.Health.Report(health.Pool, health.Outage(reason)) {
			p.Log.Warn("no free connection in the pool", "for", time.Since(moved).Round(time.Second), "error", reason)
		}
	}
}

// churn detects a pool that closes connections which are needed again at once. database/sql keeps only two idle ones by
// default, and a new connection costs the database more than a transaction does.
type churn struct {
	closed, seconds int64
	reported        bool
}

// sample takes the total of closed idle connections. It returns true once, after ten or more a second for five seconds.
func (c *churn) sample(closed int64) (report bool) {
	if c.seconds++; closed-c.closed < 10 {
		c.seconds = 0
	}
	report = c.seconds == 5 && !c.reported
	c.closed, c.reported = closed, c.reported || report
	return report
}
