package kafka

import (
	"context"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/kafka/cluster"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/lanes"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/source/db/position"
	"github.com/postrider/postrider/relay/internal/source/lineage"
)

var _ event.Lanes = (*Group)(nil)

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
	// Standbys is not for use by applications. With the zero value, every relay gets a share of the lanes.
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
type Group struct{ group *cluster.Group }

// NewGroup makes a relay's part in the group. Nothing connects before Run.
func NewGroup(cfg Config, opts Options, o GroupOptions) (*Group, error) {
	c, err := cfg.connect(opts)
	if err != nil {
		return nil, err
	}
	return &Group{cluster.NewGroup(c, cluster.GroupOptions{
		Topic: control.Options{Outbox: o.Name, Relay: o.Relay, Table: o.Table, Lanes: o.Lanes, Flows: o.Flows, Replication: o.Replication,
			SessionTimeout: o.SessionTimeout, TransactionsV1: o.TransactionsV1, EventIDPrefix: o.EventIDPrefix},
		Site:  lineage.SiteOf(o.Name, o.Table, o.Server),
		Lanes: lanes.Options{DrainTimeout: o.GiveTimeout, Hooks: o.Hooks, Standbys: o.Standbys},
	})}, nil
}

func openControl(cfg Config, opts Options, outbox string) (*control.Topic, error) {
	c, err := cfg.connect(opts)
	if err != nil {
		return nil, err
	}
	return control.New(c, control.Options{Outbox: outbox}), nil
}

// Close ends a Group whose Run was never called; Run closes it itself.
func (g *Group) Close(context.Context) error {
	g.group.Close()
	return nil
}

// Run implements event.Lanes.
func (g *Group) Run(ctx context.Context, k event.LaneKeeper) error { return g.group.Run(ctx, k) }

// Settled implements event.Lanes.
func (g *Group) Settled() bool { return g.group.Settled() }

// Lead waits until this relay owns the first lane, then calls lead with a context that ends when it no longer does.
// It calls standby whenever the group has settled with another owner. flow must be the relay's only flow: concurrent
// transactions would overwrite each other's offset for the lane. Lead serves after_send: leave.
func (g *Group) Lead(ctx context.Context, flow *Transactions, standby func(), lead func(context.Context, cdc.Term) error) error {
	return g.group.Lead(ctx, flow.producer, standby, lead)
}

// Preflight runs the startup checks that change nothing. The group's own are left out if it has no lanes.
// It is not for use by applications.
// Fields and methods that were added after 0.5.0 to the internal types behind it are not API, and may change.
func (g *Group) Preflight(ctx context.Context, r *preflight.Report, names []string) {
	g.group.Topic().Preflight(ctx, r, names, g.group.Guard.Check)
}

// LaneStatus is what the cluster knows of one lane: its owner, its low watermark, and how much of its progress is unmarked.
// It is the element of lanes in the JSON of postrider status.
type LaneStatus = control.LaneStatus

// NoControlTopicError reports that the control Topic of an outbox does not exist: no relay has shared it by lanes yet, or
// the topic was deleted. Relays counts the members of the group, which recreate it.
type NoControlTopicError = control.NoControlTopicError

// DescribeLanes asks the cluster who owns which lane of an outbox. Without a control topic the error is a
// *NoControlTopicError, and without a response a *event.SetupError. Unless request.timeout.ms is set, it gives up
// after 3 s without a response.
func DescribeLanes(ctx context.Context, cfg Config, outbox string) ([]LaneStatus, error) {
	topic, err := openControl(cfg, Options{}, outbox)
	if err != nil {
		return nil, err
	}
	defer topic.Conn.Close()
	return topic.Status(ctx)
}
