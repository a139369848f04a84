package main

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/task"
)

// consumerSample is how long a real consumer is watched. It would need an hour for ten million events.
const consumerSample = 30 * time.Second

// history times verify --inbox against verify, and a backfill against the consumer that it feeds.
func history(ctx context.Context, s settings) error { return withOpsBed(ctx, s, opsBed.history) }

func (b opsBed) history(ctx context.Context) error {
	if b.dialect != outbox.Postgres {
		return errors.New("history needs PostgreSQL")
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(b.s.kafka))
	if err != nil {
		return err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	if _, err := b.publish(ctx, b.s.events); err != nil {
		return err
	} else if err := b.verifyInbox(ctx, admin); err != nil {
		return err
	} else if err := b.backfillAlone(ctx, admin); err != nil {
		return err
	}
	return b.backfillConsumer(ctx, admin)
}

// applyAll gives a group the inbox rows and positions that it would have after every published event.
func (b opsBed) applyAll(ctx context.Context, admin *kadm.Client, group string) error {
	topics, err := admin.ListTopics(ctx, b.topic)
	if err != nil {
		return err
	}
	id := topics[b.topic].ID
	_, err = b.db.ExecContext(ctx, fmt.Sprintf(`INSERT INTO inbox_events (consumer_group, event_id) SELECT '%[1]s', event_id FROM outbox_events ORDER BY 2;
		INSERT INTO inbox_watermarks (consumer_group, stream, record_key, version)
		SELECT '%[1]s', 'position %s', '%x:' || kafka_partition, max(kafka_offset) + 1 FROM outbox_events GROUP BY kafka_partition;
		ANALYZE inbox_events`, group, b.topic, id[:]))
	return err
}

func (b opsBed) verifyInbox(ctx context.Context, admin *kadm.Client) error {
	if err := b.applyAll(ctx, admin, "audited"); err != nil {
		return err
	}
	plain, err := b.measure(ctx, b.s.rounds, "verify")
	if err != nil {
		return err
	}
	whole, err := b.measure(ctx, b.s.rounds, "verify", "--inbox", "audited="+b.url)
	n := float64(b.s.events)
	fmt.Printf("verify          %7.0f events/s, peak %.0f MiB\n", n/plain.seconds, plain.peak)
	fmt.Printf("verify --inbox  %7.0f events/s, peak %.0f MiB, %.2f x verify\n", n/whole.seconds, whole.peak, plain.seconds/whole.seconds)
	return err
}

func (b opsBed) backfillArgs(group string) []string {
	return []string{"inbox", "backfill", "--inbox", group + "=" + b.url, "--topics", b.topic, "--yes"}
}

// backfillAlone empties the topic. It then finds the command's own limit, with a reader that only inserts inbox rows in bulk.
func (b opsBed) backfillAlone(ctx context.Context, admin *kadm.Client) error {
	ends, err := admin.ListEndOffsets(ctx, b.topic)
	if err != nil {
		return err
	} else if _, err := admin.DeleteRecords(ctx, ends.Offsets()); err != nil {
		return err
	}
	group := b.name + "-bulk"
	defer removeGroup(ctx, b.s.kafka, group+".replay")
	defer removeGroup(ctx, b.s.kafka, group)
	reading, stop := context.WithCancel(ctx)
	var first atomic.Pointer[time.Time]
	var reader errgroup.Group
	reader.Go(func() error { return b.readInBulk(reading, admin, group, &first) })
	began := time.Now()
	filled, err := b.measure(ctx, 1, b.backfillArgs(group)...)
	ended := time.Now()
	if stop(); err != nil {
		return errors.Join(err, reader.Wait())
	}
	n := float64(b.s.events)
	fmt.Printf("backfill        %7.0f events/s, peak %.0f MiB; %.0f s before the first record, then %.0f events/s\n",
		n/filled.seconds, filled.peak, first.Load().Sub(began).Seconds(), n/ended.Sub(*first.Load()).Seconds())
	_ = reader.Wait() // It was canceled.
	return nil
}

func (b opsBed) readInBulk(ctx context.Context, admin *kadm.Client, group string, first *atomic.Pointer[time.Time]) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(b.s.kafka), kgo.ConsumeTopics(group+".replay"), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		return err
	}
	defer client.Close()
	_, err = b.db.ExecContext(ctx, "INSERT INTO inbox_watermarks (consumer_group, stream, record_key, version) VALUES ($1, 'position *', 'since', 1)", group)
	for err == nil {
		var ids []string
		var offsets kadm.Offsets
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			ids = append(ids, string(r.Headers[0].Value))
			offsets.AddOffset(r.Topic, r.Partition, r.Offset+1, -1)
		})
		if err = ctx.Err(); err == nil && len(ids) > 0 {
			first.CompareAndSwap(nil, new(time.Now()))
			if _, err = b.db.ExecContext(ctx, "INSERT INTO inbox_events (consumer_group, event_id) SELECT $1, unnest($2::text[])", group, ids); err == nil {
				err = admin.CommitAllOffsets(ctx, group, offsets)
			}
		}
	}
	return err
}

// backfillConsumer samples whether the Go consumer, with a handler that does nothing, ever runs out of records.
func (b opsBed) backfillConsumer(ctx context.Context, admin *kadm.Client) error {
	group := b.name + "-points"
	for _, name := range []string{group, group + ".replay", group + ".dead"} {
		defer removeGroup(ctx, b.s.kafka, name)
	}
	command, err := startCommand(ctx, b.bed, b.s, "bench", nil, b.backfillArgs(group))
	if err != nil {
		return err
	}
	defer command.kill()
	sent := func() (n int64) {
		ends, _ := admin.ListCommittedOffsets(ctx, group+".replay") // It does not exist at first.
		ends.Each(func(o kadm.ListedOffset) { n += max(o.Offset, 0) })
		return n
	}
	for sent() == 0 && task.Sleep(ctx, time.Second) {
	}
	var handled atomic.Int64
	points := consumer.New(consumer.Options{Group: group, Topics: []string{b.topic}, Kafka: []kgo.Opt{kgo.SeedBrokers(b.s.kafka)}, DB: b.db, Dialect: b.dialect,
		Logger: slog.New(slog.DiscardHandler), Handler: func(context.Context, *sql.Tx, consumer.Event) error { handled.Add(1); return nil }})
	running, stop := context.WithCancel(ctx)
	var consuming errgroup.Group
	consuming.Go(func() error { return points.Run(running) })
	for handled.Load() == 0 && task.Sleep(ctx, 10*time.Millisecond) {
	}
	began, samples, idle := time.Now(), 0, 0
	for time.Since(began) < consumerSample && handled.Load() < int64(b.s.events) && task.Sleep(ctx, 100*time.Millisecond) {
		const markers = 500 // They have offsets too.
		if samples++; sent()-handled.Load() < markers {
			idle++
		}
	}
	fmt.Printf("the Go consumer %7.0f events/s, without a backlog in %d of %d samples\n", float64(handled.Load())/time.Since(began).Seconds(), idle, samples)
	stop()
	return cmp.Or(ctx.Err(), consuming.Wait())
}
