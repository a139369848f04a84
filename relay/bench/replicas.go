package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
)

// replicas compares eight relays with one. A service that embeds the relay runs one in every pod.
func replicas(ctx context.Context, s settings) error {
	columns := []string{"backlog: events/s", "database µs/event", "steady: database cores", "p50 ms", "p99 ms"}
	fmt.Printf("relays   %s\n", strings.Join(columns, "   "))
	results := map[int][][]float64{1: make([][]float64, len(columns)), 8: make([][]float64, len(columns))}
	order := []int{1, 8}
	for range max(s.rounds, 1) {
		for _, relays := range order {
			figures, err := measureReplicas(ctx, s, relays)
			if err != nil {
				return fmt.Errorf("%d relays: %w", relays, err)
			}
			fmt.Printf("%6d %19.0f %19.1f %24.3f %8.1f %8.1f\n", relays, figures[0], figures[1], figures[2], figures[3], figures[4])
			for i, f := range figures {
				results[relays][i] = append(results[relays][i], f)
			}
		}
		slices.Reverse(order)
	}
	fmt.Println("\nmedians with 1 and 8 relays, and of each round's ratio")
	for i, column := range columns {
		one, eight := results[1][i], results[8][i]
		fmt.Printf("%-24s %10.3f %10.3f %6.2f\n", column, median(one), median(eight), median(pairs(eight, one, quotient)))
	}
	return nil
}

func measureReplicas(ctx context.Context, s settings, relays int) ([]float64, error) {
	b, children, err := startReplicas(ctx, s, relays)
	if err != nil {
		return nil, err
	}
	defer b.close()
	l, steady, err := b.steadyTraffic(ctx, s, 0)
	if err != nil {
		return nil, err
	}
	backlog, err := b.drainPending(ctx, children[0], func() {})
	return []float64{backlog.rate(), backlog.perEvent(backlog.database), steady.cores(steady.database), l.p50.Seconds() * 1000, l.p99.Seconds() * 1000}, err
}

// startReplicas returns once the relays have formed their group. The first of them is a contender of -only, by default poll.
func startReplicas(ctx context.Context, s settings, relays int) (_ *tailBed, children []*child, err error) {
	names, err := selectTailers(ctx, s, "poll")
	if err != nil {
		return nil, nil, err
	}
	b, err := newTailBed(ctx, s)
	if err != nil {
		return nil, nil, err
	}
	defer func() {
		if err != nil {
			b.close()
		}
	}()
	t, _, err := b.launch(ctx, names[0])
	if err != nil {
		return nil, nil, err
	}
	first, ok := t.(*relayTailer)
	if !ok {
		return nil, nil, fmt.Errorf("-only: %s is not a relay", names[0])
	}
	for children = []*child{first.child}; len(children) < relays; {
		c, err := startBinary(ctx, first.binary, b.bed, s, fmt.Sprint("relay", len(children)+1), first.env, []string{"run"})
		if err != nil {
			return nil, nil, err
		}
		children = append(children, c)
		b.atClose(func(context.Context) { c.kill() })
	}
	return b, children, b.awaitMembers(ctx, relays)
}

func (b *tailBed) awaitMembers(ctx context.Context, n int) error {
	group := b.name + ".postrider"
	for began := time.Now(); time.Since(began) < stallLimit; time.Sleep(200 * time.Millisecond) {
		groups, err := b.admin.DescribeGroups(ctx, group)
		if err != nil {
			return err
		}
		if g := groups[group]; g.State == "Stable" && len(g.Members) == n {
			time.Sleep(2 * time.Second) // A handover takes a second rebalance.
			return nil
		}
	}
	return fmt.Errorf("the group has not got %d members in %s", n, stallLimit)
}

// drainPending commits a backlog to running relays, just after it has called before.
func (b *tailBed) drainPending(ctx context.Context, relay *child, before func()) (usage, error) {
	tx, err := b.pendOrders(ctx)
	if err != nil {
		return usage{}, err
	}
	defer func() { _ = tx.Rollback() }()
	before()
	return b.measure(ctx, func() (int, error) { return relay.cmd.Process.Pid, tx.Commit() })
}
