// Package points is the application of both examples. It counts each user's orders.
package points

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"

	"github.com/postrider/postrider/examples/clients/process"
)

// Handlers lists every type that the application knows.
var Handlers = map[string]process.Handler{"OrderCreated": countOrder, "OrderViewed": process.Ignore}

func countOrder(ctx context.Context, tx *sql.Tx, payload []byte) error {
	var order struct {
		UserID string `json:"userId"`
	}
	if err := json.Unmarshal(payload, &order); err != nil {
		return fmt.Errorf("%w: %w", process.ErrUndecodable, err)
	}
	if order.UserID == "" {
		return fmt.Errorf("%w: userId is missing", process.ErrUndecodable)
	}
	_, err := tx.ExecContext(ctx, `INSERT INTO points (user_id, orders) VALUES ($1, 1)
		ON CONFLICT (user_id) DO UPDATE SET orders = points.orders + 1`, order.UserID)
	return err
}
