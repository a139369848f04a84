package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

// tailDrain measures one drain per contender. Those that only read the log share a backlog.
func tailDrain(ctx context.Context, s settings) error {
	names, err := selectTailers(ctx, s, "raw", "debezium", "leave", "mark")
	if err != nil {
		return err
	}
	groups := [][]string{nil}
	for _, name := range names {
		if slices.Contains([]string{"raw", "debezium", "leave"}, name) {
			groups[0] = append(groups[0], name)
		} else {
			groups = append(groups, []string{name})
		}
	}
	fmt.Printf("%-20s %10s %16s %16s\n", "", "events/s", "relay µs/event", "broker µs/event")
	results := map[string]usage{}
	for _, group := range groups {
		err := drainBacklog(ctx, s, group, func(name string, u usage) {
			results[name] = u
			fmt.Printf("%-20s %10.0f %16.1f %16.1f\n", name, u.rate(), u.perEvent(u.relay), u.perEvent(u.broker))
		})
		if err != nil {
			return err
		}
	}
	for _, name := range names {
		for _, other := range []string{"debezium", "raw"} {
			if u, o := results[name], results[other]; relayModes[name] != nil && o.events > 0 {
				fmt.Printf("%s / %s: speed %.2f, CPU per event %.2f\n", name, other, u.rate()/o.rate(), u.perEvent(u.relay)/o.perEvent(o.relay))
			}
		}
	}
	return nil
}

// drainBacklog lets each contender store a log position, writes the backlog, and has them publish it in turn.
func drainBacklog(ctx context.Context, s settings, names []string, report func(string, usage)) error {
	if len(names) == 0 {
		return nil
	}
	b, err := newTailBed(ctx, s)
	if err != nil {
		return err
	}
	defer b.close()
	tailers := make([]tailer, len(names))
	for i, name := range names {
		if tailers[i], _, err = b.launch(ctx, name); err != nil {
			return err
		}
		tailers[i].stop()
	}
	if err := b.fill(ctx, s.events, s.size, s.keys, b.topic); err != nil {
		return err
	}
	for i, t := range tailers {
		u, err := b.measure(ctx, func() (int, error) { return t.start(ctx) })
		t.stop()
		if err != nil {
			return fmt.Errorf("%s: %w", names[i], err)
		}
		report(names[i], u)
	}
	return nil
}

// eachTailer calls f with one running contender at a time, each on a database of its own.
func eachTailer(ctx context.Context, s settings, defaults []string, f func(b *tailBed, name string, pid int) error) error {
	names, err := selectTailers(ctx, s, defaults...)
	if err != nil {
		return err
	}
	for _, name := range names {
		b, err := newTailBed(ctx, s)
		if err != nil {
			return err
		}
		_, pid, err := b.launch(ctx, name)
		if err == nil {
			err = f(b, name, pid)
		}
		b.close()
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

func tailLatency(ctx context.Context, s settings) error {
	var rates []int
	for text := range strings.SplitSeq(s.rates, ",") {
		rate, err := strconv.Atoi(strings.TrimSpace(text))
		if err != nil || rate < 1 {
			return fmt.Errorf("-rates: %q is not a positive integer", text)
		}
		rates = append(rates, rate)
	}
	fmt.Printf("%-20s %6s %8s %10s %10s %12s %12s\n", "", "tx/s", "samples", "p50", "p99", "relay cores", "broker cores")
	return eachTailer(ctx, s, []string{"debezium", "leave", "mark"}, func(b *tailBed, name string, pid int) error {
		for _, s.rate = range rates {
			from := b.sample(pid, 0)
			l, err := steadyTraffic(ctx, b.bed, s)
			if err != nil {
				return err
			}
			u := b.sample(pid, 0).since(from)
			fmt.Printf("%-20s %6d %8d %10s %10s %12.3f %12.3f\n", name, s.rate, l.events, l.p50, l.p99,
				u.relay.Seconds()/u.wall.Seconds(), u.broker.Seconds()/u.wall.Seconds())
		}
		return nil
	})
}

func steadyTraffic(ctx context.Context, b *bed, s settings) (spread, error) {
	topic, remove, err := newTopic(ctx, s.kafka, "latency")
	if err != nil {
		return spread{}, err
	}
	b.atClose(func(context.Context) { remove() })
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	p, n := newProbe(), s.rate*s.seconds
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return ignoreCancel(p.consume(ctx, s.kafka, topic)) })
	g.Go(func() error {
		defer stop()
		if err := p.write(ctx, b, s, topic, n); err != nil {
			return err
		}
		return p.await(ctx, n, 30*time.Second)
	})
	err = g.Wait()
	return p.spread(), err
}

func tailMemory(ctx context.Context, s settings) error {
	return eachTailer(ctx, s, []string{"leave", "mark"}, func(b *tailBed, name string, pid int) error {
		tx, err := b.pend(ctx, s.events, s.size, s.keys, b.topic)
		if err != nil {
			return err
		}
		defer func() { _ = tx.Rollback() }()
		if _, err := b.measure(ctx, func() (int, error) { return pid, tx.Commit() }); err != nil {
			return err
		}
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		if err != nil {
			return err
		}
		fmt.Printf("%-20s one transaction of %d events: peak resident memory %.0f MiB\n", name, s.events, peakIn(string(status)))
		return nil
	})
}
