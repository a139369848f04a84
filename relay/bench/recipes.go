package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/outbox"
)

// recipes times the commands of the manual's recipes whose work grows with the history.
func recipes(ctx context.Context, s settings) error { return withOpsBed(ctx, s, opsBed.recipes) }

func (b opsBed) recipes(ctx context.Context) error {
	if b.dialect != outbox.Postgres {
		return errors.New("recipes needs PostgreSQL")
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(b.s.kafka))
	if err != nil {
		return err
	}
	defer client.Close()
	admin := kadm.NewClient(client)

	orders := tailBed{bed: b.bed, s: b.s, topic: b.topic, topics: []string{b.topic}}
	tx, err := orders.pendOrders(ctx)
	if err != nil {
		return err
	} else if err := tx.Commit(); err != nil {
		return err
	} else if _, err := b.publish(ctx, 0); err != nil {
		return err
	}
	for _, jobs := range []func(context.Context, *kadm.Client) error{b.verifyInbox, b.groupJobs, b.backfillAlone, b.outboxJobs} {
		if err := jobs(ctx, admin); err != nil {
			return err
		}
	}
	return nil
}

// job is a command, and its name in the output.
type job struct {
	name string
	args []string
}

func (b opsBed) timeJobs(ctx context.Context, jobs []job) error {
	for _, j := range jobs {
		cost, err := b.measure(ctx, 1, append(j.args, "--yes")...)
		if err != nil {
			return err
		}
		fmt.Printf("%-24s %6.1f s, peak %3.0f MiB\n", j.name, cost.seconds, cost.peak)
	}
	return nil
}

func (b opsBed) groupJobs(ctx context.Context, admin *kadm.Client) error {
	rewound, group, renamed := b.name+"-rewound", b.name+"-old", b.name+"-new"
	for _, name := range []string{rewound, group, renamed} {
		defer removeGroup(ctx, b.s.kafka, name)
	}
	if err := errors.Join(b.applyAll(ctx, admin, rewound), b.applyAll(ctx, admin, group)); err != nil {
		return err
	}
	// Half of the group's rows become old enough to prune, and the topic must forget their records.
	_, err := b.db.ExecContext(ctx, "UPDATE inbox_events SET processed_at = now() - interval '60 days' WHERE consumer_group = $1 AND hashtext(event_id) > 0", group)
	if err != nil {
		return err
	} else if _, err := admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: new("86400000")}}, b.topic); err != nil {
		return err
	}
	return b.timeJobs(ctx, []job{
		{"inbox rewind --forget", []string{"inbox", "rewind", "--group", rewound, "--to", "6h", "--forget"}},
		{"inbox rename", []string{"inbox", "rename", "--group", group, "--to", renamed}},
		{"inbox prune, half", []string{"inbox", "prune", "--group", renamed, "--older-than", "30d"}},
		{"inbox drop, the rest", []string{"inbox", "drop", "--group", renamed}},
	})
}

func (b opsBed) outboxJobs(ctx context.Context, _ *kadm.Client) error {
	archive, err := os.MkdirTemp("", "postrider-bench-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(archive) }()
	return b.timeJobs(ctx, []job{
		{"events replay, one key", []string{"events", "replay", "--key", orderKey(1, b.s.keys), "--since", "6h", "--until", "1s"}},
		{"events erase", []string{"events", "erase", "--key", orderKey(2, b.s.keys), "--reason", "bench"}},
		{"prune, with an archive", []string{"prune", "--set", "retention.sent=1s", "--set", "retention.mode=archive", "--set", "retention.archive_dir=" + archive}},
		{"events erase --archive", []string{"events", "erase", "--key", orderKey(3, b.s.keys), "--reason", "bench", "--archive", archive}},
	})
}
