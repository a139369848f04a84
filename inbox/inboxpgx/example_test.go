package inboxpgx_test

import (
	"context"
	"log"
	"os"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/inbox/inboxpgx"
)

// The event is delivered twice, and reserves the stock once. If the inbox is pruned, call Apply instead of Once,
// which also refuses a record that is too old to be recognized.
func Example() {
	ctx := context.Background()
	pool, err := pgxpool.New(ctx, os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	defer pool.Close()

	inventory := inboxpgx.New("inventory", inbox.Options{})
	for _, eventID := range []string{"order-42-placed", "order-42-placed"} {
		err := pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
			_, err := inventory.Once(ctx, tx, eventID, func(ctx context.Context) error {
				_, err := tx.Exec(ctx, `UPDATE stock SET reserved = reserved + 1 WHERE sku = $1`, "TEA")
				return err
			})
			return err
		})
		if err != nil {
			log.Print(err)
			return // The offset is not committed, so Kafka delivers the event again.
		}
		// Commit the Kafka offset here.
	}
}
