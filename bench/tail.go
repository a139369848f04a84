package main

import (
	"context"
	"fmt"
	"slices"
)

// tailDrain measures -rounds drains per contender, in alternating order. Those that only read the log share a backlog.
func tailDrain(ctx context.Context, s settings) error {
	names, err := selectTailers(ctx, s, "debezium", "leave", "poll")
	if err != nil {
		return err
	}
	fmt.Printf("%-22s %10s %28s %9s\n", "", "events/s", "µs/event: relay broker database", "peak MiB")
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
				fmt.Printf("%-22s %10.0f %15.1f %6.1f %8.1f %9.0f\n", name, u.rate(), u.perEvent(u.relay), u.perEvent(u.broker), u.perEvent(u.database), u.peak)
			})
			if err != nil {
				return err
			}
		}
		slices.Reverse(order)
	}
	fmt.Println()
	for _, name := range names {
		fmt.Printf("%-22s median %.0f events/s", name, median(rates[name]))
		for _, other := range []string{name + before, "debezium", debeziumExactlyOnce, "raw", streamOnly} {
			if relaySettings(name) != nil && rates[other] != nil {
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
