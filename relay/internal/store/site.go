package store

import (
	"context"
	"log/slog"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/binding"
	"github.com/postrider/postrider/relay/internal/kafka/cluster"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
	"github.com/postrider/postrider/relay/internal/source/lineage"
	"github.com/postrider/postrider/relay/internal/text/hostpattern"
)

// NewSite describes the table q to package lineage. search may be nil.
func NewSite(ctx context.Context, cfg *Target, q Queue, search func(context.Context, lineage.Decision) error) (*lineage.Site, error) {
	identity, err := q.Identity(ctx)
	if err != nil {
		return nil, err
	}
	polled, columns := markedTable{q.Server(), q, cfg.Table().Name}, q.SQL().Columns
	o := lineage.Options{
		Table: polled, Outbox: cfg.Outbox.Name, EventIDPrefix: cfg.Outbox.EventIDPrefix, Addresses: AddressesOf(cfg),
		NoLanes: cfg.Relay.Claim != event.ClaimLanes, LogOnly: cfg.LogOnly(), KeepsSent: q.SQL().KeepsSent(),
		Receipts: columns.KafkaOffset != "" && columns.CreatedAt != "", Search: search, FindReplays: replayFinder(q),
	}
	if o.LogOnly {
		o.Table = logOnlyTable{polled, cfg}
	}
	return lineage.NewSite(identity, o), nil
}

// GroupOptions describes the group of a site to a command, or to a relay that does not join it.
func GroupOptions(cfg *Target, site *lineage.Site) cluster.GroupOptions {
	c := cfg.Relay
	return cluster.GroupOptions{Site: site, Topic: control.Options{
		Outbox: site.Outbox, Relay: c.Name, Table: site.Name(), Lanes: int32(c.Lanes), SessionTimeout: c.SessionTimeout,
		Replication: int16(max(c.CreateTopics.ReplicationFactor, 0)), EventIDPrefix: cfg.Outbox.EventIDPrefix,
	}}
}

// MemberOptions is GroupOptions for a relay that joins the group.
func MemberOptions(cfg *Target, site *lineage.Site) cluster.GroupOptions {
	o, c := GroupOptions(cfg, site), cfg.Relay
	if c.Delivery == config.ExactlyOnce {
		o.Topic.Flows = min(c.Flows, c.Lanes)
		o.Topic.TransactionsV1 = c.TransactionProtocol == config.TransactionsV1
	}
	return o
}

// AddressesOf returns the addresses by which a binding knows the database.
func AddressesOf(cfg *Target) lineage.Addresses {
	server, _ := dburl.Locate(cfg.DatabaseURL())
	known, _ := hostpattern.Parse(cfg.Database.KnownAddresses) // It was checked when the configuration was loaded.
	return lineage.NewAddresses(server, dburl.Addresses(cfg.DatabaseURL()), known)
}

func surveyGroup(ctx context.Context, cfg *Target, site *lineage.Site, intent lineage.Intent, dryRun bool, log *slog.Logger) (binding.Survey, error) {
	group, err := cfg.Cluster.Group(conn.Options{Logger: log}, GroupOptions(cfg, site))
	if err != nil {
		return binding.Survey{}, err
	}
	defer group.Close()
	return group.Guard.Survey(ctx, intent, dryRun)
}
