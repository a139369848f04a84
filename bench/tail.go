package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

// tailDrain measures -rounds drains per contender, in alternating order. Those that only read the log share a backlog.
func tailDrain(ctx context.Context, s settings) error {
	names, err := selectTailers(ctx, s, "debezium", "leave", "poll")
	if err != nil {
		return err
	}
	fmt.Printf("%-14s %10s %28s %9s\n", "", "events/s", "µs/event: relay broker database", "peak MiB")
	rates := map[string][]float64{}
	order := slices.Clone(names)
	for range max(s.rounds, 1) {
		groups := [][]string{nil}
		for _, name := range order {
			if sharesBacklog(name) {
				groups[0] = append(groups[0], name)
			} else {
				groups = append(groups, []string{name})
			}
		}
		for _, group := range groups {
			err := drainBacklog(ctx, s, group, func(name string, u usage) {
				rates[name] = append(rates[name], u.rate())
				fmt.Printf("%-14s %10.0f %15.1f %6.1f %8.1f %9.0f\n", name, u.rate(), u.perEvent(u.relay), u.perEvent(u.broker), u.perEvent(u.database), u.peak)
			})
			if err != nil {
				return err
			}
		}
		slices.Reverse(order)
	}
	fmt.Println()
	for _, name := range names {
		fmt.Printf("%-14s median %.0f events/s", name, median(rates[name]))
		for _, other := range []string{name + before, "debezium", "raw", streamOnly} {
			if relayModes[name] != nil && rates[other] != nil {
				ratios := pairs(rates[name], rates[other], quotient)
				fmt.Printf(", %.2f x %s (%.2f to %.2f)", median(ratios), other, slices.Min(ratios), slices.Max(ratios))
			}
		}
		fmt.Println()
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
	stream := slices.Contains(names, streamOnly)
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == streamOnly })
	tailers := make([]tailer, len(names))
	for i, name := range names {
		if tailers[i], _, err = b.launch(ctx, name); err != nil {
			return err
		}
		tailers[i].stop()
	}
	if stream {
		if err := b.createStream(ctx); err != nil {
			return err
		}
	}
	if s.bulk {
		err = b.fill(ctx, s.events, s.size, s.keys, b.topic)
	} else {
		err = b.commitEach(ctx)
	}
	if err != nil {
		return err
	}
	if stream {
		u, err := b.timeStream(ctx)
		if err != nil {
			return err
		}
		report(streamOnly, u)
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
	names, err := selectTailers(ctx, s, "debezium", "leave", "mark", "poll")
	if err != nil {
		return err
	}
	fmt.Printf("%-20s %6s %8s %8s   cores: relay broker database\n", "", "tx/s", "p50 ms", "p99 ms")
	results := map[string][][]float64{} // by row of the output, then by column
	var rows []string
	for range max(s.rounds, 1) {
		s.only = strings.Join(names, ",")
		err := eachTailer(ctx, s, nil, func(b *tailBed, name string, pid int) error {
			for _, s.rate = range rates {
				from := b.sample(pid, 0)
				l, err := steadyTraffic(ctx, b.bed, s)
				if err != nil {
					return err
				}
				u, row := b.sample(pid, 0).since(from), fmt.Sprintf("%-20s %6d", name, s.rate)
				figures := []float64{l.p50.Seconds() * 1000, l.p99.Seconds() * 1000, u.cores(u.relay), u.cores(u.broker), u.cores(u.database)}
				if results[row] == nil {
					rows, results[row] = append(rows, row), make([][]float64, len(figures))
				}
				for i, f := range figures {
					results[row][i] = append(results[row][i], f)
				}
				printLatency(row, figures)
			}
			return nil
		})
		if err != nil {
			return err
		}
		slices.Reverse(names)
	}
	fmt.Println("\nmedians")
	for _, row := range rows {
		var medians []float64
		for _, column := range results[row] {
			medians = append(medians, median(column))
		}
		printLatency(row, medians)
	}
	fmt.Println("\nmedians of each round's ratio to Debezium")
	for _, row := range rows {
		name, rate, _ := strings.Cut(row, " ")
		if peer := results[fmt.Sprintf("%-20s %6s", "debezium", strings.TrimSpace(rate))]; peer != nil && name != "debezium" {
			fmt.Printf("%s %8.2f %8.2f\n", row, median(pairs(results[row][0], peer[0], quotient)), median(pairs(results[row][1], peer[1], quotient)))
		}
	}
	return nil
}

func printLatency(row string, f []float64) {
	fmt.Printf("%s %8.1f %8.1f %14.3f %6.3f %8.3f\n", row, f[0], f[1], f[2], f[3], f[4])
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
		u, err := b.measure(ctx, func() (int, error) { return pid, tx.Commit() })
		if err != nil {
			return err
		}
		fmt.Printf("%-20s one transaction of %d events: peak resident memory %.0f MiB\n", name, s.events, u.peak)
		return nil
	})
}
