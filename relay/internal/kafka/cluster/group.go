package cluster

import (
	"context"

	"github.com/postrider/postrider/relay/internal/kafka/binding"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/facts"
	"github.com/postrider/postrider/relay/internal/kafka/lanes"
	"github.com/postrider/postrider/relay/internal/kafka/progress"
	"github.com/postrider/postrider/relay/internal/kafka/txn"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/source/lineage"
)

// GroupOptions configures a Group. Only a relay that joins the group needs more than Topic and Site.
type GroupOptions struct {
	Topic control.Options
	Site  *lineage.Site
	Lanes lanes.Options
	Facts *facts.Options
}

// Group is an outbox's control topic, binding and consumer group, as seen from one table. It implements event.Lanes.
type Group struct {
	*lanes.Group
	Guard *binding.Guard
}

// Group makes no request. The caller runs or closes the Group.
func (a *Access) Group(connection conn.Options, o GroupOptions) (*Group, error) {
	c, err := a.Connect(connection)
	if err != nil {
		return nil, err
	}
	topic := control.New(c, o.Topic)
	guard := binding.New(topic, o.Site)
	if o.Facts != nil {
		guard.Remember(*o.Facts)
	}
	return &Group{lanes.New(topic, guard, o.Lanes), guard}, nil
}

// Lead waits until this relay owns the first lane, then calls lead with a context that ends when it no longer does.
// It calls standby whenever the group has settled with another owner. flow must be the relay's only flow: concurrent
// transactions would overwrite each other's offset for the lane. Lead serves after_send: leave.
func (g *Group) Lead(ctx context.Context, flow *txn.Producer, standby func(), lead func(context.Context, cdc.Term) error) error {
	flow.ShareKeys()
	tenure, err := g.Ownership.AwaitTenure(ctx, progress.FirstLane, standby)
	if err != nil {
		return err
	}
	return tenure.Run(ctx, func(ctx context.Context) error { return lead(ctx, flow.Term(tenure)) })
}
