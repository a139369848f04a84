// Command franz reads a topic with franz-go, and applies each event once through the inbox table. A failed event becomes
// a dead letter. Package inbox/consumer does more with less code, if you do not need your own poll loop.
package main

import (
	"context"
	"database/sql"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/examples/clients/points"
	"github.com/postrider/postrider/examples/clients/process"
	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/outbox"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	db, err := sql.Open("pgx", os.Getenv("CLIENT_DATABASE_URL"))
	if err != nil {
		return err
	}
	defer db.Close()
	db.SetMaxOpenConns(10) // Partitions are processed concurrently.
	db.SetMaxIdleConns(10)
	group := os.Getenv("CLIENT_GROUP")
	processor := &process.Processor{DB: db, Inbox: inbox.New(outbox.Postgres, group, inbox.Options{}), Handlers: points.Handlers}
	if err := processor.Inbox.Err(); err != nil {
		return err
	}

	brokers := kgo.SeedBrokers(os.Getenv("CLIENT_KAFKA"))
	// An idempotent write cannot be canceled, so it would delay a rebalance. The inbox makes a second copy harmless.
	producer, err := kgo.NewClient(brokers, kgo.DisableIdempotentWrite(), kgo.ProducerBatchMaxBytes(maxDeadLetterBytes))
	if err != nil {
		return err
	}
	defer producer.Close()
	if err := createTopics(ctx, producer, group+".dead", group+".replay"); err != nil {
		return err
	}
	processor.DeadLetter = func(ctx context.Context, r inbox.Record) error { return produce(ctx, producer, r) }

	c := &consumer{processor: processor, stops: map[partition]func(){}}
	client, err := kgo.NewClient(
		brokers,
		kgo.ConsumerGroup(group),
		kgo.ConsumeTopics(os.Getenv("CLIENT_TOPIC"), group+".replay"),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), // The relay publishes in transactions.
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchMaxWait(100*time.Millisecond), // A resumed partition waits for the current fetch to end.
		kgo.MetadataMaxAge(10*time.Second),     // A topic may be created after the start.
		kgo.AutoCommitMarks(),
		kgo.AutoCommitInterval(time.Second),
		kgo.SessionTimeout(10*time.Second),
		kgo.BlockRebalanceOnPoll(), // The callbacks never run while poll starts workers.
		kgo.OnPartitionsRevoked(c.revoke),
		kgo.OnPartitionsLost(c.stop),
	)
	if err != nil {
		return err
	}
	defer client.CloseAllowingRebalance()
	for ctx.Err() == nil {
		c.poll(ctx, client)
	}
	return nil
}

type partition struct {
	topic  string
	number int32
}

type consumer struct {
	processor *process.Processor
	stops     map[partition]func() // Each function cancels the partition's latest worker, and waits for it.
}

// poll starts a worker for each partition's records, and pauses the partition until that worker ends.
// A retry therefore delays neither other partitions nor a rebalance.
func (c *consumer) poll(ctx context.Context, client *kgo.Client) {
	fetches := client.PollFetches(ctx)
	defer client.AllowRebalance()
	if ctx.Err() != nil {
		return
	}
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		if len(p.Records) == 0 {
			return
		}
		// The console finds a waiting event by the group's offset, and this partition may have none yet.
		first := kgo.EpochOffset{Epoch: p.Records[0].LeaderEpoch, Offset: p.Records[0].Offset}
		client.MarkCommitOffsets(map[string]map[int32]kgo.EpochOffset{p.Topic: {p.Partition: first}})
		paused := map[string][]int32{p.Topic: {p.Partition}}
		client.PauseFetchPartitions(paused)
		ctx, cancel := context.WithCancel(ctx)
		done := make(chan struct{})
		c.stops[partition{p.Topic, p.Partition}] = func() { cancel(); <-done }
		go func() {
			defer close(done)
			defer cancel()
			defer client.ResumeFetchPartitions(paused) // A pause would outlast a rebalance.
			for _, r := range p.Records {
				if c.processor.Process(ctx, record(r)) != nil {
					return // The partition's next owner starts at this record.
				}
				client.MarkCommitRecords(r)
			}
		}()
	})
	if errs := fetches.Errors(); len(errs) > 0 {
		log.Printf("fetch: %v", errs)
		time.Sleep(time.Second) // An error such as a missing ACL comes back at once.
	}
}

func (c *consumer) stop(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
	for topic, numbers := range partitions {
		for _, number := range numbers {
			if stop := c.stops[partition{topic, number}]; stop != nil {
				stop()
			}
		}
	}
}

func (c *consumer) revoke(ctx context.Context, client *kgo.Client, partitions map[string][]int32) {
	c.stop(ctx, client, partitions)
	if err := client.CommitMarkedOffsets(ctx); err != nil {
		log.Printf("commit offsets: %v", err) // The inbox skips what is delivered again.
	}
}

func record(r *kgo.Record) inbox.Record {
	event := inbox.Record{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Time: r.Timestamp, Key: r.Key, Value: r.Value}
	for _, h := range r.Headers {
		event.Headers = append(event.Headers, inbox.Header{Name: h.Key, Value: h.Value})
	}
	return event
}
