package app

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"

	"github.com/postrider/postrider/examples/orders/shop"
	"github.com/postrider/postrider/inbox/consumer"
)

// carrier stands for a system that a service calls and that may be away: fulfilment's. It is there until somebody
// stops it. A nil carrier is always there.
type carrier struct{ down atomic.Bool }

var errCarrier = errors.New("the carrier is unavailable")

// behind returns a handler that fails while the carrier is away. The error says nothing about the event, so it is
// worth another attempt.
func (c *carrier) behind(handle consumer.StatementHandler) consumer.StatementHandler {
	if c == nil {
		return handle
	}
	return func(ctx context.Context, e consumer.Event) ([]consumer.Statement, error) {
		if c.down.Load() {
			return nil, errCarrier
		}
		return handle(ctx, e)
	}
}

// set answers a request that stops the carrier, or starts it.
func (c *carrier) set(up bool) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		c.down.Store(!up)
		shop.Reply(w, http.StatusOK, map[string]bool{"up": up})
	}
}
