package main

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/outbox"
)

// reader is a way to apply a topic's events to a database, each once. It works until the meter is full.
type reader func(ctx context.Context, p *points, m *meter) error

// points is a service that keeps a balance for each user: a database, and a topic of orders that earn points.
type points struct {
	*bed
	s     settings
	topic string
	add   string // the handler's statement: points, user
	ids   inbox.IDSource
}

// order is an event's payload as far as the service looks at it.
type order struct {
	EventID string `json:"eventId"`
	UserID  int    `json:"userId"`
	Points  int    `json:"points"`
}

// inboxBeside measures events a second from the first event applied to the last, each contender on a fresh database
// and in a fresh group, over the same topic.
func inboxBeside(ctx context.Context, s settings) error {
	topic, remove, err := newTopic(ctx, s.kafka, "points")
	if err != nil {
		return err
	}
	defer remove()
	if err := writeOrders(ctx, s, topic); err != nil {
		return err
	}
	one := max(1, s.events/10) // one event a transaction is about so much slower
	cs := []*contender{
		readerOf(baseline, topic, s.article, articleReader),
		readerOf("raw, one", topic, one, rawReader(1)),
		readerOf("raw, batches", topic, s.events, rawReader(s.batch)),
	}
	for _, way := range []struct {
		name   string
		events int
		read   reader
	}{
		{"one", one, productReader(1)},
		{"one, statements", 2 * one, statementReader(1)},
		{"batches", s.events, productReader(s.batch)},
		{"batches, statements", s.events, statementReader(s.batch)},
		{"batches, whole", s.events, wholeReader(s.batch)},
	} {
		cs = append(cs, readerOf(way.name, topic, way.events, way.read), readerOf(way.name+", no inbox", topic, way.events, noInbox(way.read)))
	}
	if s.only != "" {
		cs = slices.DeleteFunc(cs, func(c *contender) bool { return c.name != s.only })
	}
	if err := race(ctx, s, cs); err != nil {
		return err
	}
	fmt.Printf("\n%-30s %10s %16s %8s %16s\n", "", "events/s", "x row-at-a-time", "of raw", "inbox costs x")
	for _, c := range cs {
		way, _, _ := strings.Cut(strings.TrimPrefix(c.name, "raw, "), ",")
		cost := ""
		if free := named(cs, c.name+", no inbox"); free != nil {
			cost = free.times("%.2f", cs, c.name)
		}
		fmt.Printf("%-30s %10.0f %16s %8s %16s\n", c.name, median(c.rates), c.times("%.1f", cs, baseline), c.times("%.2f", cs, "raw, "+way), cost)
	}
	return nil
}

// readerOf is a contender that applies the first n events of a topic, or a few more: what is under way ends.
func readerOf(name, topic string, n int, read reader) *contender {
	n = max(n, 2)
	return &contender{name: name, rate: func(ctx context.Context, s settings) (float64, error) {
		p, err := newPoints(ctx, s, topic)
		if err != nil {
			return 0, err
		}
		defer p.close()
		m := newMeter(n)
		if err := read(ctx, p, m); err != nil {
			return 0, err
		}
		if err := p.verify(ctx, m); err != nil {
			return 0, err
		}
		return m.rate(), nil
	}}
}

func newPoints(ctx context.Context, s settings, topic string) (*points, error) {
	b, err := newBed(ctx, s)
	if err != nil {
		return nil, err
	}
	p := &points{bed: b, s: s, topic: topic, add: b.bind("UPDATE points SET balance = balance + $1 WHERE user_id = $2")}
	// One for each handler, and some for what else is asked; the pool must keep them.
	b.db.SetMaxOpenConns(s.handlers + 4)
	b.db.SetMaxIdleConns(s.handlers + 4)
	b.atClose(func(ctx context.Context) { removeGroup(ctx, s.kafka, p.group()) })
	users := "SELECT g, 0 FROM generate_series(1, $1::int) g"
	if b.dialect != outbox.Postgres {
		users = "SELECT a.n + 1000 * b.n + 1, 0 FROM (%s) a, (%s) b WHERE a.n + 1000 * b.n < ?"
		thousand := "WITH RECURSIVE g (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM g WHERE n < 999) SELECT n FROM g"
		users = fmt.Sprintf(users, thousand, thousand)
	}
	if _, err := b.db.ExecContext(ctx, "CREATE TABLE points (user_id INT PRIMARY KEY, balance BIGINT NOT NULL)"); err != nil {
		b.close()
		return nil, err
	}
	if _, err := b.db.ExecContext(ctx, "INSERT INTO points "+users, s.keys); err != nil {
		b.close()
		return nil, fmt.Errorf("make users: %w", err)
	}
	return p, nil
}

// group is the consumer group: one of its own for each database.
func (p *points) group() string { return p.name }

// earn is the handler: what it does of the service's own.
func (p *points) earn(ctx context.Context, tx execer, payload []byte) error {
	var o order
	if err := json.Unmarshal(payload, &o); err != nil {
		return err
	}
	_, err := tx.ExecContext(ctx, p.add, o.Points, o.UserID)
	return err
}

// verify compares the balances with what was counted. Each event earns one point.
func (p *points) verify(ctx context.Context, m *meter) error {
	var sum int
	if err := p.db.QueryRowContext(ctx, "SELECT sum(balance) FROM points").Scan(&sum); err != nil {
		return err
	}
	if sum != m.applied() || sum < m.n {
		return fmt.Errorf("%d points earned by %d events applied of %d", sum, m.applied(), m.n)
	}
	return nil
}

// writeOrders fills a topic.
func writeOrders(ctx context.Context, s settings, topic string) error {
	cl, err := producer(s.kafka)
	if err != nil {
		return err
	}
	defer cl.Close()
	const chunk = 20_000
	for from := 0; from < s.events; from += chunk {
		records := make([]*kgo.Record, 0, chunk)
		for i := from; i < min(from+chunk, s.events); i++ {
			r, err := orderRecord(s, topic, i)
			if err != nil {
				return err
			}
			records = append(records, r)
		}
		if err := cl.ProduceSync(ctx, records...).FirstErr(); err != nil {
			return fmt.Errorf("write orders: %w", err)
		}
	}
	return nil
}

func orderRecord(s settings, topic string, i int) (*kgo.Record, error) {
	o := order{EventID: outbox.NewID(), UserID: i%s.keys + 1, Points: 1}
	r := &kgo.Record{Topic: topic, Key: []byte("USER-" + strconv.Itoa(o.UserID)), Headers: []kgo.RecordHeader{
		{Key: "event_type", Value: []byte("OrderCreated")}, {Key: "aggregate_type", Value: []byte("Order")},
		{Key: "event_id", Value: []byte(o.EventID)}}}
	body, err := json.Marshal(struct {
		order
		Note string `json:"note"`
	}{o, strings.Repeat("x", max(s.size-60, 0))})
	r.Value = body
	return r, err
}

// meter counts applied events and takes the time from the first to the nth.
type meter struct {
	n           int
	count       atomic.Int64
	first, last time.Time
	full        chan struct{} // closed at the nth
}

func newMeter(n int) *meter { return &meter{n: n, full: make(chan struct{})} }

// note is called for each event, after the commit.
func (m *meter) note() {
	switch m.count.Add(1) {
	case 1:
		m.first = time.Now()
	case int64(m.n):
		m.last = time.Now()
		close(m.full)
	}
}

func (m *meter) applied() int { return int(m.count.Load()) }

func (m *meter) rate() float64 { return float64(m.n-1) / m.last.Sub(m.first).Seconds() }

// until returns a context that ends when the meter is full.
func (m *meter) until(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		select {
		case <-m.full:
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}
