package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// consoleDrain compares drains with no overview open and with ten.
func consoleDrain(ctx context.Context, s settings) error {
	if s.rounds < 1 {
		return errors.New("-rounds must be at least 1")
	}
	const open = 10
	rates, cpus := map[int][]float64{}, map[int][]float64{}
	order := []int{open, 0}
	for range s.rounds {
		for _, viewers := range order {
			err := withOpsBed(ctx, s, func(b opsBed, ctx context.Context) error {
				rate, cpu, err := b.watchedDrain(ctx, viewers)
				rates[viewers], cpus[viewers] = append(rates[viewers], rate), append(cpus[viewers], cpu)
				return err
			})
			if err != nil {
				return err
			}
		}
		slices.Reverse(order) // so that drift favors neither
	}
	speed := pairs(rates[open], rates[0], quotient)
	fmt.Printf("\n%d overviews / none: speed %.3f (%.3f to %.3f), relay CPU %.3f\n", open,
		median(speed), slices.Min(speed), slices.Max(speed), median(pairs(cpus[open], cpus[0], quotient)))
	return nil
}

// watchedDrain returns events per second, and microseconds of relay CPU per event.
func (b opsBed) watchedDrain(ctx context.Context, viewers int) (rate, cpu float64, err error) {
	c, err := b.startConsole(ctx)
	if err != nil {
		return 0, 0, err
	}
	defer c.stop()
	var refreshes atomic.Int64
	closeOverviews := c.openOverviews(ctx, viewers, &refreshes)
	defer func() { err = errors.Join(err, closeOverviews()) }()
	tx, err := b.pend(ctx, b.s.events, b.s.size, b.s.keys, b.topic)
	if err != nil {
		return 0, 0, err
	}
	if err := tx.Commit(); err != nil {
		return 0, 0, err
	}
	refreshes.Store(0)
	began, cpuBefore := time.Now(), c.cpu()
	total := b.s.events + 1 // with the event of startConsole
	ended, err := b.drained(ctx, total)
	if err != nil {
		return 0, 0, err
	}
	n := float64(b.s.events)
	rate, cpu = n/ended.Sub(began).Seconds(), float64((c.cpu()-cpuBefore).Microseconds())/n
	fmt.Printf("%2d overviews %9.0f events/s %7.1f µs of relay CPU per event %5d refreshes\n", viewers, rate, cpu, refreshes.Load())
	written, err := records(ctx, b.s.kafka, b.topic)
	if err == nil && written != int64(total) {
		err = fmt.Errorf("%d records for %d events", written, total)
	}
	return rate, cpu, err
}

// openOverviews sends the requests of n browser tabs, evenly spread, until stop is called.
func (c *console) openOverviews(ctx context.Context, n int, refreshes *atomic.Int64) (stop func() error) {
	const interval = 2 * time.Second
	var tabs errgroup.Group
	closed := make(chan struct{})
	for i := range n {
		tabs.Go(func() error {
			for pause := interval * time.Duration(i) / time.Duration(n); ; pause = interval {
				select {
				case <-closed:
					return nil
				case <-time.After(pause):
				}
				if _, err := c.get(ctx, "/", fmt.Sprintf(`data-refresh="%g"`, interval.Seconds())); err != nil {
					return err
				}
				refreshes.Add(1)
			}
		})
	}
	return func() error {
		close(closed)
		return tabs.Wait()
	}
}
