package shop

import (
	"context"
	"fmt"
	"time"

	"github.com/postrider/postrider/examples/orders/event"
)

const (
	// lookEvery is how often the collector looks for orders that nobody told it of: those of an earlier process.
	lookEvery = time.Second
	// pause lies between two looks, so that the payments of orders that come close together are one transaction.
	pause = 50 * time.Millisecond
	// collectAtOnce bounds the orders of one transaction.
	collectAtOnce = 100
	// collectTimeout bounds that transaction, and the look before it: a server that is gone would hold them for a quarter of
	// an hour. The payments between them take their own time.
	collectTimeout = time.Minute
)

// Collect takes the payments of new orders until ctx ends. Several collectors may work on one database: the
// version of the order decides between them, and between a payment and a cancellation.
func (s *Shop) Collect(ctx context.Context) {
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	for ctx.Err() == nil {
		more, err := s.collect(ctx)
		if err != nil && ctx.Err() == nil {
			s.log.Warn("payments delayed by a database error", "error", err.Error())
		}
		if more && err == nil {
			continue
		}
		wait(ctx, pause)
		select {
		case <-ctx.Done():
		case <-tick.C:
		case <-s.unpaid:
		}
	}
}

func wait(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// collect settles the oldest unpaid orders, and says whether there may be more.
func (s *Shop) collect(ctx context.Context) (more bool, err error) {
	orders, err := s.waiting(ctx)
	if err != nil || len(orders) == 0 {
		return false, err
	}
	steps := make([]step, len(orders))
	for i := range orders {
		steps[i] = step{&orders[i], Paid, event.OrderPaid}
		if !s.charge(&orders[i]) {
			steps[i] = step{&orders[i], PaymentFailed, event.PaymentFailed}
		}
	}
	// An order that was cancelled meanwhile is left alone. A real provider would be called under an idempotency key
	// of the order, and be told to give the money back here.
	ctx, cancel := context.WithTimeout(ctx, collectTimeout)
	defer cancel()
	_, err = s.change(ctx, steps...)
	return len(orders) == collectAtOnce, err
}

// charge stands for the payment provider, which refuses what is above its limit.
func (s *Shop) charge(o *Order) bool { return o.Amount <= s.limit }

func (s *Shop) waiting(ctx context.Context) ([]Order, error) {
	ctx, cancel := context.WithTimeout(ctx, collectTimeout)
	defer cancel()
	rows, err := s.db.QueryContext(ctx, s.sql(`SELECT order_no, user_id, amount, version FROM orders
		WHERE status = 'CREATED' ORDER BY id LIMIT ?`), collectAtOnce)
	if err != nil {
		return nil, fmt.Errorf("read unpaid orders: %w", err)
	}
	defer rows.Close()
	var orders []Order
	for rows.Next() {
		var o Order
		if err := rows.Scan(&o.OrderNo, &o.UserID, &o.Amount, &o.Version); err != nil {
			return nil, fmt.Errorf("read unpaid orders: %w", err)
		}
		orders = append(orders, o)
	}
	return orders, rows.Err()
}

// nudge tells the collector of this process.
func (s *Shop) nudge() {
	select {
	case s.unpaid <- struct{}{}:
	default: // it knows
	}
}
