// Package shop is the order service: it takes orders, collects their payments and cancels them. Each change of an
// order and the event that tells of it are one transaction. It refuses to know Kafka, and who reads the events.
package shop

import (
	"context"
	"database/sql"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/postrider/postrider/examples/orders/database"
	"github.com/postrider/postrider/examples/orders/event"
	"github.com/postrider/postrider/outbox"
)

// Service is the name under which the order service has its database.
const Service = "orders"

//go:embed sql
var files embed.FS

// Options is what the shop needs. Database is required.
type Options struct {
	Database *database.Set
	Topic    string       // defaults to event.DefaultTopic
	Limit    event.Amount // the most that a payment may be; defaults to 10000.00
	KeyFile  string       // defaults to the demo key
	Logger   *slog.Logger // defaults to silence
}

// Shop is safe for use by many goroutines, and any number of processes may run one on the same database.
type Shop struct {
	db     *database.DB
	writer *outbox.Writer
	topic  string
	limit  event.Amount
	log    *slog.Logger
	unpaid chan struct{} // an order waits for its payment
}

// Open makes the tables where they are missing.
func Open(ctx context.Context, o Options) (*Shop, error) {
	if o.Topic == "" {
		o.Topic = event.DefaultTopic
	}
	if o.Limit == 0 {
		o.Limit = 10_000_00
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	name := string(o.Database.Dialect())
	if name == string(outbox.MariaDB) {
		name = string(outbox.MySQL)
	}
	tables, err := files.ReadFile("sql/" + name + ".sql")
	if err != nil {
		return nil, err
	}
	db, err := o.Database.Of(ctx, Service, database.Tables(tables))
	if err != nil {
		return nil, err
	}
	transforms, err := event.Transforms(o.KeyFile)
	if err != nil {
		return nil, err
	}
	s := &Shop{
		db: db, writer: outbox.New(db.Dialect, outbox.Options{Transforms: transforms}), topic: o.Topic, limit: o.Limit, log: o.Logger,
		unpaid: make(chan struct{}, 1),
	}
	return s, s.writer.Err()
}

// Place takes an order. With a key that its user gave before it takes none and returns the number of the order that the key
// stands for, replayed; if that was asked for otherwise, ErrKeyReused. An empty key makes each call an order of its own. After
// an error that is neither ErrKeyReused nor a *RequestError the caller does not know whether there is an order, and asks
// again with the same key.
func (s *Shop) Place(ctx context.Context, key string, r Request) (orderNo string, replayed bool, err error) {
	if err := r.check(); err != nil {
		return "", false, err
	}
	if len(key) > maxKey || !utf8.ValidString(key) {
		return "", false, &RequestError{fmt.Sprintf("the Idempotency-Key must be text (UTF-8) of at most %d bytes", maxKey)}
	}
	no, id := "ORD-"+outbox.NewID(), outbox.NewID()
	fresh := false
	err = s.db.In(ctx, func(tx *sql.Tx) error {
		if fresh, err = s.insert(ctx, tx, no, key, &r); err != nil || !fresh {
			return err
		}
		return s.insertItems(ctx, tx, no, r.Items, s.event(id, no, event.OrderCreated, event.Created{
			EventID: id, EventType: event.OrderCreated, OrderNo: no, UserID: r.UserID, Amount: r.Amount, Currency: r.Currency,
			Phone: event.Secret(r.Phone), Items: r.Items, Version: 1, OccurredAt: now(),
		}))
	})
	if err != nil {
		return "", false, fmt.Errorf("place order: %w", err)
	}
	if !fresh {
		no, err := s.earlier(ctx, key, &r)
		return no, true, err
	}
	s.nudge()
	s.log.Info("order placed", "order_no", no, "event_id", id)
	return no, false, nil
}

// insert writes the order, unless its key is taken. The unique index decides, so that of two requests at once one
// waits for the other.
func (s *Shop) insert(ctx context.Context, tx *sql.Tx, no, key string, r *Request) (fresh bool, err error) {
	result, err := tx.ExecContext(ctx, s.sql(`INSERT INTO orders
		(order_no, user_id, amount, currency, status, version, idempotency_key, request_hash) VALUES (?, ?, ?, ?, ?, 1, ?, ?)`+
		ignoreTaken(s.db.Dialect)), no, r.UserID, r.Amount, r.Currency, Created, sql.NullString{String: key, Valid: key != ""}, r.hash())
	if err != nil {
		return false, err
	}
	rows, err := result.RowsAffected()
	return rows > 0, err
}

// insertItems writes the event along with the items: on PostgreSQL it costs no round trip of its own.
func (s *Shop) insertItems(ctx context.Context, tx *sql.Tx, no string, items []event.Item, told outbox.Event) error {
	values := strings.TrimSuffix(strings.Repeat("(?, ?, ?), ", len(items)), ", ")
	var args []any
	for _, item := range items {
		args = append(args, no, item.SKU, item.Quantity)
	}
	_, err := s.writer.Exec(ctx, tx, []outbox.Event{told}, s.sql(`INSERT INTO order_items (order_no, sku, quantity) VALUES `+values), args...)
	return err
}

// ignoreTaken makes an insert with a taken key one of no rows. The driver of MySQL counts so unless it is told clientFoundRows.
func ignoreTaken(d outbox.Dialect) string {
	if d == outbox.MySQL || d == outbox.MariaDB {
		return ` ON DUPLICATE KEY UPDATE order_no = order_no`
	}
	return ` ON CONFLICT (user_id, idempotency_key) DO NOTHING`
}

// earlier finds the order that a key stands for.
func (s *Shop) earlier(ctx context.Context, key string, r *Request) (no string, err error) {
	var hash string
	err = s.db.QueryRowContext(ctx, s.sql(`SELECT order_no, request_hash FROM orders WHERE user_id = ? AND idempotency_key = ?`), r.UserID, key).
		Scan(&no, &hash)
	if err != nil {
		return "", fmt.Errorf("find the order of an idempotency key: %w", err)
	}
	if hash != r.hash() {
		return "", ErrKeyReused
	}
	return no, nil
}

// Order returns an order, ErrNotFound when there is none.
func (s *Shop) Order(ctx context.Context, no string) (*Order, error) {
	o := &Order{OrderNo: no}
	err := s.db.QueryRowContext(ctx, s.sql(`SELECT user_id, amount, currency, status, version FROM orders WHERE order_no = ?`), no).
		Scan(&o.UserID, &o.Amount, &o.Currency, &o.Status, &o.Version)
	if errors.Is(err, sql.ErrNoRows) {
		return nil, ErrNotFound
	}
	if err != nil {
		return nil, fmt.Errorf("read order: %w", err)
	}
	rows, err := s.db.QueryContext(ctx, s.sql(`SELECT sku, quantity FROM order_items WHERE order_no = ? ORDER BY sku`), no)
	if err != nil {
		return nil, fmt.Errorf("read items of order: %w", err)
	}
	defer rows.Close()
	for rows.Next() {
		var item event.Item
		if err := rows.Scan(&item.SKU, &item.Quantity); err != nil {
			return nil, fmt.Errorf("read items of order: %w", err)
		}
		o.Items = append(o.Items, item)
	}
	return o, rows.Err()
}

// Count returns how many orders there are, whatever became of them.
func (s *Shop) Count(ctx context.Context) (n int, err error) {
	err = s.db.QueryRowContext(ctx, `SELECT COUNT(*) FROM orders`).Scan(&n)
	return n, err
}

// Cancel ends an order. One that is cancelled already stays so. ErrNotFound, or ErrTooLate when its payment failed.
func (s *Shop) Cancel(ctx context.Context, no string) error {
	for {
		o, err := s.Order(ctx, no)
		switch {
		case err != nil:
			return err
		case o.Status == Cancelled:
			return nil
		case o.Status == PaymentFailed:
			return ErrTooLate
		}
		if changed, err := s.change(ctx, step{o, Cancelled, event.OrderCancelled}); err != nil || changed > 0 {
			return err
		}
		// Its payment came in between: look again. It can do so once.
	}
}

// step is where an order goes, and the event that tells of it.
type step struct {
	order             *Order
	status, eventType string
}

// change moves orders on from the versions that were read, in one transaction, and returns how many were still at those.
func (s *Shop) change(ctx context.Context, steps ...step) (changed int, err error) {
	var told []outbox.Event
	err = s.db.In(ctx, func(tx *sql.Tx) error {
		for _, to := range steps {
			o := to.order
			result, err := tx.ExecContext(ctx, s.sql(`UPDATE orders SET status = ?, version = version + 1 WHERE order_no = ? AND version = ?`),
				to.status, o.OrderNo, o.Version)
			if err != nil {
				return fmt.Errorf("%s: %w", o.OrderNo, err)
			}
			rows, err := result.RowsAffected()
			if err != nil {
				return err
			}
			if rows == 0 {
				continue
			}
			id := outbox.NewID()
			told = append(told, s.event(id, o.OrderNo, to.eventType, event.Changed{
				EventID: id, EventType: to.eventType, OrderNo: o.OrderNo, UserID: o.UserID, Version: o.Version + 1, OccurredAt: now(),
			}))
		}
		return s.writer.Write(ctx, tx, told...)
	})
	if err != nil {
		return 0, fmt.Errorf("change orders: %w", err)
	}
	for i := range told {
		s.log.Info("order changed", "order_no", told[i].AggregateID, "event_type", told[i].Type, "event_id", told[i].ID)
	}
	return len(told), nil
}

func (s *Shop) event(id, no, eventType string, payload any) outbox.Event {
	text, _ := json.Marshal(payload) // of numbers and text
	return outbox.Event{
		ID: id, AggregateType: event.AggregateType, AggregateID: no, Type: eventType, Topic: s.topic, Payload: text,
		Headers: map[string]string{"source": "order-service"},
	}
}

func (s *Shop) sql(query string) string { return database.Rebind(s.db.Dialect, query) }

func now() string { return time.Now().UTC().Format(time.RFC3339Nano) }
