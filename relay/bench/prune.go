package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/internal/config"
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
