package app

import (
	"context"
	"errors"
	"fmt"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/broker/cluster"
	"github.com/postrider/postrider/relay/internal/store"
)

// openFlows gives the relay its ways to Kafka, and its part in the group of lanes if it shares them. It waits for
// a cluster that does not answer.
func (a *app) openFlows(ctx context.Context, queue store.Queue, readsLog bool, o *relay.Options) (flows []*cluster.Flow, err error) {
	var group *cluster.Group
	n := a.cfg.Relay.Flows
	if readsLog {
		n = 1 // see kafka.Group.Lead
	}
	if o.Claim == relay.ClaimLanes {
		if group, err = a.newGroup(ctx, queue, o); err != nil {
			return nil, err
		}
		n = min(n, a.withLanes.Relay.Lanes)
		o.Lanes, o.LaneCount = group, int32(a.withLanes.Relay.Lanes)
	}
	defer func() {
		if err == nil {
			return
		}
		closeFlows(ctx, flows)
		if group != nil {
			group.Close()
		}
	}()
	for i := range n {
		f, err := a.kafka.Flow(a.sinkOptions(), group, i)
		if err != nil {
			return flows, fmt.Errorf("set up the Kafka client: %w", err)
		}
		flows, o.Flows = append(flows, f), append(o.Flows, f)
	}
	_, err = await(ctx, a, theKafka, func() (struct{}, error) { return struct{}{}, flows[0].Conn.Ping(ctx) })
	if err != nil {
		return flows, err
	}
	if a.arrivals != nil {
		if err := a.arrivals.Admit(ctx, a.cfg, a.processLog); err != nil {
			return flows, fmt.Errorf("compare the new tenant with the others: %w", err)
		}
	}
	if err := a.adoptLanes(ctx); err != nil {
		return flows, err
	}
	if err := a.checkLeftStates(ctx, queue); err != nil {
		return flows, err
	}
	a.createDeadLetterTopic(ctx)
	for _, f := range flows[0].Topics.Check(ctx, a.knownTopics()) {
		if f.Minor {
			a.log.Info("topic notice", "topic", f.Topic, "notice", f.Problem)
			continue
		}
		o.Logger.Warn("topic warning", "topic", f.Topic, "problem", f.Problem, "advice", f.Advice)
	}
	return flows, nil
}

func closeFlows(ctx context.Context, flows []*cluster.Flow) {
	for _, f := range flows {
		_ = f.Close(ctx)
	}
}

var errLanesAdopted = errors.New("the lane count has changed")

// adoptLanes asks for a restart if the control topic has another lane count than the store was opened with.
func (a *app) adoptLanes(ctx context.Context) error {
	adopted := store.WithLanes(ctx, a.withLanes)
	if adopted == a.withLanes {
		return nil
	}
	a.withLanes = adopted
	a.log.Info("using the lane count of the existing control topic", "lanes", adopted.Relay.Lanes)
	return errLanesAdopted
}
