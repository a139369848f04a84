package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/copytopic"
	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/broker/cluster"
	"github.com/postrider/postrider/relay/internal/broker/conn"
	"github.com/postrider/postrider/relay/internal/broker/lanes"
	"github.com/postrider/postrider/relay/internal/broker/partitioner"
	"github.com/postrider/postrider/relay/internal/condition"
	"github.com/postrider/postrider/relay/internal/lineage"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/stall"
	"github.com/postrider/postrider/relay/internal/ops/startup"
	"github.com/postrider/postrider/relay/internal/ops/verify"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/task"
)

// searchLimit bounds how long a starting relay looks for its unsent events in their topics.
const searchLimit = 30 * time.Second

var errLanesAdopted = errors.New("the lane count has changed")

// publisher is Kafka's side of a relay.
type publisher struct {
	site  *lineage.Site
	group *cluster.Group // It is nil without lanes.
	flows []*cluster.Flow
}

// discard closes a publisher that no engine has run.
func (p *publisher) discard(ctx context.Context) {
	for _, f := range p.flows {
		_ = f.Close(ctx)
	}
	if p.group != nil {
		p.group.Close()
	}
}

// connect waits for Kafka, and checks the topics. It logs their problems to adviceLog.
func (a *app) connect(ctx context.Context, queue store.Queue, flows int, adviceLog *slog.Logger) (_ *publisher, err error) {
	p := new(publisher)
	defer func() {
		if err != nil {
			p.discard(ctx)
		}
	}()
	if p.site, err = store.NewSite(ctx, a.withLanes, queue, store.Searcher(a.cfg, queue, verify.Locator(a.cfg), searchLimit, a.log)); err != nil {
		return nil, err
	}
	if a.cfg.Relay.Claim == relay.ClaimLanes {
		if p.group, err = a.kafka.Group(conn.Options{Logger: a.log}, a.groupOptions(p.site)); err != nil {
			return nil, fmt.Errorf("set up the lane consumer group: %w", err)
		}
		flows = min(flows, a.withLanes.Relay.Lanes)
	}
	for number := range flows {
		flow, err := a.kafka.Flow(a.flowOptions(), p.group, number)
		if err != nil {
			return nil, fmt.Errorf("set up the Kafka client: %w", err)
		}
		p.flows = append(p.flows, flow)
	}
	if err := a.await(ctx, condition.Kafka, p.flows[0].Conn.Ping); err != nil {
		return nil, err
	}
	if err := a.checkHistory(ctx, queue); err != nil {
		return nil, err
	}
	a.createDeadLetterTopic(ctx)
	for _, f := range p.flows[0].Topics.Check(ctx, startup.StaticTopics(a.o.Config)) {
		if f.Minor {
			a.log.Info("topic notice", "topic", f.Topic, "notice", f.Problem)
		} else {
			adviceLog.Warn("topic warning", "topic", f.Topic, "problem", f.Problem, "advice", f.Advice)
		}
	}
	return p, nil
}

func (a *app) groupOptions(site *lineage.Site) cluster.GroupOptions {
	o := store.MemberOptions(a.withLanes, site)
	o.Lanes = lanes.Options{DrainTimeout: a.cfg.Relay.ShutdownTimeout, Hooks: a.metrics, Worked: &a.access.had, Standbys: lanes.Standbys{
		MinActive: max(a.cfg.Relay.MinActive, 1), Woken: a.woken, FailingAfter: stall.Limit(a.o.Config), LogReader: &a.logAttempts,
	}}
	return o
}

func (a *app) flowOptions() conn.Options {
	return conn.Options{
		Logger: a.log, CreateTopics: a.cfg.TopicCreation(), Partitioner: partitioner.Name(a.cfg.Record.Partitioner), OnThrottle: a.metrics.Throttled,
		UnknownTopicGrace: cmp.Or(a.cfg.Relay.UnknownTopicGrace, -1), // The connection would take 0 for its default.
	}
}

// checkHistory compares the table with what Kafka knows of earlier relays.
func (a *app) checkHistory(ctx context.Context, queue store.Queue) error {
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
	// Only a first start refuses the states that other software has left, so that a running set-up keeps working.
	if a.cfg.Outbox.Preset != "none" || !store.NeverRelayed(ctx, a.cfg) {
		return nil
	}
	refusal, err := ops.LeftState(ctx, a.cfg, queue)
	if refusal != nil {
		return refusal
	}
	return err
}

// admitWithoutLanes fails if the table is a copy. Otherwise it returns a task that keeps the outbox's binding current.
func (a *app) admitWithoutLanes(ctx context.Context, site *lineage.Site) (task.Task, error) {
	unjoined, err := a.cfg.Cluster.ShortIdle().Group(conn.Options{Logger: a.log}, store.GroupOptions(a.withLanes, site))
	if err != nil {
		return nil, err
	}
	guard := unjoined.Guard.WithoutLanes()
	if err := guard.Admit(ctx); err != nil {
		unjoined.Close()
		return nil, err
	}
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
		return copytopic.Create(within, client, name, cmp.Or(create.Partitions, -1), cmp.Or(create.ReplicationFactor, -1))
	})
	switch {
	case err == nil:
		a.log.Info("topic created", "topic", name)
	case ctx.Err() == nil && !errors.Is(err, kerr.TopicAlreadyExists):
		a.log.Warn("cannot create the dead-letter topic; check that it exists and that its max.message.bytes fits the largest event",
			"topic", name, "error", err.Error())
	}
}
