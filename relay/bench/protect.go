package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// noteSchema describes the drain's payload.
const noteSchema = `{"type": "object", "required": ["note"], "additionalProperties": false,
	"properties": {"note": {"type": "string", "minLength": 1}}}`

// variant is a relay binary with a configuration, and its results by round.
type variant struct {
	name, binary string
	env          []string
	encrypts     bool
	textPayload  bool // only text can be expanded
	rates, cpu   []float64
}

// protectCost compares drains by the binary at -before, and by this one with validation and encryption off and on.
func protectCost(ctx context.Context, s settings) error {
	if s.rounds < 1 {
		return errors.New("-rounds must be at least 1")
	}
	binary, err := buildProgram(ctx)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "postrider-bench")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	env, err := protectEnv(ctx, binary, dir)
	if err != nil {
		return err
	}
	variants := []*variant{{name: "off", binary: binary}, {name: "on", binary: binary, env: env, encrypts: true}}
	if s.before != "" {
		variants = slices.Insert(variants, 0, &variant{name: "before", binary: s.before})
	}
	if err := drainInTurn(ctx, s, variants); err != nil {
		return err
	}
	for i, v := range variants[1:] {
		v.printRatio(variants[i])
	}
	return nil
}

func drainInTurn(ctx context.Context, s settings, variants []*variant) error {
	if err := (&variant{name: "warm-up", binary: variants[0].binary}).drain(ctx, s); err != nil {
		return err
	}
	for round := range s.rounds {
		for i := range variants { // rotate the order, so that drift favors none
			if err := variants[(round+i)%len(variants)].drain(ctx, s); err != nil {
				return err
			}
		}
	}
	fmt.Println()
	return nil
}

func (v *variant) printRatio(base *variant) {
	speed := pairs(v.rates, base.rates, quotient)
	fmt.Printf("%s / %s: speed %.3f (%.3f to %.3f), relay CPU %.3f\n", v.name, base.name,
		median(speed), slices.Min(speed), slices.Max(speed), median(pairs(v.cpu, base.cpu, quotient)))
}

// protectEnv writes a catalog and a key file to dir, and returns the settings that use them.
func protectEnv(ctx context.Context, binary, dir string) ([]string, error) {
	catalog, keys := filepath.Join(dir, "catalog"), filepath.Join(dir, "keys.json")
	if err := os.Mkdir(catalog, 0o700); err != nil {
		return nil, err
	}
	if err := os.WriteFile(filepath.Join(catalog, "OrderCreated.json"), []byte(noteSchema), 0o600); err != nil {
		return nil, err
	}
	if out, err := exec.CommandContext(ctx, binary, "keys", "create", keys).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("create keys: %w\n%s", err, out)
	}
	return []string{"POSTRIDER_CATALOG_DIR=" + catalog, "POSTRIDER_PROTECT_ENCRYPTION_KEY_FILE=" + keys,
		"POSTRIDER_PROTECT_RULES=[{event_type: OrderCreated, encrypt: [note]}]"}, nil
}

func (v *variant) drain(ctx context.Context, s settings) error {
	var cpu float64 // microseconds per event
	rate, err := once(ctx, s, &contender{events: s.events, run: func(ctx context.Context, b *bed, s settings, topic string, n int) (time.Duration, error) {
		if v.textPayload {
			for _, statement := range []string{"ALTER TABLE outbox_events ALTER payload TYPE text USING convert_from(payload, 'UTF8')", "VACUUM ANALYZE outbox_events"} {
				if _, err := b.db.ExecContext(ctx, statement); err != nil {
					return 0, err
				}
			}
		}
		began := time.Now()
		relay, err := startBinary(ctx, v.binary, b, s, "bench", v.env, []string{"run", "--until-drained"})
		if err != nil {
			return 0, err
		}
		if err := relay.wait(); err != nil {
			return 0, err
		}
		took, state := time.Since(began), relay.cmd.ProcessState
		cpu = float64((state.UserTime() + state.SystemTime()).Microseconds()) / float64(n)
		return took, checkEncrypted(ctx, s.kafka, topic, v.encrypts)
	}})
	if err != nil {
		return fmt.Errorf("%s: %w", v.name, err)
	}
	v.rates, v.cpu = append(v.rates, rate), append(v.cpu, cpu)
	fmt.Printf("%-16s %9.0f events/s %7.1f µs of relay CPU per event\n", v.name, rate, cpu)
	return nil
}

// checkEncrypted reads one record, so that a rule that matches nothing cannot pass for a fast one.
func checkEncrypted(ctx context.Context, broker, topic string, want bool) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.ConsumeTopics(topic), kgo.FetchMaxBytes(1))
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	fetches := client.PollRecords(ctx, 1)
	if fetches.NumRecords() == 0 {
		return errors.Join(errors.New("no record was published"), fetches.Err())
	}
	if got := bytes.Contains(fetches.Records()[0].Value, []byte(`"$encrypted"`)); got != want {
		return fmt.Errorf("record is encrypted: %t, want %t", got, want)
	}
	return nil
}
