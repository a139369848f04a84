package outboxtest_test

import (
	"database/sql"
	"testing"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/outbox/outboxtest"
)

// This is the body of a test. It reads the event inside the transaction, so it need not commit anything.
func ExampleTable_Require() {
	var (
		t  *testing.T // This is your test's parameter.
		tx *sql.Tx    // Begin it on a database whose outbox table is empty.
	)

	// Call the code under test instead of this.
	err := outbox.New(outbox.Postgres, outbox.Options{}).Write(t.Context(), tx,
		outbox.Event{AggregateType: "Order", AggregateID: "42", Type: "OrderPlaced", Payload: []byte(`{"no":"42","sku":"TEA"}`)})
	if err != nil {
		t.Fatal(err)
	}

	// An empty ID matches any id, and JSON is compared by value.
	outboxtest.Table{Dialect: outbox.Postgres}.Require(t, tx,
		outbox.Event{AggregateType: "Order", AggregateID: "42", Type: "OrderPlaced", Payload: []byte(`{"sku": "TEA", "no": "42"}`)})
}
