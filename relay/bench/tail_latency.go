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

// latencyRow is a contender at a rate.
type latencyRow struct {
	name string
	rate int
}

// latencyFigures are the p50 and p99 in milliseconds, and the cores of the relay, the brokers and the database.
type latencyFigures [5]float64

// tailLatency runs each contender at each of -rates, in -rounds of alternating order.
func tailLatency(ctx context.Context, s settings) error {
	rates, err := parseRates(s.rates)
	if err != nil {
		return err
	}
	names := []string{"debezium", "leave", "mark", "poll"}
	if s.cluster {
		names = []string{"mark-at-least-once", "debezium", "leave", "mark", "poll", debeziumExactlyOnce}
	}
	if names, err = selectTailers(ctx, s, names...); err != nil {
		return err
	}
	fmt.Printf("%-26s %6s %8s %8s   cores: relay brokers database\n", "", "tx/s", "p50 ms", "p99 ms")
	results := map[latencyRow][]latencyFigures{}
	var rows []latencyRow
	for range max(s.rounds, 1) {
		s.only = strings.Join(names, ",")
		err := eachTailer(ctx, s, nil, func(b *tailBed, name string, pid int) error {
			for _, s.rate = range rates {
				l, u, err := b.steadyTraffic(ctx, s, pid)
				if err != nil {
					return err
				}
				row := latencyRow{name, s.rate}
				if results[row] == nil {
					rows = append(rows, row)
				}
				figures := latencyFigures{l.p50.Seconds() * 1000, l.p99.Seconds() * 1000, u.cores(u.relay), u.cores(u.broker), u.cores(u.database)}
				results[row] = append(results[row], figures)
				row.print(figures, "")
			}
			return nil
		})
		if err != nil {
			return err
		}
		slices.Reverse(names)
	}
	printLatencies(rows, results)
	return nil
}

func parseRates(list string) (rates []int, err error) {
	for text := range strings.SplitSeq(list, ",") {
		rate, err := strconv.Atoi(strings.TrimSpace(text))
		if err != nil || rate < 1 {
			return nil, fmt.Errorf("-rates: %q is not a positive integer", text)
		}
		rates = append(rates, rate)
	}
	return rates, nil
}

func printLatencies(rows []latencyRow, results map[latencyRow][]latencyFigures) {
	fmt.Println("\nmedians")
	for _, row := range rows {
		row.print(medianFigures(results[row]), "")
	}
	fmt.Println("\nmedians of each round's ratios")
	for _, row := range rows {
		for _, other := range []string{row.name + before, debeziumExactlyOnce, "debezium"} {
			peer := results[latencyRow{other, row.rate}]
			if peer == nil || relaySettings(row.name) == nil || strings.HasSuffix(row.name, before) {
				continue
			}
			ratios := slices.Clone(results[row])
			for round := range ratios {
				for column, figure := range peer[round] {
					ratios[round][column] /= figure
				}
			}
			row.print(medianFigures(ratios), "  x "+other)
		}
	}
}

func medianFigures(rounds []latencyFigures) (medians latencyFigures) {
	for column := range medians {
		var values []float64
		for _, figures := range rounds {
			values = append(values, figures[column])
		}
		medians[column] = median(values)
	}
	return medians
}

func (r latencyRow) print(f latencyFigures, note string) {
	fmt.Printf("%-26s %6d %8.2f %8.2f %14.3f %7.3f %8.3f%s\n", r.name, r.rate, f[0], f[1], f[2], f[3], f[4], note)
}

// steadyTraffic writes at -rate for -seconds, and returns the latency and the cost after the leadIn. All rates share one
// topic, because every partition makes replication dearer.
func (b *tailBed) steadyTraffic(ctx context.Context, s settings, pid int) (spread, usage, error) {
	if time.Duration(s.seconds)*time.Second <= leadIn {
		return spread{}, usage{}, fmt.Errorf("-seconds must exceed the first %s, which are left out", leadIn)
	}
	running, stop := context.WithCancel(ctx)
	defer stop()
	p, n := newProbe(), s.rate*s.seconds
	from := make(chan usage, 1)
	defer time.AfterFunc(leadIn, func() { from <- b.sample(pid, 0) }).Stop()
	var cost usage
	g, running := errgroup.WithContext(running)
	g.Go(func() error { return ignoreCancel(p.consume(running, s.kafka, b.topic)) })
	g.Go(func() error {
		defer stop()
		if err := p.write(running, b.bed, s, b.topic, n); err != nil {
			return err
		}
		cost = b.sample(pid, 0).since(<-from)
		return p.await(running, n, 30*time.Second)
	})
	if err := g.Wait(); err != nil {
		return spread{}, usage{}, err
	}
	return p.spread(), cost, b.verifyAndTruncate(ctx, n)
}
