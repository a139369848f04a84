package consumer

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox"
)

const (
	// metadataAge is how soon new partitions, and a replay topic that is made later, are seen.
	metadataAge = 30 * time.Second
	// beyondRevoke is how much longer than its handlers the group waits for a member in a rebalance.
	beyondRevoke = 30 * time.Second
	// dialTimeout bounds the way to a broker that does not even refuse.
	dialTimeout = 5 * time.Second
	// fetchWait is how long a broker may keep a fetch that finds nothing. A partition that was full is asked for with the
	// next one only: while others are idle, its backlog waits for that long. As in the Java client.
	fetchWait = 500 * time.Millisecond
	// The client's pauses between attempts double from the first to the last, with a fifth more or less at random.
	firstPause, lastPause = 100 * time.Millisecond, 2 * time.Second
)

// newClient joins the group. What comes first may be overridden by the caller, what comes last not.
func (c *Consumer) newClient() (*kgo.Client, error) {
	options := []kgo.Opt{
		kgo.Balancers(kgo.CooperativeStickyBalancer()),
		kgo.MetadataMaxAge(metadataAge),
		kgo.FetchMaxBytes(16 << 20), kgo.FetchMaxWait(fetchWait),
		kgo.ProducerLinger(0), kgo.ProducerBatchMaxBytes(maxLetterBytes),
		kgo.DialTimeout(dialTimeout), kgo.RetryBackoffFn(pauseAfter),
		kgo.WithHooks(dialHook{}, groupHook{c}),
	}
	options = append(options, c.o.Kafka...)
	life, cutOff := context.WithCancel(context.Background())
	c.cutOff = cutOff
	options = append(options, kgo.WithContext(life),
		kgo.ConsumerGroup(c.o.Group), kgo.ConsumeTopics(c.topics()...),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(),
		kgo.DisableAutoCommit(),
		kgo.RebalanceTimeout(c.o.RevokeTimeout+beyondRevoke),
		kgo.ConsumeResetOffset(kgo.NoResetOffset().AtStart()), kgo.AdjustFetchOffsetsFn(c.begin),
		kgo.OnPartitionsAssigned(c.assigned), kgo.OnPartitionsRevoked(c.revoked), kgo.OnPartitionsLost(c.lost),
	)
	if c.o.InstanceID != "" {
		options = append(options, kgo.InstanceID(c.o.InstanceID))
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		cutOff()
		return nil, fmt.Errorf("set up consumer %s: %w", c.o.Group, err)
	}
	if blocks, _ := client.OptValue(kgo.BlockRebalanceOnPoll).(bool); blocks {
		cutOff()
		client.CloseAllowingRebalance()
		return nil, fmt.Errorf("set up consumer %s: kgo.BlockRebalanceOnPoll would deadlock polls and rebalances; "+
			"remove it from Options.Kafka (rebalances already wait for running handlers, up to Options.RevokeTimeout)", c.o.Group)
	}
	return client, nil
}

// pauseAfter is the client's pause after so many failures in a row: short enough that little is waited for once a cluster
// is back.
func pauseAfter(failures int) time.Duration {
	pause := min(lastPause, firstPause<<min(max(failures-1, 0), 10))
	return time.Duration(float64(pause) * (0.8 + 0.4*rand.Float64()))
}

// topics are those to read and the group's own.
func (c *Consumer) topics() []string {
	topics := slices.Clone(c.o.Topics)
	for _, r := range c.o.RetryTopics {
		topics = append(topics, r.Topic)
	}
	if !c.o.holds() {
		topics = append(topics, c.o.replayTopic())
	}
	return topics
}

func (c *Consumer) pause(at topicPartition) {
	c.client.Load().PauseFetchPartitions(map[string][]int32{at.topic: {at.partition}})
}

func (c *Consumer) resume(at topicPartition) {
	c.client.Load().ResumeFetchPartitions(map[string][]int32{at.topic: {at.partition}})
}

// tableChecks is how often in a row a check of the tables fails, with a database that answers, before that
// is believed to be the tables' fault and not a connection's.
const tableChecks = 5

// awaitTables checks the tables, as soon as the database is there.
func (c *Consumer) awaitTables(ctx context.Context) error {
	answered := 0
	for n := 1; ctx.Err() == nil; n++ {
		err := c.checkTables(ctx)
		if err == nil {
			c.solve(problemDatabase)
			return nil
		}
		says := "database unavailable; retrying"
		if !c.reachable(ctx) || isDatabaseFault(err) {
			answered = 0
		} else if answered++; answered == tableChecks || errors.Is(err, inbox.ErrNoUniqueKey) {
			return err
		} else {
			says = "database rejected the consumer's startup check; retrying"
		}
		if c.databaseFailed(ctx, err) {
			c.o.Logger.Error(says, "group", c.o.Group, "error", err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(c.o.Retry.pause(n)):
		}
	}
	return nil
}

func (c *Consumer) reachable(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	return c.o.DB.PingContext(ctx) == nil
}

// checkTables looks whether the tables are as the statements need them.
func (c *Consumer) checkTables(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, ownWorkTimeout)
	defer cancel()
	if err := errors.Join(c.fence.Check(ctx, c.o.DB), c.checkPipeline(ctx)); err != nil {
		return err
	}
	if c.o.holds() {
		return nil
	}
	if _, err := c.loadParked(ctx, ""); err != nil {
		return fmt.Errorf("%w; if the table is missing, run postrider schema apply --only inbox, or set "+
			"Options.ParkedTable to its schema-qualified name (the Hold policy does not need it)", err)
	}
	return nil
}
