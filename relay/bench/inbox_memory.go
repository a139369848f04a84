package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"time"
)

// inboxMemory writes a million events and lets a consumer in a process of its own work on them for a while: what it
// keeps in memory is there within seconds, since it reads faster than it applies.
func inboxMemory(ctx context.Context, s settings) error {
	s.events = 1_000_000
	topic, remove, err := newTopic(ctx, s.kafka, "backlog")
	if err != nil {
		return err
	}
	defer remove()
	if err := writeOrders(ctx, s, topic); err != nil {
		return err
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	for _, batch := range []int{1, s.batch} {
		alone := exec.CommandContext(ctx, self, "-database", s.database, "-kafka", s.kafka, "-topic", topic, "-events", strconv.Itoa(s.events),
			"-batch", strconv.Itoa(batch), "-seconds", strconv.Itoa(s.seconds), "-handlers", strconv.Itoa(s.handlers), "inbox-alone")
		alone.Cancel = func() error { return alone.Process.Signal(os.Interrupt) } // it removes what it has made
		alone.Stdout, alone.Stderr = os.Stdout, os.Stderr
		if err := alone.Run(); err != nil {
			return fmt.Errorf("batches of %d: %w", batch, err)
		}
	}
	return nil
}

// inboxAlone is the consumer of inboxMemory.
func inboxAlone(ctx context.Context, s settings) error {
	if s.topic == "" {
		return fmt.Errorf("no topic: this is what inbox-memory starts")
	}
	p, err := newPoints(ctx, s, s.topic)
	if err != nil {
		return err
	}
	defer p.close()
	ctx, stop := context.WithTimeout(ctx, time.Duration(s.seconds)*time.Second)
	defer stop()
	m := newMeter(s.events)
	if err := productReader(s.batch)(ctx, p, m); err != nil {
		return err
	}
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return err
	}
	fmt.Printf("%d a transaction: peak resident memory %.0f MiB, %d of %d events applied in %d s\n",
		s.batch, peakIn(string(status)), m.applied(), s.events, s.seconds)
	return nil
}
