package kafka

import (
	"cmp"
	"context"
	"time"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/broker/binding"
	"github.com/postrider/postrider/relay/internal/broker/control"
	"github.com/postrider/postrider/relay/internal/broker/lanes"
	"github.com/postrider/postrider/relay/internal/broker/progress"
	"github.com/postrider/postrider/relay/internal/broker/topics"
	"github.com/postrider/postrider/relay/internal/cdc"
	"github.com/postrider/postrider/relay/internal/db/position"
	"github.com/postrider/postrider/relay/internal/ops/preflight"
)

var _ relay.Lanes = (*Group)(nil)

// GroupOptions configures a Group. Name, Table and Lanes are required.
type GroupOptions struct {
	Name  string // outbox.name: the group and the control topic are Name + ".postrider"
	Relay string // relay.name
	Table string // names database and table; relays on another table are refused
	Lanes int32  // partitions of the control topic
	// Flows is how many flows send in transactions; 0 for at-least-once.
	Flows int
	// Replication of the control topic when it is created; 0 leaves it to the cluster.
	Replication int16
	// SessionTimeout is how long the group waits for a relay that sends no heartbeat. Defaults to 10 s; brokers
	// refuse less than group.min.session.timeout.ms (6 s). With group.protocol: consumer the brokers' own
	// group.consumer.session.timeout.ms (45 s unless changed) takes its place.
	SessionTimeout time.Duration
	// Hooks observe changes in the group. Defaults to none.
	Hooks GroupHooks
	// GiveTimeout bounds the wait for a revoked lane's events in flight. Defaults to 30 s.
	GiveTimeout time.Duration
	// Server tells database servers apart where Table cannot: see the Server method of mysql.Store. Optional.
	Server position.Server
	// TransactionsV1 selects the transaction protocol of Kafka 3 on any cluster, and accepts brokers on which
	// exactly-once is untested. By default the cluster decides the protocol and must run Apache Kafka 3.7 or later.
	TransactionsV1 bool
	// EventIDPrefix is outbox.event_id_prefix. It is needed to recognize event ids that are only row ids.
	EventIDPrefix string
	// Standbys is set by package app. With the zero value, every relay gets a share of the lanes.
	Standbys lanes.Standbys
}

// GroupHooks reports what happens in the group, for metrics. Its methods are called one after the other and must not block.
type GroupHooks interface {
	// Rebalanced is called when the group has begun a rebalance.
	Rebalanced()
	// TookOver is called when this relay has come to own lanes, with the time since they were assigned.
	TookOver(lanes int, took time.Duration)
}

// Group shares lanes through a Kafka consumer group on the control topic, whose partitions are the lanes. It hands a lane
// over only once the previous owner can no longer publish in it, and tells the new owner what that one has published.
type Group struct {
	topic *control.Topic
	guard *binding.Guard
	lanes *lanes.Group
}

func init() {
	lanes.Of = func(l relay.Lanes) *lanes.Group {
		if g, ok := l.(*Group); ok {
			return g.lanes
		}
		return nil
	}
}

// NewGroup makes a relay's part in the group. Nothing connects before Run.
func NewGroup(cfg Config, opts Options, o GroupOptions) (*Group, error) {
	topic, err := openControl(cfg, opts, o)
	if err != nil {
		return nil, err
	}
	guard := binding.New(topic, o.Server)
	return &Group{topic, guard, lanes.New(topic, guard, cmp.Or(max(o.GiveTimeout, 0), 30*time.Second), o.Hooks, o.Standbys)}, nil
}

func openControl(cfg Config, opts Options, o GroupOptions) (*control.Topic, error) {
	c, err := cfg.connect(opts)
	if err != nil {
		return nil, err
	}
	return control.New(c, control.Options{Outbox: o.Name, Relay: o.Relay, Table: o.Table, Lanes: o.Lanes, Flows: o.Flows, Replication: o.Replication,
		SessionTimeout: cmp.Or(max(o.SessionTimeout, 0), 10*time.Second), TransactionsV1: o.TransactionsV1, EventIDPrefix: o.EventIDPrefix}), nil
}

// Close ends a Group whose Run was never called; Run closes it itself.
func (g *Group) Close(context.Context) error {
	g.lanes.Close()
	g.topic.Conn.Close()
	return nil
}

// Run implements relay.Lanes.
func (g *Group) Run(ctx context.Context, k relay.LaneKeeper) error {
	defer func() { _ = g.Close(ctx) }()
	return g.lanes.Run(ctx, k)
}

// Settled implements relay.Lanes.
func (g *Group) Settled() bool { return g.lanes.Settled() }

// Lead waits until this relay owns the first lane, then calls lead with a context that ends when it no longer does.
// It calls standby whenever the group has settled with another owner. flow must be the relay's only flow: concurrent
// transactions would overwrite each other's offset for the lane. Package app uses Lead for after_send: leave.
func (g *Group) Lead(ctx context.Context, flow *Transactions, standby func(), lead func(context.Context, cdc.Term) error) error {
	flow.producer.ShareKeys()
	tenure, err := g.lanes.Ownership.AwaitTenure(ctx, progress.FirstLane, standby)
	if err != nil {
		return err
	}
	return tenure.Run(ctx, func(ctx context.Context) error { return lead(ctx, flow.producer.Term(tenure)) })
}

// Preflight runs the startup checks that change nothing. The group's own are left out if it has no lanes.
// It is not for use by applications.
// Fields and methods that were added after 0.5.0 to the internal types behind it are not API, and may change.
func (g *Group) Preflight(ctx context.Context, r *preflight.Report, names []string) {
	if !r.Record("kafka.connection", g.topic.Conn.Reach(ctx)) {
		r.Skip("cannot connect to Kafka", "kafka.*")
		return
	}
	r.Record(topics.IDTopic, g.topic.Cache.Preflight(ctx, r, names))
	if g.topic.Lanes > 0 {
		g.topic.Preflight(ctx, r, g.guard.Check)
	}
	if g.topic.Conn.Brokers() == 1 {
		r.Note(topics.IDReplication, "the cluster has one broker; losing it loses even acknowledged records")
	}
}

// LaneStatus is what the cluster knows of one lane: its owner, its low watermark, and how much of its progress is unmarked.
// It is the element of lanes in the JSON of postrider status.
type LaneStatus = control.LaneStatus

// NoControlTopicError reports that the control Topic of an outbox does not exist: no relay has shared it by lanes yet, or
// the topic was deleted. Relays counts the members of the group, which recreate it.
type NoControlTopicError = control.NoControlTopicError

// DescribeLanes asks the cluster who owns which lane of an outbox. Without a control topic the error is a
// *NoControlTopicError, and without a response a *relay.SetupError. Unless request.timeout.ms is set, it gives up
// after 3 s without a response.
func DescribeLanes(ctx context.Context, cfg Config, outbox string) ([]LaneStatus, error) {
	topic, err := openControl(cfg, Options{}, GroupOptions{Name: outbox})
	if err != nil {
		return nil, err
	}
	defer topic.Conn.Close()
	return topic.Status(ctx)
}
