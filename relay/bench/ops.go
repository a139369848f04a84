package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"github.com/postrider/postrider/outbox"
)

// ops times the operator's commands as processes, startup included.
func ops(ctx context.Context, s settings) error {
	if err := withOpsBed(ctx, s, opsBed.verifySpeed); err != nil {
		return err
	}
	return withOpsBed(ctx, s, opsBed.commandCost)
}

// opsBed is a database with its topic.
type opsBed struct {
	*bed
	s     settings
	topic string
}

func withOpsBed(ctx context.Context, s settings, measure func(opsBed, context.Context) error) error {
	b, err := newBed(ctx, s)
	if err != nil {
		return err
	}
	defer b.close()
	topic, remove, err := newTopic(ctx, s.kafka, "ops")
	if err != nil {
		return err
	}
	defer remove()
	return measure(opsBed{b, s, topic}, ctx)
}

func (b opsBed) verifySpeed(ctx context.Context) error {
	drained, err := b.publish(ctx, b.s.events)
	if err != nil {
		return err
	}
	verified, err := b.measure(ctx, b.s.rounds, "verify", "-o", "json")
	if err != nil {
		return err
	}
	var report struct{ Checked int }
	if err := json.Unmarshal([]byte(verified.output), &report); err != nil {
		return fmt.Errorf("verify: %w", err)
	}
	if report.Checked != b.s.events {
		return fmt.Errorf("verify checked %d of %d events", report.Checked, b.s.events)
	}
	n := float64(b.s.events)
	fmt.Printf("drain   %9.0f events/s, peak %.0f MiB\n", n/drained.seconds, drained.peak)
	fmt.Printf("verify  %9.0f events/s, peak %.0f MiB, %.2f x the drain\n\n", n/verified.seconds, verified.peak, drained.seconds/verified.seconds)
	return nil
}

// commandCost grows one table tenfold. Only the newest rows at each size have records in Kafka.
func (b opsBed) commandCost(ctx context.Context) error {
	if b.dialect != outbox.Postgres {
		fmt.Println("status, trace and doctor are measured on PostgreSQL only")
		return nil
	}
	small := b.s.kept / 10
	if small < 1 {
		return errors.New("-kept must be at least 10")
	}
	published := min(small, 20_000)
	millis := map[string][]float64{}
	for _, added := range []int{small, b.s.kept - small} {
		if err := b.fillSent(ctx, added-published, b.s.size, b.s.keys, b.topic); err != nil {
			return err
		}
		if _, err := b.publish(ctx, published); err != nil {
			return err
		}
		var id string
		if err := b.db.QueryRowContext(ctx, "SELECT event_id FROM outbox_events ORDER BY id DESC LIMIT 1 OFFSET $1", published/2).Scan(&id); err != nil {
			return err
		}
		for _, args := range [][]string{{"status"}, {"trace", id}, {"doctor"}} {
			cost, err := b.measure(ctx, b.s.rounds, args...)
			if err != nil {
				return err
			}
			millis[args[0]] = append(millis[args[0]], cost.seconds*1000)
		}
	}
	fmt.Printf("%-7s %12d %12d %7s\n", "rows", small, b.s.kept, "ratio")
	for _, name := range []string{"status", "trace", "doctor"} {
		ms := millis[name]
		fmt.Printf("%-7s %9.0f ms %9.0f ms %7.2f\n", name, ms[0], ms[1], ms[1]/ms[0])
	}
	return nil
}

// publish writes n events and measures their drain.
func (b opsBed) publish(ctx context.Context, n int) (measured, error) {
	if err := b.fill(ctx, n, b.s.size, b.s.keys, b.topic); err != nil {
		return measured{}, err
	}
	drained, err := b.measure(ctx, 1, "run", "--until-drained")
	return drained, errors.Join(err, b.vacuum(ctx))
}

type measured struct {
	seconds float64 // median
	peak    float64 // MiB
	output  string  // of the last round
}

func (b opsBed) measure(ctx context.Context, rounds int, args ...string) (m measured, _ error) {
	if _, err := buildProgram(ctx); err != nil {
		return m, err
	}
	var seconds []float64
	for range rounds {
		began := time.Now()
		c, err := startCommand(ctx, b.bed, b.s, "bench", nil, args)
		if err != nil {
			return m, err
		}
		for running := true; running; {
			select {
			case <-time.After(10 * time.Millisecond):
				m.peak = max(m.peak, c.peak())
			case err = <-c.exited:
				running = false
			}
		}
		seconds, m.output = append(seconds, time.Since(began).Seconds()), c.stdout.String()
		// A single broker and a stopped relay are findings.
		const exitFindings = 3
		if exit, ok := errors.AsType[*exec.ExitError](err); ok && args[0] == "doctor" && exit.ExitCode() == exitFindings {
			continue
		}
		if err != nil {
			return m, fmt.Errorf("%s: %w\n%s", strings.Join(args, " "), err, m.output)
		}
	}
	m.seconds = median(seconds)
	return m, nil
}
