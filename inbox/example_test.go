package inbox_test

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/outbox"
)

// reserve is the business change of the examples.
func reserve(ctx context.Context, tx *sql.Tx, sku string) error {
	_, err := tx.ExecContext(ctx, `UPDATE stock SET reserved = reserved + 1 WHERE sku = $1`, sku)
	return err
}

// A consumer applies a record in a transaction of its own, and commits the offset after it.
func ExampleInbox_Apply() {
	box := inbox.New(outbox.Postgres, "inventory", inbox.Options{})
	ids := inbox.IDSource{}
	apply := func(ctx context.Context, db *sql.DB, r inbox.Record) (err error) {
		if r.EventID, err = ids.ID(r); err != nil {
			return err
		}
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer func() { _ = tx.Rollback() }()
		_, err = box.Apply(ctx, tx, r, func(ctx context.Context) error { return reserve(ctx, tx, string(r.Key)) })
		if err != nil {
			return err
		}
		return tx.Commit()
	}
	_ = apply
}

// The note of the payment itself tells a repetition: nothing stands beside it.
func ExampleBusinessKey() {
	paid := inbox.NewBusinessKey(outbox.Postgres, inbox.BusinessKeyOptions{Table: "payments", Constraint: "payments_order_no_key"})
	apply := func(ctx context.Context, tx *sql.Tx, r inbox.Record, amount string) (fresh bool, err error) {
		return paid.Apply(ctx, tx, r, func(ctx context.Context) error {
			_, err := tx.ExecContext(ctx, `INSERT INTO payments (order_no, amount) VALUES ($1, $2)`, string(r.Key), amount)
			return err
		})
	}
	_ = apply
}

// Each event of a product carries its whole state and a version that grows.
func ExampleWatermark() {
	newest := inbox.NewWatermark(outbox.Postgres, "search", inbox.WatermarkOptions{VersionPath: "version"})
	apply := func(ctx context.Context, tx *sql.Tx, r inbox.Record) (fresh bool, err error) {
		return newest.Apply(ctx, tx, r, func(ctx context.Context) error {
			_, err := tx.ExecContext(ctx, `INSERT INTO documents (sku, body) VALUES ($1, $2)
				ON CONFLICT (sku) DO UPDATE SET body = excluded.body`, string(r.Key), string(r.Value))
			return err
		})
	}
	_ = apply
}

// Several events share a transaction.
func ExampleInbox_Take() {
	box := inbox.New(outbox.Postgres, "inventory", inbox.Options{})
	apply := func(ctx context.Context, tx *sql.Tx, batch []inbox.Record) error {
		fresh, err := box.Take(ctx, tx, batch)
		if err != nil {
			return err
		}
		for i, r := range batch {
			if !fresh[i] {
				continue
			}
			if err := reserve(ctx, tx, string(r.Key)); err != nil {
				return err // and roll back: the notes of all go with it
			}
		}
		return nil
	}
	_ = apply
}

// Notes go when no record can come again.
func ExampleInbox_Prune() {
	box := inbox.New(outbox.Postgres, "inventory", inbox.Options{})
	nightly := func(ctx context.Context, db *sql.DB) error {
		_, err := box.Prune(ctx, db, inbox.PruneOptions{
			OlderThan: 9 * 24 * time.Hour, TopicRetention: 7 * 24 * time.Hour, LongestReplay: 24 * time.Hour,
		})
		return err
	}
	_ = nightly
}

func ExampleIDSource_ID() {
	r := inbox.Record{Topic: "orders", Partition: 3, Offset: 71, Value: []byte(`{"meta": {"id": 12345678901234567890}}`)}
	fmt.Println(inbox.IDSource{Path: "meta.id"}.ID(r))
	fmt.Println(inbox.IDSource{Missing: inbox.IDFromPosition}.ID(r))
	fmt.Println(inbox.IDSource{}.ID(r))
	// Output:
	// 12345678901234567890 <nil>
	// orders:3:71 <nil>
	//  record has no event id: the record at orders/3 offset 71 has none in the headers event_id, id, ce_id or eventId of the JSON value
}

func ExampleCheckRetention() {
	const day = 24 * time.Hour
	fmt.Println(inbox.CheckRetention(7*day, 7*day, day))
	// Output:
	// inbox rows that are 168h0m0s old are still needed: topic retention is 168h0m0s and replays add 24h0m0s; keep rows for 192h0m0s
}
