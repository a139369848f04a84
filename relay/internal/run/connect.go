package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/kafka/copytopic"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/cluster"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/facts"
	"github.com/postrider/postrider/relay/internal/kafka/lanes"
	"github.com/postrider/postrider/relay/internal/observe/condition"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/stall"
	"github.com/postrider/postrider/relay/internal/record/partitioner"
	"github.com/postrider/postrider/relay/internal/source/lineage"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/task"
)

var errLanesAdopted = errors.New("the lane count has changed")

// newPublisher makes no request.
func (a *app) newPublisher(ctx context.Context, table *openTable, site *lineage.Site, flows int) (*cluster.Publisher, error) {
	o := conn.Options{
		Logger: a.log, CreateTopics: a.cfg.TopicCreation(), Partitioner: partitioner.Name(a.cfg.Record.Partitioner), OnThrottle: a.metrics.Throttled,
		UnknownTopicGrace: cmp.Or(a.cfg.Relay.UnknownTopicGrace, -1), // The connection would take 0 for its default.
	}
	if a.cfg.Relay.Claim != event.ClaimLanes {
		return a.kafka.Publisher(ctx, o, nil, flows)
	}
	group := store.MemberOptions(a.withLanes, site)
	group.Facts = a.factOptions(table)
	group.Lanes = lanes.Options{DrainTimeout: a.cfg.Relay.ShutdownTimeout, Hooks: a.metrics, Worked: &a.access.had, Standbys: lanes.Standbys{
		MinActive: max(a.cfg.Relay.MinActive, 1), Woken: a.woken, FailingAfter: stall.Limit(a.o.Config), LogReader: &a.logAttempts,
	}}
	return a.kafka.Publisher(ctx, o, &group, min(flows, a.withLanes.Relay.Lanes))
}

func (a *app) factOptions(table *openTable) *facts.Options {
	o := store.FactOptions(a.cfg)
	if o.OnGrown = a.metrics.GrownTopics; a.o.Dev != nil { // Rules change all the time in development, which has a check of its own.
		o.Rules = nil
	}
	o.Fits = ops.FitsTemplate(a.cfg.Router())
	o.Used = func(ctx context.Context) []string {
		recent, _ := ops.RecentTopics(ctx, a.o.Config, ops.BrowseRows(a.o.Config, table.Outbox), time.Second)
		return append(recent.Known, ops.ConfiguredTopics(a.o.Config).Routed...)
	}
	return &o
}

// connect waits for Kafka, and checks the topics. It logs their problems to adviceLog.
func (a *app) connect(ctx context.Context, table *openTable, flow *cluster.Flow, adviceLog *slog.Logger) error {
	if err := a.await(ctx, condition.Kafka, flow.Conn.Ping); err != nil {
		return err
	}
	if err := a.checkHistory(ctx, table); err != nil {
		return err
	}
	a.createDeadLetterTopic(ctx)
	for _, f := range flow.Topics.Check(ctx, ops.ConfiguredTopics(a.o.Config).Checked) {
		if f.Severity == diagnosis.Fact {
			a.log.Info("topic notice", "topic", f.Topic, "notice", f.Reason)
		} else {
			adviceLog.Warn("topic warning", "topic", f.Topic, "problem", f.Reason, "advice", f.Fix)
		}
	}
	return nil
}

// checkHistory compares the table with what Kafka knows of earlier relays.
func (a *app) checkHistory(ctx context.Context, table *openTable) error {
	if a.arrivals != nil {
		if err := a.arrivals.Admit(ctx, a.cfg, a.processLog); err != nil {
			return fmt.Errorf("compare the new tenant with the others: %w", err)
		}
	}
	if adopted := store.WithLanes(ctx, a.withLanes); adopted != a.withLanes {
		a.withLanes = adopted
		a.log.Info("using the lane count of the existing control topic", "lanes", adopted.Relay.Lanes)
		return errLanesAdopted // The table must be opened again with that count.
	}
	return a.checkFirstStart(ctx, table)
}

// admitWithoutLanes fails if the table is a copy. Otherwise it returns a task that keeps the outbox's binding current.
func (a *app) admitWithoutLanes(ctx context.Context, table *openTable, parts *assembly) (task.Task, error) {
	o := store.GroupOptions(a.withLanes, parts.site)
	o.Facts = a.factOptions(table)
	unjoined, err := a.cfg.Cluster.ShortIdle().Group(conn.Options{Logger: a.log}, o)
	if err != nil {
		return nil, err
	}
	guard := unjoined.Guard.WithoutLanes()
	if err := guard.Admit(ctx); err != nil {
		unjoined.Close()
		return nil, err
	}
	parts.Remember(unjoined.Guard.Facts)
	return func(ctx context.Context) {
		defer unjoined.Close()
		guard.Keep(ctx)
	}, nil
}

// createDeadLetterTopic runs before the sink would create that topic with the broker's default size limit, which an
// event that was rejected as too large exceeds as well.
func (a *app) createDeadLetterTopic(ctx context.Context) {
	name, create := a.cfg.Relay.Retry.DeadLetterTopic, a.cfg.TopicCreation()
	if name == "" || create == (conn.CreateTopics{}) {
		return
	}
	within, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	err := a.kafka.WithClient(within, func(client *kgo.Client) error {
		return copytopic.CreateKept(within, client, name, cmp.Or(create.Partitions, -1), cmp.Or(create.ReplicationFactor, -1))
	})
	switch {
	case err == nil:
		a.log.Info("topic created", "topic", name)
	case ctx.Err() == nil && !errors.Is(err, kerr.TopicAlreadyExists):
		a.log.Warn("cannot create the dead-letter topic; check that it exists and that its max.message.bytes fits the largest event",
			"topic", name, "error", err)
	}
}
