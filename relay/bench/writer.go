package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/outbox/outboxpgx"
)

// shop is a business with two tables beside an outbox. Its transactions are always of two statements.
type shop struct {
	*bed
	conn   *pgx.Conn // nil but on PostgreSQL
	writer *outbox.Writer
	native *outboxpgx.Writer
	order  string // the two statements
	count  string
	idle   string // does nothing
	hand   string // the INSERT that the writer makes, written by hand
	body   []byte
	n      int
}

// sale is one way to make the transaction.
type sale struct {
	name string
	kind saleKind
	run  func(ctx context.Context) error
}

type saleKind int

const (
	byLibrary saleKind = iota // compared with the last base, and with the last INSERT by hand after it
	base                      // it writes no event
	byHand
	idling // a statement that does nothing: what a round trip costs
)

// writerCost compares a business transaction of two statements with the same one that also writes an
// event. All ways take turns, transaction by transaction, so that drift of the machine falls on all.
func writerCost(ctx context.Context, s settings) error {
	shop, err := newShop(ctx, s)
	if err != nil {
		return err
	}
	defer shop.close()
	sales := shop.sqlSales()
	if shop.conn != nil {
		sales = append(sales, shop.pgxSales()...)
	}
	const rounds, each = 40, 50
	times := make([][]float64, len(sales)) // µs a transaction, of each round
	for round := range rounds + 1 {
		sum := make([]float64, len(sales))
		for range each {
			for i := range sales {
				shop.n++
				began := time.Now()
				if err := sales[i].run(ctx); err != nil {
					return fmt.Errorf("%s: %w", sales[i].name, err)
				}
				sum[i] += time.Since(began).Seconds() * 1e6
			}
		}
		if round == 0 {
			continue // warm-up
		}
		for i := range sales {
			times[i] = append(times[i], sum[i]/each)
		}
	}
	fmt.Printf("%-56s %8s %9s %18s\n", fmt.Sprintf("medians of %d rounds of %d", rounds, each), "µs", "added", "µs beside by hand")
	printSales(sales, times)
	return nil
}

// printSales compares round by round, since rounds differ more than ways do.
func printSales(sales []sale, times [][]float64) {
	start, hand := 0, -1
	for i, s := range sales {
		if s.kind == base {
			start, hand = i, -1
			fmt.Printf("%-56s %8.0f\n", s.name, median(times[i]))
			continue
		}
		fmt.Printf("  + %-52s %8.0f %+8.1f%%", s.name, median(times[i]), 100*(median(pairs(times[i], times[start], quotient))-1))
		switch {
		case s.kind == byHand:
			hand = i
		case s.kind == byLibrary && hand >= 0:
			fmt.Printf(" %+18.0f", median(pairs(times[i], times[hand], difference)))
		}
		fmt.Println()
	}
}

// pairs combines what was measured in the same round.
func pairs(a, b []float64, with func(a, b float64) float64) []float64 {
	out := make([]float64, len(a))
	for i := range a {
		out[i] = with(a[i], b[i])
	}
	return out
}

func quotient(a, b float64) float64   { return a / b }
func difference(a, b float64) float64 { return a - b }

func newShop(ctx context.Context, s settings) (*shop, error) {
	b, err := newBed(ctx, s)
	if err != nil {
		return nil, err
	}
	b.db.SetMaxOpenConns(1)
	for _, q := range []string{
		"CREATE TABLE orders (order_no VARCHAR(64) PRIMARY KEY, user_id BIGINT, amount NUMERIC(12,2), status VARCHAR(32))",
		"CREATE TABLE accounts (id INT PRIMARY KEY, orders BIGINT)",
		"INSERT INTO accounts VALUES (1, 0)",
	} {
		if _, err := b.db.ExecContext(ctx, q); err != nil {
			b.close()
			return nil, err
		}
	}
	shop := &shop{
		bed: b, writer: outbox.New(b.dialect, outbox.Options{}), native: outboxpgx.New(outbox.Options{}),
		order: b.bind("INSERT INTO orders VALUES ($1, 1, 9.90, 'CREATED')"),
		count: b.bind("UPDATE accounts SET orders = orders + 1 WHERE id = $1"),
		idle:  b.bind("SELECT $1 + 1"),
		hand: b.bind("INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, topic, message_key, payload, headers) " +
			"VALUES ($1, $2, $3, $4, $5, $6, $7, $8)"),
		body: []byte(`{"note":"` + strings.Repeat("x", max(s.size-11, 0)) + `"}`),
	}
	if b.dialect == outbox.Postgres {
		if shop.conn, err = pgx.Connect(ctx, b.url); err != nil {
			b.close()
			return nil, err
		}
	}
	return shop, nil
}

func (s *shop) close() {
	if s.conn != nil {
		_ = s.conn.Close(context.Background())
	}
	s.bed.close()
}

func (s *shop) no() string { return fmt.Sprintf("ORD-%d", s.n) }

func (s *shop) event() outbox.Event {
	return outbox.Event{AggregateType: "Order", AggregateID: s.no(), Type: "OrderCreated", Payload: s.body}
}

// values are the arguments of the INSERT written by hand.
func (s *shop) values() []any {
	return []any{outbox.NewID(), "Order", s.no(), "OrderCreated", nil, nil, s.body, nil}
}
