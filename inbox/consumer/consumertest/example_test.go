package consumertest_test

import (
	"context"
	"database/sql"
	"testing"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/inbox/consumer/consumertest"
	"github.com/postrider/postrider/outbox"
)

// This is the body of a test. The event is delivered three times, and must reserve the stock once.
func ExampleDeliver() {
	var (
		t  *testing.T // This is your test's parameter.
		db *sql.DB    // It has Postrider's tables, and a stock table with a row for TEA.
	)
	inventory := consumer.New(consumer.Options{
		Group: "inventory", Topics: []string{"Order-events"}, DB: db, Dialect: outbox.Postgres,
		Handler: func(ctx context.Context, tx *sql.Tx, _ consumer.Event) error {
			_, err := tx.ExecContext(ctx, `UPDATE stock SET reserved = reserved + 1 WHERE sku = 'TEA'`)
			return err
		},
	})

	placed := outbox.Event{AggregateType: "Order", AggregateID: "42", Type: "OrderPlaced", Payload: []byte(`{}`)}
	if err := consumertest.Deliver(t, inventory, placed); err != nil {
		t.Fatal(err)
	}

	var reserved int
	if err := db.QueryRowContext(t.Context(), `SELECT reserved FROM stock WHERE sku = 'TEA'`).Scan(&reserved); err != nil {
		t.Fatal(err)
	}
	if reserved != 1 {
		t.Errorf("reserved = %d, want 1", reserved)
	}
}
