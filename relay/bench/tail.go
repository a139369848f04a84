package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// drainRow is a contender on a shape of backlog.
type drainRow struct{ shape, name string }

func (r drainRow) String() string { return strings.TrimSpace(r.shape + " " + r.name) }

// tailDrain measures -rounds drains per contender and shape, in alternating order.
func tailDrain(ctx context.Context, s settings) error {
	shaped, err := s.eachShape()
	if err != nil {
		return err
	}
	names, err := selectTailers(ctx, s, "debezium", "leave", "poll")
	if err != nil {
		return err
	}
	fmt.Printf("%-22s %10s %28s %9s\n", "", "events/s", "µs/event: relay broker database", "peak MiB")
	rates := map[drainRow][]float64{}
	var rows []drainRow
	for range max(s.rounds, 1) {
		for _, s := range shaped {
			for _, group := range byBacklog(names) {
				err := drainBacklog(ctx, s, group, func(name string, u usage) {
					row := drainRow{s.shape.name, name}
					if rates[row] = append(rates[row], u.rate()); len(rates[row]) == 1 {
						rows = append(rows, row)
					}
					fmt.Printf("%-22s %10.0f %15.1f %6.1f %8.1f %9.0f\n", row, u.rate(), u.perEvent(u.relay), u.perEvent(u.broker), u.perEvent(u.database), u.peak)
				})
				if err != nil {
					return err
				}
			}
		}
		slices.Reverse(names)
		slices.Reverse(shaped)
	}
	printDrains(rows, rates)
	return nil
}

// byBacklog groups the contenders. Those that only read the log share a backlog.
func byBacklog(names []string) [][]string {
	groups := [][]string{nil}
	for _, name := range names {
		if sharesBacklog(name) {
			groups[0] = append(groups[0], name)
		} else {
			groups = append(groups, []string{name})
		}
	}
	return groups
}

func printDrains(rows []drainRow, rates map[drainRow][]float64) {
	fmt.Println()
	for _, row := range rows {
		fmt.Printf("%-22s median %.0f events/s", row, median(rates[row]))
		others := []drainRow{{rows[0].shape, row.name}}
		for _, name := range []string{strings.TrimSuffix(row.name, minimal) + before, "debezium", debeziumExactlyOnce} {
			others = append(others, drainRow{row.shape, name})
		}
		for _, other := range others {
			if other != row && relaySettings(row.name) != nil && rates[other] != nil {
				ratios := pairs(rates[row], rates[other], quotient)
				fmt.Printf(", %.2f x %s (%.2f to %.2f)", median(ratios), other, slices.Min(ratios), slices.Max(ratios))
			}
		}
		fmt.Println()
	}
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
	b.backlog = true
	tailers := make([]tailer, len(names))
	for i, name := range names {
		if tailers[i], _, err = b.launch(ctx, name); err != nil {
			return err
		}
		tailers[i].stop()
	}
	if err := b.commitEach(ctx); err != nil {
		return err
	}
	for i, t := range tailers {
		b.untilMarked = relaySettings(names[i]) != nil && !strings.HasPrefix(names[i], "leave")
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
