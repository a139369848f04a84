package consumer

import (
	"time"

	"github.com/postrider/postrider/internal/consumerlink"
)

// database/sql keeps two idle connections unless it is told otherwise. Where handlers side by side are not always busy, many
// a transaction then begins with a new connection, which costs the database more than the transaction does.
const (
	churn      = 10 // connections closed a second that are more than the end of a burst
	churnTicks = 5  // in a row
)

// poolWatch notices a pool that closes connections which are needed again at once.
type poolWatch struct {
	closed int64 // as of the last look
	ticks  int
	told   bool
}

// sees takes the number of connections that were closed because too many were idle, every so often. It returns true
// once, when the pool is to be told of.
func (w *poolWatch) sees(closed int64, every time.Duration) bool {
	rate := float64(closed-w.closed) / every.Seconds()
	w.closed = closed
	if rate < churn {
		w.ticks = 0
		return false
	}
	w.ticks++
	if w.told || w.ticks < churnTicks {
		return false
	}
	w.told = true
	return true
}

func (c *Consumer) watchPool(w *poolWatch) {
	if !c.borrowsConnections() && w.sees(c.o.DB.Stats().MaxIdleClosed, c.o.CommitInterval) {
		c.o.Logger.Warn("the database pool keeps closing and reopening idle connections",
			"group", c.o.Group, "next", "call db.SetMaxIdleConns with the value of Options.MaxConcurrency", "max_concurrency", c.o.MaxConcurrency)
	}
}

// borrowsConnections reports whether Options.DB stands in front of a service's own pool, and keeps no connections.
func (c *Consumer) borrowsConnections() bool {
	_, borrows := c.o.DB.Driver().(consumerlink.Pool)
	return borrows
}
