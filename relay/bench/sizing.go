package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"golang.org/x/sync/errgroup"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/outbox/outboxpgx"
)

const sizingWriters, sizingSamples = 32, 10

// chain is an order service and its consumer, each with a database of its own.
type chain struct {
	*tailBed
	consumerDB *bed
	committed  []atomic.Int64 // It holds each order's time, in Unix microseconds.
	written    atomic.Int64
	applied    atomic.Int64
	pruned     atomic.Int64 // It counts inbox rows.
	delays     latencyWindow
}

// sizing runs the whole chain at a steady rate, with one order and its event in each durable transaction.
func sizing(ctx context.Context, s settings) error {
	if s.rate < 1 || s.seconds < sizingSamples || !strings.HasPrefix(s.database, "postgres") {
		return fmt.Errorf("needs a postgres:// database, a positive -rate and -seconds of at least %d", sizingSamples)
	}
	s.env = []string{"POSTRIDER_RETENTION_SENT=" + soakRetention}
	return eachTailer(ctx, s, []string{"poll"}, func(b *tailBed, name string, pid int) error {
		consumerDB, err := newBed(ctx, s)
		if err != nil {
			return err
		}
		defer consumerDB.close()
		chain := &chain{tailBed: b, consumerDB: consumerDB, committed: make([]atomic.Int64, s.rate*s.seconds)}
		fmt.Printf("%s, %s\n", name, cmp.Or(s.consumer, fmt.Sprintf("consumer with Batch %d and MaxConcurrency %d", s.batch, s.handlers)))
		return chain.run(ctx, pid)
	})
}

func (s *chain) run(ctx context.Context, relayPID int) error {
	if _, err := s.db.ExecContext(ctx, "CREATE TABLE orders (id bigint PRIMARY KEY, customer text NOT NULL, created_at timestamptz NOT NULL DEFAULT now())"); err != nil {
		return err
	}
	if err := s.prepareConsumer(ctx); err != nil {
		return err
	}
	running, stop := context.WithCancel(ctx)
	defer stop()
	g, running := errgroup.WithContext(running)
	consume, applied := s.consume, "SELECT sum(balance) FROM points"
	if s.s.consumer != "" {
		consume, applied = s.runExample, exampleApplied
	}
	g.Go(func() error { return ignoreCancel(consume(running)) })
	g.Go(func() error { return ignoreCancel(s.pruneInbox(running)) })
	s.awaitExample(running)
	g.Go(func() error { return s.placeOrders(running) })
	g.Go(func() error {
		err := s.report(running, relayPID)
		if err == nil {
			stop()
		}
		return err
	})
	if err := g.Wait(); err != nil {
		return err
	}
	var orders, points, rows int
	err := errors.Join(s.db.QueryRowContext(ctx, "SELECT (SELECT count(*) FROM orders), count(*) FROM outbox_events").Scan(&orders, &rows),
		s.consumerDB.db.QueryRowContext(ctx, applied).Scan(&points))
	if err == nil && points != orders {
		err = fmt.Errorf("%d points for %d orders", points, orders)
	}
	fmt.Printf("orders %d, applied %d, outbox rows left %d, inbox rows pruned %d\n", orders, points, rows, s.pruned.Load())
	return err
}

// placeOrders sends each transaction in one round trip, and catches up after a slow commit.
func (s *chain) placeOrders(ctx context.Context) error {
	config, err := pgxpool.ParseConfig(s.url)
	if err != nil {
		return err
	}
	config.MaxConns = sizingWriters
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return err
	}
	defer pool.Close()
	w, began := outboxpgx.New(outbox.Options{}), time.Now()
	g, ctx := errgroup.WithContext(ctx)
	for first := range sizingWriters {
		g.Go(func() error {
			for n := first; n < len(s.committed); n += sizingWriters {
				time.Sleep(time.Until(began.Add(time.Duration(n) * time.Second / time.Duration(s.s.rate))))
				batch, key := new(pgx.Batch), orderKey(n, s.s.keys)
				batch.Queue("INSERT INTO orders (id, customer) VALUES ($1, $2)", n, key)
				e := outbox.Event{AggregateType: "Order", AggregateID: key, Type: "OrderCreated", Topic: s.topic, Payload: s.payload(n, key),
					Headers: map[string]string{"order": fmt.Sprint(n)}}
				if err := w.Queue(ctx, batch, e); err != nil {
					return err
				}
				if err := pool.SendBatch(ctx, batch).Close(); err != nil {
					return err
				}
				s.committed[n].Store(time.Now().UnixMicro())
				s.written.Add(1)
			}
			return nil
		})
	}
	return g.Wait()
}

// report prints samples until every order is applied.
func (s *chain) report(ctx context.Context, relayPID int) error {
	fmt.Println("minute written/s applied/s  p50 ms  p99 ms  cores: services relay brokers database  outbox MiB")
	every := time.Duration(s.s.seconds) * time.Second / sizingSamples
	began, last, own, written := time.Now(), s.sample(relayPID, 0), cpuOf(os.Getpid()), int64(0)
	var all latencyWindow
	for done := false; !done; {
		for end := time.Now().Add(every); !done && time.Now().Before(end) && ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
			done = min(s.applied.Load(), s.written.Load()) >= int64(len(s.committed))
		}
		var table float64
		if err := s.db.QueryRowContext(ctx, "SELECT pg_total_relation_size('outbox_events')").Scan(&table); err != nil {
			return err
		}
		now, ownNow, writtenNow, ms := s.sample(relayPID, s.applied.Load()), cpuOf(os.Getpid()), s.written.Load(), s.delays.take()
		if u := now.since(last); len(ms) > 0 {
			fmt.Printf("%6.1f %9.0f %9.0f %7.0f %7.0f %16.2f %5.2f %7.2f %8.2f %11.0f\n", time.Since(began).Minutes(), float64(writtenNow-written)/u.wall.Seconds(), u.rate(),
				ms[len(ms)/2], ms[len(ms)*99/100], u.cores(ownNow-own), u.cores(u.relay), u.cores(u.broker), u.cores(u.database), table/(1<<20))
		} else if !done {
			return fmt.Errorf("no event was applied in %s", every)
		}
		last, own, written, all.millis = now, ownNow, writtenNow, append(all.millis, ms...)
	}
	ms := all.take()
	fmt.Printf("%.0f orders/s; from commit to applied: p50 %.0f ms, p99 %.0f ms, at most %.0f ms; relay's peak %.0f MiB\n",
		float64(len(s.committed))/time.Since(began).Seconds(), ms[len(ms)/2], ms[len(ms)*99/100], ms[len(ms)-1], last.peak)
	return nil
}
