package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/config"
)

var errPostgresOnly = errors.New("this benchmark needs a postgres:// database")

// pruneSpeed compares postrider prune, including its startup, with the loop that an operator would write.
func pruneSpeed(ctx context.Context, s settings) error {
	var raw, ours []float64
	for range s.rounds {
		loop, err := timePrune(ctx, s, s.events, func(b *bed) error { return rawPrune(ctx, b) })
		if err != nil {
			return err
		}
		command, err := timePrune(ctx, s, s.events, func(b *bed) error { _, err := runPrune(ctx, b); return err })
		if err != nil {
			return err
		}
		raw, ours = append(raw, loop), append(ours, command)
	}
	fmt.Printf("raw DELETE loop  %9.0f rows/s\npostrider prune  %9.0f rows/s  %.2f of raw\n", median(raw), median(ours), median(ours)/median(raw))
	return nil
}

func pruneMemory(ctx context.Context, s settings) error {
	for _, n := range []int{s.kept / 10, s.kept} {
		var peak float64
		rate, err := timePrune(ctx, s, n, func(b *bed) (err error) { peak, err = runPrune(ctx, b); return err })
		if err != nil {
			return err
		}
		fmt.Printf("%10d rows  %6.1f MiB  %9.0f rows/s\n", n, peak, rate)
	}
	return nil
}

// timePrune returns the rows per second at which prune empties a table of n expired rows.
func timePrune(ctx context.Context, s settings, n int, prune func(*bed) error) (float64, error) {
	if !strings.HasPrefix(s.database, "postgres") {
		return 0, errPostgresOnly
	}
	if _, err := buildProgram(ctx); err != nil {
		return 0, err
	}
	b, err := newBed(ctx, s)
	if err != nil {
		return 0, err
	}
	defer b.close()
	if err := b.fillSent(ctx, n, s.size, s.keys, "orders"); err != nil {
		return 0, err
	}
	time.Sleep(time.Second) // the retention
	began := time.Now()
	if err := prune(b); err != nil {
		return 0, err
	}
	rate := float64(n) / time.Since(began).Seconds()
	left, err := b.sent(ctx)
	if left > 0 {
		err = fmt.Errorf("%d rows were not deleted", left)
	}
	return rate, err
}

func rawPrune(ctx context.Context, b *bed) error {
	batch := config.Default().Retention.Batch
	for after := 0; ; after += batch {
		result, err := b.db.ExecContext(ctx, `DELETE FROM outbox_events
			WHERE id > $1 AND id <= $2 AND status = 'SENT' AND sent_at < now() - interval '1 second'`, after, after+batch)
		if err != nil {
			return err
		}
		if n, err := result.RowsAffected(); err != nil || n == 0 {
			return err
		}
	}
}

// runPrune runs the command and returns its peak memory in MiB.
func runPrune(ctx context.Context, b *bed) (peak float64, err error) {
	bin, err := buildProgram(ctx)
	if err != nil {
		return 0, err
	}
	c := child{cmd: exec.CommandContext(ctx, bin, "prune", "--yes", "--set", "retention.sent=1s"), exited: make(chan error, 1)}
	var stderr strings.Builder
	c.cmd.Env, c.cmd.Stderr = append(os.Environ(), "POSTRIDER_DATABASE_URL="+b.url), &stderr
	if err := c.cmd.Start(); err != nil {
		return 0, err
	}
	go func() { c.exited <- c.cmd.Wait() }()
	for {
		select {
		case err := <-c.exited:
			if err != nil {
				return 0, fmt.Errorf("%w: %s", err, &stderr)
			}
			return peak, nil
		case <-time.After(20 * time.Millisecond):
			peak = max(peak, c.peak())
		}
	}
}

// pruneLoad shows the table's size and the writers' latency at a steady rate, without and with retention.
func pruneLoad(ctx context.Context, s settings) error {
	if !strings.HasPrefix(s.database, "postgres") {
		return errPostgresOnly
	}
	var p99 [2][]float64
	for range s.rounds {
		for i, keep := range []string{"0s", "10s"} {
			fmt.Printf("retention.sent %-3s MiB:", keep)
			ms, err := writeWithRetention(ctx, s, keep)
			if err != nil {
				return err
			}
			p99[i] = append(p99[i], ms)
		}
	}
	fmt.Printf("writer p99 with retention: %.2f times that without\n", median(p99[1])/median(p99[0]))
	return nil
}

func writeWithRetention(ctx context.Context, s settings, keep string) (p99 float64, err error) {
	f, err := newFleet(ctx, s)
	if err != nil {
		return 0, err
	}
	defer f.close()
	c, err := startChild(ctx, f.b, s, "relay1", []string{"POSTRIDER_RETENTION_SENT=" + keep})
	if err != nil {
		return 0, err
	}
	f.relays = append(f.relays, c)
	if err := f.settle(ctx); err != nil {
		return 0, err
	}
	w, body := outbox.New(f.b.dialect, outbox.Options{}), []byte(strings.Repeat("x", s.size))
	took, began := make([]time.Duration, s.rate*s.seconds), time.Now()
	var next atomic.Int64
	g, writing := errgroup.WithContext(ctx)
	for range 8 {
		g.Go(func() error {
			for i := int(next.Add(1)) - 1; i < len(took); i = int(next.Add(1)) - 1 {
				time.Sleep(time.Until(began.Add(time.Duration(i) * time.Second / time.Duration(s.rate))))
				start := time.Now()
				err := f.b.commit(writing, w, outbox.Event{AggregateType: "Order", AggregateID: fmt.Sprint("ORD-", i%s.keys), Type: "OrderCreated", Topic: f.topic, Payload: body})
				if took[i] = time.Since(start); err == nil && (i+1)%max(len(took)/10, 1) == 0 {
					var size int64
					err = f.b.db.QueryRowContext(writing, "SELECT pg_total_relation_size('outbox_events')").Scan(&size)
					fmt.Printf(" %4d", size>>20)
				}
				if err != nil {
					return err
				}
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return 0, err
	}
	rate := float64(len(took)) / time.Since(began).Seconds()
	slices.Sort(took)
	p99 = took[len(took)*99/100].Seconds() * 1000
	left, err := f.b.sent(ctx)
	fmt.Printf("; %.0f events/s, p99 %.2f ms, %d sent rows left\n", rate, p99, left)
	return p99, err
}
