package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/postrider/postrider/outbox"
)

const (
	reminderDelay = 3 * time.Second
	// reminderSettles is how long after its reminder a key should be as fast as before.
	reminderSettles = 5 * time.Second
	otherKeysRate   = 20
)

// tailReminder writes to one key at -rate, and schedules a reminder for it after -seconds. Other keys get a few events too,
// to show what that costs them.
func tailReminder(ctx context.Context, s settings) error {
	fmt.Printf("%-14s %-11s p50 / p99 in ms: before, around the reminder, and from %s after it\n", "", "", reminderSettles)
	for range max(s.rounds, 1) {
		if err := eachTailer(ctx, s, []string{"leave"}, func(b *tailBed, name string, _ int) error { return b.remindBusyKey(ctx, name) }); err != nil {
			return err
		}
	}
	return nil
}

func (b *tailBed) remindBusyKey(ctx context.Context, name string) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	p, busy, others := newProbe(), b.s, b.s
	busy.keys, others.rate = 1, otherKeysRate
	seconds := 2*b.s.seconds + int((reminderDelay + reminderSettles).Seconds())
	began, phase := time.Now(), time.Duration(b.s.seconds)*time.Second
	reminder := outbox.Event{ID: outbox.NewID(), AggregateType: "Order", AggregateID: orderKey(0, 1), Type: "Reminder", Topic: b.topic,
		NotBefore: began.Add(phase + reminderDelay)}
	var reader, writers errgroup.Group
	reader.Go(func() error { return ignoreCancel(p.consume(ctx, b.s.kafka, b.topic)) })
	for _, s := range []settings{busy, others} {
		writers.Go(func() error { return p.write(ctx, b.bed, s, b.topic, s.rate*seconds) })
	}
	writers.Go(func() error {
		time.Sleep(phase)
		return b.commit(ctx, outbox.New(b.dialect, outbox.Options{}), reminder)
	})
	if err := writers.Wait(); err != nil {
		return err
	}
	if err := p.await(ctx, (busy.rate+others.rate)*seconds+1, 30*time.Second); err != nil {
		return err
	}
	stop()
	if err := reader.Wait(); err != nil {
		return err
	}
	limits := []time.Time{began.Add(leadIn), began.Add(phase), p.events[reminder.ID].read.Add(reminderSettles), time.Now()}
	for _, keys := range []string{"its key", "other keys"} {
		fmt.Printf("%-14s %-11s", name, keys)
		var medians []float64
		for i := range len(limits) - 1 {
			var ms []float64
			for _, e := range p.events {
				if (e.key == reminder.AggregateID) == (keys == "its key") && e.committed.After(limits[i]) && e.committed.Before(limits[i+1]) {
					ms = append(ms, e.read.Sub(e.committed).Seconds()*1000)
				}
			}
			if slices.Sort(ms); len(ms) == 0 {
				return fmt.Errorf("a phase had no events; raise -seconds above %d", b.s.seconds)
			}
			medians = append(medians, ms[len(ms)/2])
			fmt.Printf(" %6.0f / %-5.0f", ms[len(ms)/2], ms[len(ms)*99/100])
		}
		fmt.Printf(" p50 %.2f x before\n", medians[2]/medians[0])
	}
	return nil
}
